package simulation

import (
	"context"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/pipeline"
)

// In a third of the runs, clients write at any node, and most of their writes are asynchronous and
// forwarded. Such a write never takes effect after a later one from the same life of its node.

func (s *run) relays() bool { return s.trial == nil && mix(s.seed, 0x7e1a7)%3 == 0 }

// drawForwardBytes gives some lives a lower limit than their peers, so that they refuse a batch and
// accept the next.
func (n *node) drawForwardBytes() int {
	if h := &n.s.shape; n.s.relays() && !h.overloads && n.lot(8)%2 == 0 {
		return h.forwardBytes / 8
	}
	return n.s.shape.forwardBytes
}

// nodeLife is a life of a node, as the place where writes are made.
type nodeLife struct {
	node codec.NodeID
	life int
}

// relay proposes like SubmitAsync with Forward.
func (w *workload) relay(n *node, number uint64, p *pipeline.Proposal, answer func(contract.Result, error)) error {
	w.s.counts[CountForwards]++
	w.ops[number].sent, w.ops[number].relayed = true, true
	p.Forward = true
	w.s.net.answerAgain(n)
	lot := mix(w.s.seed, number)
	if lot%3 == 0 {
		return n.intake.SubmitAsync(context.Background(), p, answer)
	}
	waitTimeout := w.s.shape.timeout * time.Duration(1+lot>>8%16) / 4
	ctx := &simulatedContext{
		Context: context.Background(), n: n, end: n.localTime().Add(waitTimeout), hangsUp: lot%3 == 1, done: make(chan struct{}),
	}
	return n.intake.SubmitAsync(ctx, p, answer)
}

// simulatedContext ends by a node's clock, with a deadline or a cancellation. It tells only those
// who ask, since a notification would come on another goroutine.
type simulatedContext struct {
	context.Context
	n       *node
	end     time.Time
	hangsUp bool
	done    chan struct{}
}

func (c *simulatedContext) Done() <-chan struct{} { return c.done }

// AfterFunc keeps package context from starting a goroutine that waits for Done.
func (c *simulatedContext) AfterFunc(func()) (stop func() bool) { return func() bool { return true } }

func (c *simulatedContext) Deadline() (time.Time, bool) {
	if c.hangsUp {
		return time.Time{}, false
	}
	return c.end, true
}

func (c *simulatedContext) Err() error {
	switch {
	case c.n.localTime().Before(c.end):
		return nil
	case c.hangsUp:
		return context.Canceled
	}
	return context.DeadlineExceeded
}

// checkRelayedOrder is called when an entry outside a session is applied. Entries are numbered in
// the order of their calls.
func (w *workload) checkRelayedOrder(n *node, number uint64) {
	o := &w.ops[number]
	newest, any := w.newestApplied[o.origin]
	if !any || newest <= number {
		w.newestApplied[o.origin] = number
		return
	}
	if later := w.ops[newest].at; o.relayed && later.index < o.at.index && o.at.of.isKept(later) {
		w.s.violate("node %d applies entry %d at %d, after entry %d at %d, which node %d was given later",
			n.id, number, o.at.index, newest, later.index, o.origin.node)
	}
}
