package chaos

import (
	"context"
	"errors"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/engine"
)

// appenders is the number of appending clients, divided among all groups. Each group gets at least
// appendersMin, so that it sees concurrent writes.
const appenders, appendersMin = 64, 2

// Pauses of a client between two calls.
const appendRest, readRest = 10 * time.Millisecond, 10 * time.Millisecond

// callTimeout is longer than an election. Every fourth appender uses the shorter hastyTimeout;
// otherwise all of them would wait for an isolated leader, and none would observe the new leader in
// the meantime. readTimeout can be shorter still, since a read that times out doesn't weaken the
// check.
const callTimeout, hastyTimeout, readTimeout = 3 * electionMin, electionMin, electionMin / 2

// catchUpPeriod is how long clients may run without faults to bring down the share of unknown
// outcomes. It is repeated as long as they make progress, since a slow machine may need many
// periods.
const catchUpPeriod = 10 * time.Second

var writes = []member.Way{member.WriteOnLeader, member.WriteForwarded, member.WriteInSession}

// reads returns the kinds of reads that the nodes offer.
func (o *Options) reads() []member.Way {
	ways := []member.Way{member.ReadOnLeader, member.ReadOnFollower, member.ReadStale}
	if o.drift() > 0 {
		ways = append(ways, member.ReadByLease)
	}
	return ways
}

// clients are all clients of a run.
type clients struct {
	f      *cluster
	began  time.Time
	served [member.ReadStale + 1]atomic.Bool // kinds of calls that were answered
	work   sync.WaitGroup
	over   chan struct{}
	// extraPatience is added to the timeout of each call; see [clients.catchUp].
	extraPatience atomic.Int64
	number        uint64 // clients created so far; only begin changes it

	// mu guards the fields below, since all clients write them.
	mu            sync.Mutex
	done, unknown uint64   // appends that were acknowledged, and with an unknown outcome
	rate          []uint64 // acknowledged appends in each second
	// silence is the longest gap between two acknowledged appends of one group since quiet was last
	// called.
	silence time.Duration
}

// client makes one call after the other.
type client struct {
	*clients
	group    *group
	recorder *safety.Recorder
	random   *rand.Rand
	patience time.Duration // base timeout of a call
	session  *member.Session
	notes    []note
}

// begin starts all clients.
func begin(ctx context.Context, f *cluster) *clients {
	c := &clients{f: f, began: time.Now(), over: make(chan struct{})}
	for _, group := range f.groups {
		for i := range max(appenders/len(f.groups), appendersMin) {
			one := c.client(group, callTimeout)
			if i%4 == 0 {
				one.patience = hastyTimeout
			}
			c.repeat(ctx, appendRest, one.append)
		}
		for _, s := range f.hosts {
			for _, way := range f.opts.reads() {
				one := c.client(group, readTimeout)
				c.repeat(ctx, readRest*time.Duration(len(f.groups)), func(ctx context.Context) { one.read(ctx, s, way) })
			}
		}
	}
	return c
}

// client returns a new client of a group.
func (c *clients) client(group *group, patience time.Duration) *client {
	c.number++
	return &client{
		clients: c, group: group, recorder: group.history.Recorder(), patience: patience,
		random: rand.New(rand.NewPCG(c.f.opts.Seed, c.number)),
	}
}

// repeat starts a goroutine that calls turn at intervals of rest, until end is called.
func (c *clients) repeat(ctx context.Context, rest time.Duration, turn func(context.Context)) {
	// Goroutine: one client; ended and awaited by end.
	c.work.Go(func() {
		ticker := time.NewTicker(rest)
		defer ticker.Stop()
		for {
			select {
			case <-c.over:
				return
			case <-ticker.C:
				turn(ctx)
			}
		}
	})
}

// end stops the clients and waits for their last answers.
func (c *clients) end() {
	close(c.over)
	c.work.Wait()
}

func (c *clients) now() time.Duration { return time.Since(c.began) }

// note records the outcome of an append to a group.
func (c *clients) note(group *group, fate engine.Fate) {
	c.mu.Lock()
	defer c.mu.Unlock()
	switch fate {
	case engine.FateUnknown:
		c.unknown++
	case engine.FateDone:
		c.done++
		now := c.now()
		for len(c.rate) <= int(now/time.Second) {
			c.rate = append(c.rate, 0)
		}
		c.rate[len(c.rate)-1]++
		c.silence, group.answered = max(c.silence, now-group.answered), now
	}
}

// acknowledged returns the number of acknowledged appends.
func (c *clients) acknowledged() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.done
}

// quiet returns the longest time that any group went without an acknowledged append since quiet was
// last called.
func (c *clients) quiet() (longest time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	longest, c.silence = c.silence, 0
	for _, group := range c.f.groups {
		longest = max(longest, c.now()-group.answered)
	}
	return longest
}

// catchUp lets the clients run without faults after many appends had an unknown outcome, since a
// run with too many of those proves nothing. It aims for half of the allowed share, which leaves
// the other half for the next fault.
func (c *clients) catchUp(ctx context.Context) {
	began := time.Now()
	defer c.extraPatience.Store(0)
	caughtUp := func() bool {
		// On a slow machine calls time out without a fault, so they get more time the longer this
		// takes.
		c.extraPatience.Store(int64(time.Since(began)))
		return c.excessUnknown() <= 0
	}
	// Don't require progress in the first period: calls that began during the fault are still
	// timing out.
	before := math.Inf(1)
	for ctx.Err() == nil {
		await(ctx, catchUpPeriod, caughtUp)
		excess := c.excessUnknown()
		if excess <= 0 || excess >= before {
			return
		}
		before = excess
	}
}

// excessUnknown returns by how many appends the unknown outcomes exceed half of the allowed share.
func (c *clients) excessUnknown() float64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return float64(c.unknown) - safety.UnknownShareMax/2*float64(c.unknown+c.done)
}

// unserved lists the kinds of calls that were never answered, about which the run says nothing.
func (c *clients) unserved() (why []string) {
	for _, way := range slices.Concat(writes, c.f.opts.reads()) {
		if !c.served[way].Load() {
			why = append(why, fmt.Sprintf("no %v was ever answered", way))
		}
	}
	return why
}

func (c *client) timeout() time.Duration { return c.patience + time.Duration(c.extraPatience.Load()) }

// ask makes a call through the last known leader if way requires the leader, and through a random
// node otherwise. sent is false if it could not connect.
func (c *client) ask(ctx context.Context, way member.Way, call func(context.Context, *member.Client) error) (sent bool, err error) {
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	leads := &c.group.leader
	n := int(leads.Load())
	if n == 0 || way != member.WriteOnLeader {
		n = 1 + c.random.IntN(len(c.f.hosts))
	}
	through, err := c.f.host(n).connect(ctx, c.group)
	if err == nil {
		sent, err = true, call(ctx, through)
	}
	if told := (*member.Error)(nil); errors.As(err, &told) && told.Leader != 0 {
		leads.Store(int64(hostOf(told.Leader)))
	} else if err != nil { // another node may know the leader
		leads.Store(int64(1 + c.random.IntN(len(c.f.hosts))))
	}
	return sent, err
}

func (c *client) append(ctx context.Context) {
	a, value := safety.Append{Least: c.group.history.Longest()}, c.recorder.Next()
	way := writes[c.random.IntN(len(writes))]
	var err error
	if way == member.WriteInSession {
		a.Place, err = c.appendInSession(ctx, value)
	} else {
		_, err = c.ask(ctx, way, func(ctx context.Context, through *member.Client) (err error) {
			a.Place, err = through.Append(ctx, way, value)
			return err
		})
	}
	if err == nil {
		c.served[way].Store(true)
	}
	a.Fate = engine.FateOf(err)
	c.note(c.group, a.Fate)
	c.recorder.Append(a)
}

// retriesMax bounds the retries of an append in a session, and retryRest is the pause before each.
// Together they outlast nodes that are down.
const retriesMax, retryRest = 20, 4 * dialPause

// appendInSession appends a value in the client's session. It retries up to retriesMax times while
// the outcome is unknown and the session has not expired.
func (c *client) appendInSession(ctx context.Context, value uint64) (place uint32, err error) {
	if c.session == nil {
		if _, err := c.ask(ctx, member.WriteInSession, func(ctx context.Context, through *member.Client) (err error) {
			c.session, err = through.OpenSession(ctx)
			return err
		}); err != nil {
			// The session may or may not have been opened, but the value was not written.
			return 0, &member.ConnectionError{Cause: err}
		}
	}
	sent, err := c.ask(ctx, member.WriteInSession, func(ctx context.Context, through *member.Client) (err error) {
		place, err = c.session.Append(ctx, through, value)
		return err
	})
	expired := func() bool { return errors.As(err, new(*engine.SessionExpiredError)) }
	for tries := 0; sent && engine.FateOf(err) == engine.FateUnknown && !expired() && tries < retriesMax; tries++ {
		hold(ctx, retryRest)
		again, failure := c.ask(ctx, member.WriteInSession, func(ctx context.Context, through *member.Client) (err error) {
			place, err = c.session.Retry(ctx, through)
			return err
		})
		if again {
			err = failure
		}
	}
	if expired() || engine.FateOf(err) == engine.FateUnknown {
		c.session = nil
	}
	return place, err
}

// note records the minimum length that the list was known to have at a given time.
type note struct {
	at    time.Duration
	least uint32
}

// read asks the node on a fixed host for the length of the list. This also tests isolated nodes,
// which a client that follows the leader would not ask, and which must not answer from outdated
// state. A stale read is checked against the length that was known at least staleAge ago.
func (c *client) read(ctx context.Context, s *host, way member.Way) {
	c.notes = append(c.notes, note{c.now(), c.group.history.Longest()})
	known := c.notes[0]
	if way == member.ReadStale && c.now()-known.at < c.f.opts.staleAge() {
		return
	}
	c.notes = c.notes[1:]
	r := safety.Read{Least: known.least, Stale: way == member.ReadStale, Fate: engine.FateNotDone}
	ctx, cancel := context.WithTimeout(ctx, c.timeout())
	defer cancel()
	through, err := s.connect(ctx, c.group)
	if err == nil {
		r.Length, err = through.Length(ctx, way)
	}
	if err == nil {
		r.Fate = engine.FateDone
		c.served[way].Store(true)
	}
	if r.Length < r.Least {
		r.By = fmt.Sprintf("%v, node %d", way, s.node())
	}
	c.recorder.Read(r)
}
