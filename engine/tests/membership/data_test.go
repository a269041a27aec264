package membership

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func awaitData(c *testbed.Cluster, of codec.NodeID, want string) {
	c.T.Helper()
	for id := range c.Nodes {
		c.AwaitMembership(id, fmt.Sprintf("node %d with the data %q", of, want), func(m engine.EffectiveMembership) bool {
			n, _ := m.Node(of)
			return m.Committed && n.Data == want
		})
	}
}

func withData(cfg *engine.Config) { cfg.MemberData = fmt.Sprint("name ", cfg.NodeID) }

// TestMemberData: it reaches all nodes and their errors, follows the configuration, and outlasts
// other changes and snapshots.
func TestMemberData(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Machine: testbed.KeptMachine, Adjust: func(cfg *engine.Config) {
			testbed.ManualSnapshots(cfg)
			withData(cfg)
		}})
		for id := range c.Nodes {
			awaitData(c, id, fmt.Sprint("name ", id))
		}
		leader, follower := c.Follower()
		var refused *engine.NotLeaderError
		if _, err := follower.Propose(t.Context(), nil); !errors.As(err, &refused) || refused.Leader.Data != fmt.Sprint("name ", leader.NodeID()) {
			t.Errorf("a follower refuses with %#v, want the data of the leader", err)
		}

		id := follower.NodeID()
		c.Change(engine.SetNode(engine.Node{ID: id, Priority: 0}), engine.Demote(id))
		c.Propose("x")
		c.Agree(1)
		c.Purge(id)
		for _, data := range []string{"", "renamed"} {
			c.Close(id)
			cfg := c.Configs[id]
			cfg.MemberData = data
			c.Configs[id] = cfg
			c.Open(id)
			if n := memberOf(c.Nodes[id], id); n.Data != fmt.Sprint("name ", id) {
				t.Errorf("the node starts from its snapshot as %+v", n)
			}
		}
		awaitData(c, id, "renamed")
	})
}

func memberOf(r *engine.Raft, id codec.NodeID) engine.Node {
	m := r.Membership()
	n, _ := m.Node(id)
	return n
}

// TestMemberDataNeedsNoAbsentMember: a quorum is enough, as for any other change.
func TestMemberDataNeedsNoAbsentMember(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3})
		c.Close(3)
		c.Change(engine.SetNode(engine.Node{ID: 2, Data: "by hand"}))
		c.Open(3)
		awaitData(c, 2, "by hand")
	})
}

func TestDataInMembershipsOfTheProgram(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, First: func(nodes []codec.Node) codec.Membership {
			m := engine.NewMembership(nodes...)
			m.Nodes[1].Data = "second"
			return m
		}})
		awaitData(c, 2, "second")
		fourth := c.Add(4)
		fourth.Data = "fourth"
		c.Change(engine.AddVoter(fourth))
		awaitData(c, 4, "fourth")
		_, err := c.Leader().ChangeMembership(t.Context(), engine.SetNode(engine.Node{ID: 2, Data: strings.Repeat("x", 256)}))
		if !errors.Is(err, engine.ErrMembership) || !strings.Contains(err.Error(), "256 bytes, limit 255") {
			t.Errorf("too much data: %v", err)
		}
	})
}

// TestFirstDataComesWithANewVoter: the level rises with the entry that makes it a learner.
func TestFirstDataComesWithANewVoter(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 2})
		c.Propose("x")
		third := c.Add(3)
		third.Data = "third"
		c.Change(engine.AddVoter(third))
		awaitData(c, 3, "third")
	})
}

// TestOnlyOnLeaderUpdateReportsNewData: the leader stays the same, so a job that OnLeaderChange
// starts must not start again.
func TestOnlyOnLeaderUpdateReportsNewData(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
		leader, follower := c.Follower()
		changes, updates := make(chan string, 10), make(chan string, 10)
		if _, err := follower.OnLeaderChange(func(n engine.Node, _ engine.Vote) { changes <- n.Data }); err != nil {
			t.Fatal(err)
		}
		if _, err := follower.OnLeaderUpdate(func(n engine.Node, _ engine.Vote) { updates <- n.Data }); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		c.Change(engine.SetNode(engine.Node{ID: leader.NodeID(), Data: "new"}))
		if before, after := <-updates, <-updates; before != "" || after != "new" {
			t.Errorf("OnLeaderUpdate reported %q and then %q, want the new data", before, after)
		}
		synctest.Wait()
		if len(changes) != 1 {
			t.Errorf("OnLeaderChange reported one leadership %d times", len(changes))
		}
		if _, err := follower.OnLeaderUpdate(nil); !errors.As(err, new(*engine.ArgumentError)) {
			t.Errorf("OnLeaderUpdate without a function: %v, want an ArgumentError", err)
		}
	})
}

// TestOnLeaderChangeWaitsForData: each node names the first leader once, with its data.
func TestOnLeaderChangeWaitsForData(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.New(t, testbed.Options{Nodes: 3, Memory: true, Adjust: withData})
		named := make(chan engine.Node, 100)
		for id := codec.NodeID(1); id <= 3; id++ {
			c.Add(id)
			if _, err := c.Nodes[id].OnLeaderChange(func(n engine.Node, _ engine.Vote) {
				if n.ID != 0 {
					named <- n
				}
			}); err != nil {
				t.Fatal(err)
			}
		}
		if err := c.Nodes[1].Initialize(t.Context(), engine.NewMembership(c.Node(1), c.Node(2), c.Node(3))); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)
		if len(named) != 3 {
			t.Fatalf("three nodes name a leader %d times", len(named))
		}
		for range 3 {
			if n := <-named; n.Data != fmt.Sprint("name ", n.ID) {
				t.Errorf("leader %d is named with the data %q", n.ID, n.Data)
			}
		}
	})
}

// TestOnLeaderChangeNamesALeaderWithoutData: the wait is bounded, and the old leader's job ends
// before it.
func TestOnLeaderChangeNamesALeaderWithoutData(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
			if cfg.NodeID == 1 {
				withData(cfg)
			}
		}})
		awaitData(c, 1, "name 1")
		var named atomic.Uint64
		if _, err := c.Nodes[1].OnLeaderChange(func(n engine.Node, _ engine.Vote) { named.Store(uint64(n.ID)) }); err != nil {
			t.Fatal(err)
		}
		if err := c.Nodes[1].TransferLeadership(t.Context(), 2); err != nil {
			t.Fatal(err)
		}
		synctest.Wait()
		atOnce := named.Load()
		time.Sleep(2 * time.Second)
		if atOnce != 0 || named.Load() != 2 {
			t.Errorf("the old leader names node %d and then %d, want none and then 2", atOnce, named.Load())
		}
	})
}
