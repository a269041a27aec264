package histories

import (
	"io"
	"math/rand/v2"
	"slices"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
)

// stored is a state, with the last entry that it includes.
type stored struct {
	Count int
	Last  engine.LogID
}

// stateOnDisk makes a [state] an [engine.OnDisk], whose Apply does not sync.
//
// Owner: shared by the node and the test; mu guards the fields below it.
type stateOnDisk struct {
	*state
	mu              sync.Mutex
	written, synced stored
	// isOff is set by a power cut. The node's goroutines run on until Close, but store nothing.
	isOff bool
}

// openOnDisk continues with the data of the machine's previous member, which is nil at first.
func openOnDisk(s *state, previous *member) *stateOnDisk {
	d := &stateOnDisk{state: s}
	if previous != nil {
		d.written = previous.disk.written
		d.synced = d.written
		s.set(d.written)
		s.history.sawIf(d.written.Count > 0, "start from the state on disk")
	}
	return d
}

func (d *stateOnDisk) Apply(entries []engine.Entry, results []engine.Result) error {
	err := d.state.Apply(entries, results)
	d.change(func() { d.written = d.get() })
	return err
}

func (d *stateOnDisk) Restore(r io.Reader) error {
	if err := d.state.Restore(r); err != nil {
		return err
	}
	d.history.saw("snapshot installed on disk")
	_, err := d.Sync()
	return err
}

func (d *stateOnDisk) Applied() (engine.LogID, error) { return d.last, nil }

func (d *stateOnDisk) Sync() (engine.LogID, error) {
	d.change(func() { d.written, d.synced = d.get(), d.get() })
	return d.last, nil
}

func (d *stateOnDisk) change(do func()) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if !d.isOff {
		do()
	}
}

// cutPower keeps or loses the writes since the last Sync. If it keeps them, the state is ahead of
// the sessions that the node has saved.
func (d *stateOnDisk) cutPower(random *rand.Rand) {
	d.change(func() {
		kept := oneOf(random, d.written, d.synced)
		d.history.sawIf(kept != d.written, "power cut lost state")
		d.history.sawIf(kept != d.synced, "power cut kept unsynced state")
		d.written, d.isOff = kept, true
	})
}

// noteUnsavedSessions records that a member with its state on disk has ended, perhaps without
// saving its sessions. That follows a power cut, and a Close that stops applying at CloseTimeout.
func (h *history) noteUnsavedSessions() {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.unsavedAt = append(h.unsavedAt, time.Now())
}

// mayHaveLostResult reports whether a member ended with unsaved sessions between a command's effect
// and the end of a call. It does not apply that command again, and so has no result for it. It
// needs mu.
func (h *history) mayHaveLostResult(c *call) bool {
	return slices.ContainsFunc(h.unsavedAt, func(at time.Time) bool {
		return !at.Before(c.writes[0].appliedAt) && !at.After(c.ended.time)
	})
}
