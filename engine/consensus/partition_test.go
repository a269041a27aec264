package consensus

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
)

// partiallyPartitioned returns five nodes under load whose network then fails partially. Only the
// returned centre reaches all nodes. The others reach only the centre or, with bridge, also the
// node on their side.
func partiallyPartitioned(t *testing.T, seed uint64, bridge bool) (c *testCluster, centre *testNode) {
	c = newTestCluster(t, seed, 5)
	c.config = asking
	way := func() time.Duration { return 100*time.Microsecond + time.Duration(c.rng.IntN(int(ms))) }
	c.delay = func(*testPacket) (time.Duration, bool) { return way(), true }
	c.flushDelay = func(*testNode) time.Duration { return 2 * way() }
	c.startAll(several)
	c.elect()
	var load func()
	load = func() {
		if l := c.leader(); l != nil && l.core.log.last.Index < l.core.commit+20 {
			c.propose(l, 1)
		}
		c.after(2*ms, load)
	}
	load()
	c.run(200*ms+way(), nil)
	order := c.rng.Perm(5)
	centre = c.nodes[order[0]]
	side := map[*testNode]int{}
	for i, at := range order[1:] {
		side[c.nodes[at]] = i
		if bridge {
			side[c.nodes[at]] = i / 2
		}
	}
	c.delay = func(p *testPacket) (time.Duration, bool) {
		from, to := c.nodes[p.from-1], c.nodes[p.to-1]
		return way(), from == centre || to == centre || side[from] == side[to]
	}
	return c, centre
}

// asking returns a configuration with pre-votes.
func asking(id codec.NodeID) Config {
	cfg := testConfig(id)
	cfg.Switches.NoPreVote = false
	return cfg
}

// The only node that connects the others becomes leader soon. So does a node that joins two halves,
// or a node on either side. The old leader keeps sending entries to the nodes it reaches until it
// notices that it has no quorum.
func TestConnectingNodeLeadsSoon(t *testing.T) {
	for _, bridge := range []bool{false, true} {
		for seed := uint64(1); seed <= testenv.Pick[uint64](5, 20); seed++ {
			c, centre := partiallyPartitioned(t, seed, bridge)
			c.run(10*ms, nil)
			had := c.check.commit
			if !c.run(3*testTimeouts, func() bool { return c.check.commit > had+10 }) {
				t.Errorf("seed %d, bridge %v: nothing is committed after %v", seed, bridge, 3*testTimeouts)
			}
			if !bridge {
				want(t, "leader", c.leader().id, centre.id)
			}
		}
	}
}

// A limit of Raft: a centre that lacks entries held by a majority of the others gets none of their
// votes, and none of them reaches a majority. One more working link resolves it.
func TestCentreThatLacksEntriesCannotLead(t *testing.T) {
	c := newTestCluster(t, 1, 5)
	c.config = asking
	c.startAll(several)
	old := c.elect()
	c.run(testTimeout, nil)
	centre := c.nodes[int(old.id)%5]
	c.isolate(centre.id)
	c.propose(old, 1)
	c.settle()
	c.crash(old, len(old.writes)) // it would have brought the centre up to date
	linked := map[codec.NodeID]bool{centre.id: true}
	c.delay = func(p *testPacket) (time.Duration, bool) { return ms, linked[p.from] || linked[p.to] }
	want(t, "elected", c.run(30*testTimeouts, func() bool { l := c.leader(); return l != nil }), false)
	linked[c.nodes[int(centre.id)%5].id] = true
	want(t, "elected with one more node that reaches the others", c.run(10*testTimeouts, func() bool { return c.leader() != nil }), true)
}
