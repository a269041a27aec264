package histories

import (
	"context"
	"time"

	"github.com/millrace/millrace/engine"
)

var readActions = []action{
	{"EnsureLinearizable", anywhere, (*client).ensureLinearizable},
	{"LeaseRead", anywhere, (*client).leaseRead},
	{"LeaseRead", onLeader, (*client).leaseRead},
	{"ReadIndex", anywhere, (*client).readIndex},
	{"ReadStale", anywhere, (*client).readStale},
	{"ReadLog", anywhere, (*client).readLog},
	{"WaitApplied", anywhere, (*client).waitApplied},
}

func (c *client) ensureLinearizable() {
	var index engine.Index
	made := c.block(c.newCall(engine.Proposal{}), func(ctx context.Context) (o outcome) {
		index, o.err = c.member.EnsureLinearizable(ctx)
		o.count = new(c.member.state.count())
		return o
	})
	c.checkIndex(made, index)
	c.checkApplied(made, func(w *write) bool { return w.id.Index > index })
}

func (c *client) readIndex() {
	var index engine.Index
	made := c.block(c.newCall(engine.Proposal{}), func(ctx context.Context) (o outcome) {
		index, o.err = c.member.ReadIndex(ctx)
		return o
	})
	c.checkIndex(made, index)
}

func (c *client) leaseRead() {
	if !c.member.hasLeases {
		return
	}
	made := c.block(c.newCall(engine.Proposal{}), func(ctx context.Context) (o outcome) {
		o.err = c.member.LeaseRead(ctx, func() error {
			o.count = new(c.member.state.count())
			return nil
		})
		return o
	})
	switch {
	case made.err != nil:
	case made.count == nil:
		c.failf("%v did not read", made)
	case c.roundTrip > 0 && made.ended.time.Equal(made.began.time):
		c.saw("read by lease")
	}
}

func (c *client) readStale() {
	age := oneOf(c.random, 0, 20*time.Millisecond, 200*time.Millisecond)
	var index engine.Index
	made := c.block(c.newCall(engine.Proposal{}), func(ctx context.Context) (o outcome) {
		index, o.err = c.member.ReadStale(ctx, age)
		return o
	})
	c.checkApplied(made, func(w *write) bool { return w.id.Index > index && made.began.time.Sub(w.appliedAt) <= age })
	if made.err == nil && index < made.committedBefore {
		c.saw("ReadStale was stale")
	}
}

// waitApplied waits for an index that is committed, or for one of the next.
func (c *client) waitApplied() {
	var index engine.Index
	made := c.newCall(engine.Proposal{})
	c.block(made, func(ctx context.Context) outcome {
		index = made.committedBefore
		if _, ends := ctx.Deadline(); ends { // no further write may come
			index += oneOf[engine.Index](c.random, 0, 1, 3)
		}
		return outcome{err: c.member.WaitApplied(ctx, index)}
	})
	c.checkApplied(made, func(w *write) bool { return w.id.Index > index })
	if exceedsCallsMax(made.err) {
		c.failf("%v is exempt from CallsMax", made)
	}
}

// readLog reads the end of the log, where an entry that is not committed could slip in.
func (c *client) readLog() {
	made := c.newCall(engine.Proposal{})
	c.block(made, func(ctx context.Context) outcome {
		o := outcome{logged: map[engine.LogID]uint64{}}
		next := max(made.committedBefore, 21) - 20
		for e, err := range c.member.ReadLog(ctx, next, 0) {
			if o.err = err; err != nil {
				break
			}
			if e.ID.Index != next {
				c.failf("ReadLog on node %d returns %v, want index %d", c.member.NodeID(), e.ID, next)
			}
			if next++; e.Kind == engine.EntryNormal {
				o.logged[e.ID] = numberOf(e.Data)
			}
		}
		return o
	})
}

func (c *client) checkIndex(made *call, index engine.Index) {
	if made.err == nil && index < made.committedBefore {
		c.failf("stale read: %v returned index %d, but %d was committed before", made, index, made.committedBefore)
	}
}

// checkApplied checks that a read has waited for all writes before the first that it may miss.
func (c *client) checkApplied(made *call, mayMiss func(*write) bool) {
	if want := c.appliedUntil(mayMiss); made.err == nil && made.countAtEnd < want {
		c.failf("stale read: %v saw %d writes, want at least %d", made, made.countAtEnd, want)
	}
}
