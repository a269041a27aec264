package histories

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// place says on which nodes an action can succeed.
type place int

const (
	onLeader place = iota
	anywhere
)

// action is one step of a client, with one call or several.
type action struct {
	name  string
	place place
	run   func(*client)
}

var actions = slices.Concat(writeActions, readActions)

// client is a goroutine that calls the members of one group.
//
// Owner: that goroutine.
type client struct {
	*group
	id     int
	random *rand.Rand
	// roundTrip is the least time that a read without a lease takes.
	roundTrip time.Duration
	// action and member are those of the present step.
	action string
	member *member
	// leadership is the one that the client last saw, for conditional writes.
	leadership engine.LeaderID
	session    engine.SessionState
	// sessionBytes adds up the results that share a session's cache. It is nil outside of such a
	// step.
	sessionBytes *atomic.Int64
	// crowd is nil unless the client is part of a crowd.
	crowd *liveCrowd
}

func (c *cluster) newClient(g *group) *client {
	c.clients++
	return &client{group: g, id: c.clients, random: rand.New(rand.NewPCG(c.random.Uint64(), 0)), roundTrip: c.spec.RoundTrip}
}

// startClients returns a function that stops the clients, and checks that all their calls return.
func (c *cluster) startClients() (stop func()) {
	ctx, cancel := context.WithCancel(c.t.Context())
	var running atomic.Int32
	start := func(clients int, gap time.Duration, step func(*client)) {
		for i := range clients {
			one := c.newClient(c.groups[i%len(c.groups)])
			running.Add(1)
			// Goroutine: a client; ends after stop, which waits for it.
			go func() {
				defer running.Add(-1)
				for ctx.Err() == nil {
					step(one)
					// Whole milliseconds let clients wake together, so that they really run in
					// parallel.
					wake := time.Now().Add(time.Duration(one.random.ExpFloat64() * float64(gap)))
					c.pause(time.Until(wake.Truncate(time.Millisecond)))
				}
			}()
		}
	}
	start(8, 30*time.Millisecond, func(one *client) { one.step(c.actions...) })
	// These go on while all others wait for their writes, which is when a read could be stale.
	start(6, 30*time.Millisecond, func(one *client) { one.step(readActions...) })
	start(2, 20*time.Millisecond, func(one *client) {
		if c.isFlooded.Load() {
			one.step(action{"flood", onLeader, (*client).flood})
		}
	})
	// This one never waits, so each node has forwarded writes under way when a connection breaks.
	start(1, 10*time.Millisecond, func(one *client) { one.step(streamWrite) })
	return func() {
		cancel()
		c.awaitAnswers(&running)
	}
}

// awaitAnswers checks that the running clients end, and that all calls return.
func (c *cluster) awaitAnswers(running *atomic.Int32) {
	for _, g := range c.groups {
		if !c.eventually(func() bool { return running.Load() == 0 && len(g.openCalls()) == 0 }) {
			c.failf("no answer %v after the last fault: %v", waitTimeout, g.openCalls())
		}
	}
}

func (c *client) step(choices ...action) {
	a := oneOf(c.random, choices...)
	c.action, c.member = a.name, c.anyMember(c.random)
	if a.place == onLeader && !c.oneIn(8) {
		c.member = c.leader(c.random)
	}
	a.run(c)
}

func (c *client) oneIn(n int) bool { return c.random.IntN(n) == 0 }

// context returns a context that has a deadline, will be canceled, or never ends, and its lifetime.
func (c *client) context() (context.Context, time.Duration) {
	if c.crowd != nil {
		return c.contextInCrowd()
	}
	if c.oneIn(8) {
		return context.Background(), 10 * waitTimeout
	}
	life := oneOf[time.Duration](c.random, 0, 1, 5, 20, 50, 100, 100, 200, 200, 500) * time.Millisecond
	if c.oneIn(2) {
		return c.timeout(life), life
	}
	return canceledAfter(life), life
}

func (c *client) contextInCrowd() (ctx context.Context, life time.Duration) {
	switch life = oneOf(c.random, c.crowd.lives...); {
	case life == waitTimeout && c.crowd.hasQuitters && c.oneIn(10):
		// This caller leaves while its batch is under way, which must not affect the others.
		life = time.Duration(c.random.Int64N(int64(2*c.roundTrip + time.Millisecond)))
		ctx = canceledAfter(life)
	case life == waitTimeout:
		ctx, life = context.Background(), 10*waitTimeout
	case c.oneIn(4):
		ctx = canceledAfter(life)
	default:
		// Deadlines that differ a little may still share a batch.
		life += oneOf(c.random, 0, life/8)
		ctx = c.timeout(life)
	}
	if c.crowd.isTraced && c.oneIn(16) {
		ctx = context.WithValue(ctx, tracedKey{}, true)
	}
	return ctx, life
}

func canceledAfter(d time.Duration) context.Context {
	ctx, cancel := context.WithCancel(context.Background())
	time.AfterFunc(d, cancel)
	return ctx
}

func (c *client) timeout(d time.Duration) context.Context {
	ctx, cancel := context.WithTimeout(context.Background(), d)
	_ = cancel // callbacks outlive the step, and the deadline releases the context
	return ctx
}

// newCall describes a call on the present member.
func (c *client) newCall(p engine.Proposal, writes ...*write) *call {
	made := &call{name: c.action, client: c, member: c.member, role: "follower", options: p, writes: writes, done: make(chan struct{})}
	made.hadNoLog = made.name == "ReadLog" && c.member.Metrics().Last.Index == 0
	if c.member.leads() {
		made.role = "leader"
	}
	return made
}

// block records a blocking call, which must not outlast its context.
func (c *client) block(made *call, fn func(context.Context) outcome) *call {
	ctx, life := c.context()
	made.timeout = codec.NoTimeout
	if _, has := ctx.Deadline(); has {
		made.timeout = life
	}
	c.begin(made)
	c.end(made, fn(ctx))
	c.checkRefusal(made)
	if made.took() > life {
		c.failf("%v outlasted its context of %v", made, life)
	}
	// The error of one caller's context must not reach another caller.
	isCanceled := errors.Is(made.err, context.Canceled) && ctx.Err() != context.Canceled
	earliest := min(made.timeout, forwardTimeout)
	if isFull(made.err) {
		earliest = made.timeout / 2 // as SessionPool.Do documents
	}
	isEarly := errors.Is(made.err, context.DeadlineExceeded) && made.took() < earliest
	if isCanceled || isEarly {
		c.failf("%v did not wait for its context of %v", made, life)
	}
	return made
}
