package main

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec/contract"
)

// unappliedMax is maxGapBetweenApplyAndCommitIndex of etcd's server: above this many committed but
// unapplied entries, it refuses writes.
const unappliedMax = 5000

// errTooManyRequests is that refusal. Nothing was proposed.
var errTooManyRequests = errors.New("too many requests")

// applier runs a slow state machine beside the driver, as etcd's server does. On the driver's
// goroutine it would hold up heartbeats, and the measurement would show elections that the library
// does not cause.
type applier struct {
	ready     chan struct{} // capacity 1; a token when entries are committed
	unapplied atomic.Int64

	// mu guards the two queues between the driver and the applier's goroutine. Neither may block
	// the other.
	mu                 sync.Mutex
	committed, applied []entry
}

func newApplier() *applier { return &applier{ready: make(chan struct{}, 1)} }

// start starts the goroutine that applies, and returns the function that ends it.
func (a *applier) start(n *node) (stop func()) {
	var running sync.WaitGroup
	// Goroutine: applies committed entries; ended and awaited by stop.
	running.Go(func() {
		for range a.ready {
			a.applyAll(n)
		}
	})
	return func() {
		n.Release()
		close(a.ready)
		running.Wait()
	}
}

// applyAll applies the committed entries one by one, so that each write is answered as early as
// possible.
func (a *applier) applyAll(n *node) {
	a.mu.Lock()
	entries := a.committed
	a.committed = nil
	a.mu.Unlock()
	for i := range entries {
		n.execute(entries[i : i+1])
		a.unapplied.Add(-1)
		a.mu.Lock()
		a.applied = append(a.applied, entries[i])
		a.mu.Unlock()
		n.poke()
	}
}

// add queues committed entries.
func (a *applier) add(entries []entry) {
	if len(entries) == 0 {
		return
	}
	a.unapplied.Add(int64(len(entries)))
	a.mu.Lock()
	a.committed = append(a.committed, entries...)
	a.mu.Unlock()
	select {
	case a.ready <- struct{}{}:
	default:
	}
}

// take returns the entries that were applied since the last call.
func (a *applier) take() []entry {
	a.mu.Lock()
	defer a.mu.Unlock()
	entries := a.applied
	a.applied = nil
	return entries
}

// limited is a node with an applier, which refuses writes as etcd's server does.
type limited struct{ *node }

// Propose refuses a write with a deadline while the state machine is far behind. Other callers
// bound the backlog by their number.
func (l limited) Propose(ctx context.Context, data []byte) (contract.Result, error) {
	if _, ok := ctx.Deadline(); ok && l.applier.unapplied.Load() > unappliedMax {
		return contract.Result{}, errTooManyRequests
	}
	return l.node.Propose(ctx, data)
}
