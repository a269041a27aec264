package membership

import (
	"context"
	"fmt"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
)

// move closes a node and opens it at an address that no other node knows.
func move(c *testbed.Cluster, id codec.NodeID) {
	c.T.Helper()
	c.Close(id)
	cfg := c.Configs[id]
	cfg.Listen = loopback.Address(c.T)
	c.Configs[id] = cfg
	c.Open(id)
}

// meet lets all nodes note each other's addresses, since a leader corrects only the address of a
// member that it has reached at the old one. Nodes do that at once after a change of the
// membership.
func meet(c *testbed.Cluster) {
	c.T.Helper()
	c.AwaitConnections()
	majority := uint32(len(c.Nodes)/2 + 1)
	changed := c.Change(engine.SetQuorum(codec.QuorumSystem{Kind: codec.QuorumFlexible, Election: majority, Write: majority}))
	for _, node := range c.Nodes {
		if _, err := node.Wait(c.T.Context(), engine.FlushedAtLeast(changed.Index)); err != nil {
			c.T.Fatal(err)
		}
	}
}

// ready waits until a node is ready.
func ready(c *testbed.Cluster, id codec.NodeID) {
	c.T.Helper()
	var last error
	testbed.Until(c.T, fmt.Sprint("node ", id, " to be ready"), func() bool {
		ctx, cancel := context.WithTimeout(c.T.Context(), time.Second)
		defer cancel()
		last = c.Nodes[id].Ready(ctx)
		return last == nil
	})
}

// named waits until the membership has the current addresses of all nodes.
func named(c *testbed.Cluster) {
	c.T.Helper()
	for id := range c.Nodes {
		c.AwaitMembership(id, "every node where it is", func(m engine.EffectiveMembership) bool {
			return m.Committed && !slices.ContainsFunc(m.Nodes, func(n codec.Node) bool {
				return c.Nodes[n.ID] != nil && c.Nodes[n.ID].Addr() != n.Address
			})
		})
	}
}

// TestNodesMoveOneByOne: each node returns at a new address once the previous one is ready, as in a
// rolling restart of containers. No call tells the cluster.
func TestNodesMoveOneByOne(t *testing.T) {
	t.Parallel()
	for _, size := range []int{3, 5} {
		testbed.RunVirtually(t, fmt.Sprint(size), func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: size, TCP: true})
			meet(c)
			for round := range 2 {
				for id := codec.NodeID(size); id >= 1; id-- {
					move(c, id)
					ready(c, id)
				}
				c.Propose(fmt.Sprint(round))
			}
			c.Agree(2)
			named(c)
			for _, id := range c.Others() {
				c.Close(id)
			}
			for id := range c.Configs { // by the membership alone
				c.Open(id)
			}
			c.Propose("again")
			c.Agree(3)
		})
	}
}

// TestOnlyMemberMoves: it has no peers to find, and corrects its address in the membership before
// others join.
func TestOnlyMemberMoves(t *testing.T) { testbed.Virtually(t, testOnlyMemberMoves) }

func testOnlyMemberMoves(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true})
	move(c, 1)
	c.Propose("x")
	named(c)
}

// TestNodeAndLeaderMissedEachOther: a node that was away while the leader moved returns at a new
// address itself. A third node knows both.
func TestNodeAndLeaderMissedEachOther(t *testing.T) {
	testbed.Virtually(t, testNodeAndLeaderMissedEachOther)
}

func testNodeAndLeaderMissedEachOther(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true})
	meet(c)
	c.Close(1)
	move(c, 2)
	ready(c, 2)
	named(c)
	if c.Leader().NodeID() != 2 {
		if err := c.Leader().TransferLeadership(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
	}
	cfg := c.Configs[1]
	cfg.Listen = loopback.Address(t)
	c.Configs[1] = cfg
	c.Open(1)
	ready(c, 1)
	named(c)
}
