package engine_test

import (
	"context"
	"encoding/gob"
	"io"
	"maps"
	"strings"
	"sync"

	"github.com/millrace/millrace/engine"
)

// dispatcher wakes the watchers of the keys that change, and no others. A node has one, in its
// state machine. It is not part of the replicated state.
type dispatcher struct {
	mu      sync.Mutex // Apply and the watchers run on different goroutines
	waiting map[string]map[chan struct{}]bool
}

// changed wakes the watchers of a key. It never waits for them.
func (d *dispatcher) changed(key string) {
	d.mu.Lock()
	defer d.mu.Unlock()
	for wake := range d.waiting[key] {
		wake <- struct{}{} // has room: a watcher empties it before it registers again
	}
	delete(d.waiting, key)
}

// watch calls send now and after changes of a key, until send fails or ctx ends.
func (d *dispatcher) watch(ctx context.Context, key string, send func() error) error {
	wake := make(chan struct{}, 1)
	defer d.unregister(key, wake)
	for {
		d.register(key, wake) // before send reads the state, or a change could be missed
		if err := send(); err != nil {
			return err
		}
		select {
		case <-wake:
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

// changedAll wakes every watcher.
func (d *dispatcher) changedAll() {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, watchers := range d.waiting {
		for wake := range watchers {
			wake <- struct{}{}
		}
	}
	clear(d.waiting)
}

func (d *dispatcher) register(key string, wake chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.waiting == nil {
		d.waiting = map[string]map[chan struct{}]bool{}
	}
	if d.waiting[key] == nil {
		d.waiting[key] = map[chan struct{}]bool{}
	}
	d.waiting[key][wake] = true
}

func (d *dispatcher) unregister(key string, wake chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	delete(d.waiting[key], wake)
	if len(d.waiting[key]) == 0 {
		delete(d.waiting, key)
	}
}

// watchedStore is a key-value store that clients can watch.
type watchedStore struct {
	watchers dispatcher

	mu     sync.Mutex // Apply and readers run on different goroutines
	values map[string]string
}

func newWatchedStore() *watchedStore { return &watchedStore{values: map[string]string{}} }

func (s *watchedStore) Apply(entries []engine.Entry, _ []engine.Result) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, entry := range entries {
		key, value, _ := strings.Cut(string(entry.Data), "=")
		s.values[key] = value
		s.watchers.changed(key)
	}
	return nil
}

func (s *watchedStore) Snapshot() (engine.SnapshotSource, error) {
	s.mu.Lock()
	defer s.mu.Unlock()
	values := maps.Clone(s.values)
	return engine.SnapshotFunc(func(w io.Writer) error { return gob.NewEncoder(w).Encode(values) }), nil
}

func (s *watchedStore) Restore(r io.Reader) error {
	values := map[string]string{}
	if err := gob.NewDecoder(r).Decode(&values); err != nil {
		return err
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.values = values
	s.watchers.changedAll() // a snapshot bypasses Apply
	return nil
}

// follow sends a key's value, and then its newest value after changes.
func (s *watchedStore) follow(ctx context.Context, key string, send func(value string) error) error {
	return s.watchers.watch(ctx, key, func() error {
		s.mu.Lock()
		value := s.values[key]
		s.mu.Unlock()
		return send(value) // outside the lock, so that a slow client can't delay Apply
	})
}
