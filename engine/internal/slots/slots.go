package slots

import (
	"context"
	"slices"
	"sync"
	"time"
)

// Slots are given to groups in the order in which they asked.
//
// A group that gets nothing done for a while does not count: its state machine or peer may have
// blocked for ever, and must not keep others out. It keeps its slot, and counts again when it goes
// on.
//
// Owner: none. mu guards tickets, because groups ask independently of each other.
type Slots struct {
	max          int
	stallTimeout time.Duration
	now          func() time.Time

	mu      sync.Mutex
	tickets []*Ticket // in the order of asking
}

// New returns a number of slots. stallTimeout is how long a group counts after it got something
// done, by the clock now.
func New(max int, stallTimeout time.Duration, now func() time.Time) *Slots {
	return &Slots{max: max, stallTimeout: stallTimeout, now: now}
}

// Ticket is one group's slot, or its place in the queue. A nil Ticket always has a slot.
//
// Its methods may be called from any goroutine.
type Ticket struct {
	of   *Slots
	wake func()
	has  bool      // guarded by mu of the slots
	last time.Time // call of [Ticket.TryHold]; guarded by the same
}

// Ask queues for a slot. wake is called when the group may get one, and must not block. The caller
// calls [Ticket.End] when it needs the slot no more. Nil Slots have no limit.
func (s *Slots) Ask(wake func()) *Ticket {
	if s == nil {
		return nil
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	t := &Ticket{of: s, wake: wake, last: s.now()}
	s.tickets = append(s.tickets, t)
	return t
}

// LookEvery is how often a group that waits calls [Ticket.TryHold].
const LookEvery = time.Second

// TryHold takes a slot if one is due, and reports whether the group has one, which it keeps until
// [Ticket.End]. It calls this whenever it got something done.
func (t *Ticket) TryHold() bool {
	if t == nil {
		return true
	}
	s := t.of
	s.mu.Lock()
	defer s.mu.Unlock()
	if t.last = s.now(); t.has {
		return true
	}
	others, before := 0, true
	for _, o := range s.tickets {
		if before = before && o != t; (before || o.has) && t.last.Sub(o.last) < s.stallTimeout {
			others++
		}
	}
	t.has = others < s.max
	return t.has
}

// End gives the slot back, or leaves the queue.
func (t *Ticket) End() {
	if t == nil {
		return
	}
	s := t.of
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tickets = slices.DeleteFunc(s.tickets, func(o *Ticket) bool { return o == t })
	if next := slices.IndexFunc(s.tickets, func(o *Ticket) bool { return !o.has }); next >= 0 {
		s.tickets[next].wake()
	}
}

// Wait asks for a slot and waits until the group has it. It returns the cause of the context's end.
func (s *Slots) Wait(ctx context.Context) (*Ticket, error) {
	woken := make(chan struct{}, 1)
	t := s.Ask(func() {
		select {
		case woken <- struct{}{}:
		default:
		}
	})
	timer := time.NewTicker(LookEvery)
	defer timer.Stop()
	for !t.TryHold() {
		select {
		case <-woken:
		case <-timer.C:
		case <-ctx.Done():
			t.End()
			return nil, context.Cause(ctx)
		}
	}
	return t, nil
}
