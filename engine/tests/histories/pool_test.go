package histories

import (
	"cmp"
	"context"
	"slices"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/site"
)

var poolWrite = action{"SessionPool.Do", anywhere, func(c *client) {
	sessions := max(4, cmp.Or(c.sessionsMax, 4096)*3/16) // the pool has no more
	c.sawIf(c.member.inPool.Add(1) > int64(sessions), "more calls than the pool has sessions")
	defer c.member.inPool.Add(-1)

	// The results of other calls must not cost this one its own, unless its node lags.
	w := c.nextInSession(new(atomic.Int64))
	made := c.block(c.command(w), func(ctx context.Context) outcome { return c.poolDo(ctx, w) })
	c.sawIf(isFull(made.err), "pool full")
	if is[*engine.OpenCommandError](made.err) {
		c.failf("%v left its command open", made)
	}
	if is[*engine.SessionExpiredError](made.err) {
		c.saw("eviction during a retry")
	}
}}

// poolDo also notes whether the node lagged as [engine.SessionPool.Do] describes: it skipped
// entries with a snapshot, or was still behind when the call could wait no longer. A witness always
// lags.
func (c *client) poolDo(ctx context.Context, w *write) outcome {
	state := c.member.state
	restores := state.restores.Load()
	data := payload(w.number, w.size)
	defer clear(data)
	o := single(c.member.pool.Do(ctx, data))

	isOutOfTime := ctx.Err() != nil || c.member.isClosing.Load()
	o.lagged = state.restores.Load() > restores || (isOutOfTime && state.count() < c.appliedCount())
	o.lagged = o.lagged || c.member.isWitness
	return o
}

// TestPoolsUnderEvictions has seeds of its own, because no session may expire in [TestHistories].
func TestPoolsUnderEvictions(t *testing.T) {
	const sessionsMax = 11 // two for each pool
	evict := action{"eviction", anywhere, func(c *client) {
		for range sessionsMax {
			if !c.openSession() {
				return
			}
		}
	}}
	runSeeds(t, layouts, workload{
		parts:       []func(*cluster){(*cluster).meetFaults},
		actions:     append(slices.Repeat([]action{poolWrite}, 6), evict),
		sessionsMax: sessionsMax,
		events:      []string{"SessionPool.Do on a leader", "SessionPool.Do on a follower", "eviction during a retry", "leader changed"},
		sample:      []uint64{1, 2},
	})
}

// TestCrowdedPools has far more calls than sessions. Evictions are rare enough that a session
// survives some faults and not others.
func TestCrowdedPools(t *testing.T) {
	runSeeds(t, layouts, workload{
		parts:       []func(*cluster){(*cluster).crowdPools},
		sessionsMax: 61, // four for each pool, and eleven with large results
		events: []string{
			"more calls than the pool has sessions", "eviction during a retry", "batch of commands", "answer cut off",
			"call of a batch failed: session expired", "call of a batch failed: result lost", "pool full",
			"write succeeded after several faults",
		},
	})
}

func (c *cluster) crowdPools() {
	small := crowd{name: "pool", clients: 64, steps: 4, actions: []action{poolWrite}}
	large := small
	large.resultSizes = []int{0, 8, 300, sessionBytesMax / 2, sessionBytesMax, sessionBytesMax + 1}
	for _, f := range []fault{flapping, flapping, series, oneOf(c.random, longSilence, fullLeader, deposal)} {
		c.meet(small, withEvictions(f))
	}
	c.meet(large, withSlowApply(flapping))
	c.meet(large, withEvictions(flapping))
	if !hasSmallLimits(c.seed) {
		// These are more than a pool lets run.
		c.meet(crowd{name: "stampede", clients: 4400, steps: 1, actions: small.actions, rests: true}, fullLeader)
	}
}

// withSlowApply lets the leader's answers reach a node before that has applied their entries.
func withSlowApply(f fault) fault {
	return fault{f.name + " with slow Apply", func(c *cluster, g *group, m *site.Machine) {
		m.Cost.SetCallTime(electionTimeout)
		defer m.Cost.SetCallTime(0)
		f.run(c, g, m)
	}}
}

// withEvictions adds evictions of all sessions to a fault, at random moments.
func withEvictions(f fault) fault {
	return fault{f.name + " with evictions", func(c *cluster, g *group, m *site.Machine) {
		ctx, cancel := context.WithCancel(c.t.Context())
		defer cancel()
		one := c.newClient(g)
		evictions := site.Burst(1, func(context.Context) error {
			for ctx.Err() == nil {
				c.pause(time.Duration(one.random.Int64N(int64(3 * outage))))
				leader := g.leader(one.random)
				site.Burst(c.sessionsMax, func(context.Context) error {
					_, err := leader.OpenSession(ctx)
					return err
				}).Wait()
			}
			return nil
		})
		f.run(c, g, m)
		cancel()
		evictions.Wait()
	}}
}
