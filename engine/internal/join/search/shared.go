package search

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	// askingMax is how many groups of a host ask at the same time. Each request is a connection.
	askingMax = 16
	// repeatEvery is the least time between two rounds of a host's groups that only repeat a
	// request.
	repeatEvery = joinEvery / 8
)

// Shared is what the joiners of a host have in common. It bounds their requests, however many
// groups join at once. Groups that have joined play no part in it.
type Shared struct {
	member atomic.Pointer[string] // address of a member that looked for another one here, nil for none
	asking chan struct{}          // has an element for each joiner that asks
	// lastRepeat holds the time of the last repeated round. Joiners take it out in the order of
	// their arrival.
	lastRepeat chan time.Time
}

// NewShared returns the common part of a host's joiners.
func NewShared() *Shared {
	s := &Shared{asking: make(chan struct{}, askingMax), lastRepeat: make(chan time.Time, 1)}
	s.lastRepeat <- time.Time{}
	return s
}

// Sought is [Joiner.Sought] for all joiners that exist now.
func (s *Shared) Sought(member string) {
	if member != "" {
		s.member.Store(&member)
	}
}

// enter waits until a joiner may ask, and returns false if ctx ends first. Otherwise leave must
// follow.
func (s *Shared) enter(ctx context.Context) bool {
	select {
	case s.asking <- struct{}{}:
		return true
	case <-ctx.Done():
		return false
	}
}

func (s *Shared) leave() { <-s.asking }

// pause waits for least, and then for the joiner's turn to repeat its request. News ends it at
// once.
func (j *Joiner) pause(ctx context.Context, least time.Duration) {
	if !j.sleep(ctx, least) {
		return
	}
	select {
	case last := <-j.cfg.Shared.lastRepeat:
		// A group that has joined meanwhile asks nothing, so the next one need not wait for it.
		if !j.cfg.Belongs() && j.sleep(ctx, time.Until(last.Add(repeatEvery))) {
			last = time.Now()
		}
		j.cfg.Shared.lastRepeat <- last
	case <-j.wake:
	case <-ctx.Done():
	}
}

// sleep reports whether d has passed before news came or ctx ended.
func (j *Joiner) sleep(ctx context.Context, d time.Duration) bool {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return true
	case <-j.wake:
	case <-ctx.Done():
	}
	return false
}
