package membership

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"os"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestNodeOfAClusterOfItsOwnIsNotAdded: the call returns the error at once, and both clusters keep
// their leaders.
func TestNodeOfAClusterOfItsOwnIsNotAdded(t *testing.T) {
	for _, others := range []int{0, 1} { // beside it in its cluster
		eachNetwork(t, func(t *testing.T, o testbed.Options) {
			o.Adjust, o.Memory = testbed.LongTimeouts, true
			c := testbed.Start(t, o)
			refusesAnothers(c, others)
		})
	}
}

// refusesAnothers makes the leader add node 4, which belongs to a cluster with this many others,
// and checks the state of both.
func refusesAnothers(c *testbed.Cluster, others int) {
	c.T.Helper()
	t, leader := c.T, c.Leader()
	vote := leader.Metrics().Vote
	members := []codec.Node{c.Add(4)}
	for n := range others {
		members = append(members, c.Add(engine.NodeID(5+n)))
	}
	if err := c.Nodes[4].Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
		t.Fatal(err)
	}
	c.Elect(4)
	next, err := c.Nodes[4].WaitLeader(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	_, err = leader.ChangeMembership(t.Context(), engine.AddVoter(members[0]))
	var foreign *engine.OtherClusterError
	if !errors.As(err, &foreign) || foreign.Node != 4 {
		t.Errorf("adding it: %v", err)
	}
	if now := leader.Membership(); has(now, 4) || !now.Committed {
		t.Errorf("after that the members are %v, committed: %v", now.Nodes, now.Committed)
	}
	for _, r := range []*engine.Raft{leader, c.Nodes[next.ID]} {
		if _, err := r.Propose(t.Context(), fmt.Append(nil, r.NodeID())); err != nil {
			t.Errorf("node %d: %v", r.NodeID(), err)
		}
	}
	if m := leader.Metrics(); m.Vote != vote {
		t.Errorf("the leader's vote was %v and is %v", vote, m.Vote)
	}
	c.Machines[4].Await(t, 1)
	if got := c.Machines[4].Datas; !slices.Equal(got, []string{fmt.Sprint(next.ID)}) {
		t.Errorf("the other cluster has %v, want its own entry alone", got)
	}
}

// TestLearnerOfAnotherCluster receives nothing from any leader. Nothing waits for a learner, so it
// remains one until it is removed.
func TestLearnerOfAnotherCluster(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
		c.Propose("0")
		c.Agree(1)
		four, five := c.Add(4), c.Add(5)
		if err := c.Nodes[4].Initialize(t.Context(), engine.NewMembership(four, five)); err != nil {
			t.Fatal(err)
		}
		if _, err := c.Nodes[4].WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		vote := c.Nodes[4].Metrics().Vote
		ours := []engine.NodeID{1, 2, 3}
		if _, err := c.LeaderAmong(ours).ChangeMembership(t.Context(), engine.AddLearner(four)); err != nil {
			t.Fatal(err)
		}
		for range 4 { // to terms that the other cluster has not seen
			leader := c.LeaderAmong(ours)
			if err := leader.TransferLeadership(t.Context(), leader.NodeID()%3+1); err != nil {
				t.Fatal(err)
			}
			soon, cancel := context.WithTimeout(t.Context(), time.Minute)
			if err := c.LeaderAmong(ours).WaitCaughtUp(soon, 4); !errors.As(err, new(*engine.OtherClusterError)) {
				t.Errorf("waiting for it: %v", err)
			}
			cancel()
		}
		if now := c.Nodes[4].Metrics().Vote; now != vote {
			t.Errorf("the vote in the other cluster was %v and is %v", vote, now)
		}
	})
}

// TestFoundingOutlivesThePurgeOfTheFirstEntry: nodes still recognize their cluster after a purge
// and a restart, also a member that never had the first entry.
func TestFoundingOutlivesThePurgeOfTheFirstEntry(t *testing.T) {
	t.Parallel()
	for name, leads := range map[string]engine.NodeID{"a first member leads": 1, "one that came by a snapshot leads": 9} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			o, _ := testbed.Kept(testbed.Options{Nodes: 2, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); testbed.LongTimeouts(cfg) }})
			c := testbed.Start(t, o)
			c.Propose("0")
			c.Agree(1)
			c.Purge(1, 2)
			c.Change(engine.AddVoter(c.Add(9)))
			c.Propose("1")
			c.Agree(2) // node 9 knows of which cluster it is
			for _, id := range []engine.NodeID{1, 2, 9} {
				c.Close(id)
			}
			for _, id := range []engine.NodeID{1, 2, 9} {
				c.Open(id)
			}
			c.Elect(leads)
			if now := c.Leader(); now.NodeID() != leads { // it was closed last, and goes on
				if err := now.TransferLeadership(t.Context(), leads); err != nil {
					t.Fatal(err)
				}
			}
			refusesAnothers(c, 1)
		})
	}
}

// TestTwoMembersAtOneAddress are rejected, unless one replaces the other.
func TestTwoMembersAtOneAddress(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Memory: true, Adjust: func(cfg *engine.Config) { cfg.Listen = "127.0.0.1:0" }})
	two, three := c.Add(2), c.Add(3)
	three.Address = two.Address
	_, port, _ := strings.Cut(two.Address, ":")
	for _, same := range []string{two.Address, "localhost:" + port, "LOCALHOST.:" + port, "[::ffff:127.0.0.1]:" + port, "0.0.0.0:" + port} {
		again := codec.Node{ID: 3, Address: same}
		if err := c.Nodes[2].Initialize(t.Context(), engine.NewMembership(two, again)); !errors.Is(err, engine.ErrMembership) || !strings.Contains(err.Error(), same) {
			t.Errorf("Initialize with %q: %v", same, err)
		}
	}
	if _, err := c.Nodes[1].ChangeMembership(t.Context(), engine.AddLearner(two), engine.AddLearner(three)); !errors.Is(err, engine.ErrMembership) {
		t.Errorf("ChangeMembership: %v", err)
	}
	c.Change(engine.AddLearner(two))
	c.Change(engine.AddLearner(three))
}

// TestMembersAtEachOthersAddresses can't elect a leader, and calls that wait for one say why.
func TestMembersAtEachOthersAddresses(t *testing.T) {
	testbed.Virtually(t, testMembersAtEachOthersAddresses)
}

func testMembersAtEachOthersAddresses(t *testing.T) {
	c := testbed.New(t, testbed.Options{TCP: true, Memory: true})
	one, two, three := c.Add(1), c.Add(2), c.Add(3)
	two.Address, three.Address = three.Address, two.Address
	if err := c.Nodes[1].Initialize(t.Context(), engine.NewMembership(one, two, three)); err != nil {
		t.Fatal(err)
	}
	testbed.Until(t, "the nodes to be named", func() bool {
		soon, cancel := context.WithTimeout(t.Context(), 20*time.Millisecond)
		defer cancel()
		_, err := c.Nodes[1].WaitLeader(soon)
		return errors.Is(err, context.DeadlineExceeded) && strings.Contains(err.Error(), "answers at the address of node")
	})
	if _, err := c.Nodes[1].Propose(t.Context(), nil); !strings.Contains(err.Error(), "answers at the address of node") {
		t.Errorf("a proposal: %v", err)
	}
}

// TestNodeInitializedAloneIsExplainedOnce in the log of the leader that is to add it, with advice.
func TestNodeInitializedAloneIsExplainedOnce(t *testing.T) {
	testbed.Virtually(t, testNodeInitializedAloneIsExplainedOnce)
}

func testNodeInitializedAloneIsExplainedOnce(t *testing.T) {
	var lines bytes.Buffer
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Memory: true, Adjust: func(cfg *engine.Config) {
		if cfg.NodeID == 1 {
			testbed.NoElections(cfg) // it would warn that it was paused
			cfg.Logger = slog.New(slog.NewTextHandler(&lines, &slog.HandlerOptions{Level: slog.LevelWarn}))
		}
	}})
	alone := c.Add(2)
	if err := c.Nodes[2].Initialize(t.Context(), engine.NewMembership(alone)); err != nil {
		t.Fatal(err)
	}
	if _, err := c.Nodes[1].ChangeMembership(t.Context(), engine.AddVoter(alone)); !errors.As(err, new(*engine.OtherClusterError)) {
		t.Errorf("adding it: %v", err)
	}
	c.Close(1) // nothing writes any more
	if got := lines.String(); strings.Count(got, "\n") != 1 || !strings.Contains(got, "open the nodes of the other with empty directories") {
		t.Errorf("the log says %s", got)
	}
}

// TestMistakesOfTheFirstHour return an error at once, with advice, and add no member.
func TestMistakesOfTheFirstHour(t *testing.T) {
	t.Parallel()
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true, Memory: true, Adjust: func(cfg *engine.Config) {
		if cfg.NodeID == 3 {
			cfg.ClusterID = "typo"
		}
	}})
	fresh, other := c.Add(2), c.Add(3)
	add := func(n codec.Node) func() error {
		return func() error { return testbed.Err(c.Nodes[1].ChangeMembership(t.Context(), engine.AddVoter(n))) }
	}
	for _, mistake := range []struct {
		call func() error
		says string
	}{
		{func() error { return testbed.Err(c.Nodes[2].Propose(t.Context(), nil)) }, "does not belong to a cluster yet; initialize it or add it to one"},
		{func() error { return c.Nodes[2].Initialize(t.Context(), engine.Membership{}) }, "as NewMembership takes them"},
		{func() error {
			return testbed.Err(engine.Open(engine.Config{NodeID: 9, ClusterID: "test", Log: engine.MemoryLog(), Listen: fresh.Address}, testbed.NewRegister()))
		}, fresh.Address},
		{func() error {
			return c.Nodes[2].Initialize(t.Context(), engine.NewMembership(codec.Node{ID: 2, Address: "127.0.0.1:0"}))
		}, "with the port that the node listens on, not 0"},
		{add(codec.Node{ID: 7, Address: fresh.Address}), "an address of node 7 at which node 2 answers"},
		{add(other), `belongs to cluster "typo", want "test"; check its Config.ClusterID`},
	} {
		if err := mistake.call(); err == nil || !strings.Contains(err.Error(), mistake.says) || engine.FateOf(err) != engine.FateNotDone || engine.ClassOf(err) == engine.ClassUnknown {
			t.Errorf("%v, want %q in it", err, mistake.says)
		}
	}
	if err := c.Nodes[1].Initialize(t.Context(), engine.NewMembership(c.Node(1))); err != engine.ErrInitialized {
		t.Errorf("initialized as before: %v", err)
	}
	err := c.Nodes[1].Initialize(t.Context(), engine.NewMembership(c.Node(1), fresh))
	if !errors.Is(err, engine.ErrInitialized) || !strings.Contains(err.Error(), "with a different membership, [majority of [1]]") {
		t.Errorf("initialized otherwise: %v", err)
	}
	if m := c.Nodes[1].Membership(); len(m.Nodes) != 1 {
		t.Errorf("the members are %v", m.Nodes)
	}
}

// TestInitializeAsksThePeers: a late node that is initialized with another membership than its
// peers returns an error, and follows them. With the same membership it joins them.
func TestInitializeAsksThePeers(t *testing.T) {
	eachNetwork(t, func(t *testing.T, o testbed.Options) {
		o.Memory = true
		o.Adjust = func(cfg *engine.Config) { cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = time.Minute, 2*time.Minute } // for the answers
		c := testbed.New(t, o)
		members := []engine.Node{c.Add(1), c.Add(2), c.Add(3), c.Add(4)}
		if err := c.Nodes[1].Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
			t.Fatal(err)
		}
		var foreign *engine.OtherClusterError
		err := c.Nodes[2].Initialize(t.Context(), engine.NewMembership(members[:2]...))
		if !errors.As(err, &foreign) || foreign.Node != 1 || engine.ClassOf(err) != engine.ClassBroken {
			t.Errorf("with another membership: %v", err)
		}
		if err := c.Nodes[4].Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
			t.Errorf("with the same membership: %v", err)
		}
		c.Elect(1)
		for _, id := range []engine.NodeID{2, 4} {
			if _, err := c.Nodes[id].WaitLeader(t.Context()); err != nil {
				t.Error(err)
			}
		}
	})
}

// TestInitializeWithoutThePeers waits for them no longer than an election takes.
func TestInitializeWithoutThePeers(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.New(t, testbed.Options{Memory: true})
		one, two := c.Add(1), c.Add(2)
		c.Close(2)
		began := time.Now()
		if err := c.Nodes[1].Initialize(t.Context(), engine.NewMembership(one, two)); err != nil {
			t.Error(err)
		}
		if waited := time.Since(began); waited > c.Configs[1].ElectionTimeoutMin {
			t.Errorf("it took %v", waited)
		}
	})
}

// TestFirstNodeLosesItsDiskInAClusterThatHasGrown: it is started as the first time, with a
// membership of itself alone. The other member finds and refuses it, so it doesn't begin a second
// cluster.
func TestFirstNodeLosesItsDiskInAClusterThatHasGrown(t *testing.T) {
	testbed.Virtually(t, testFirstNodeLosesItsDiskInAClusterThatHasGrown)
}

func testFirstNodeLosesItsDiskInAClusterThatHasGrown(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true})
	alone := engine.NewMembership(c.Node(1))
	if _, err := c.Leader().ChangeMembership(t.Context(), engine.AddVoter(c.Add(2))); err != nil {
		t.Fatal(err)
	}
	c.Close(1)
	if err := os.RemoveAll(c.Configs[1].Dir); err != nil {
		t.Fatal(err)
	}
	c.Open(1)
	var other *engine.IncarnationError
	if _, err := c.Nodes[1].WaitLeader(t.Context()); !errors.As(err, &other) {
		t.Fatalf("WaitLeader: %v, want to be refused by the other member", err)
	}
	if err := c.Nodes[1].Initialize(t.Context(), alone); !errors.As(err, &other) || other.Node != 1 {
		t.Fatalf("%v, want an IncarnationError for node 1", err)
	}
}

// TestFirstLeaderDiesBeforeItsFirstAppend: the others have voted for it, but have no log.
func TestFirstLeaderDiesBeforeItsFirstAppend(t *testing.T) {
	for name, isSame := range map[string]bool{"same membership": true, "another membership": false} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			c := testbed.New(t, testbed.Options{Nodes: 3, Cables: true})
			first := engine.NewMembership(c.Add(1), c.Add(2), c.Add(3))
			c.Cables.Delay(1, 2)
			c.Cables.Delay(1, 3)
			if err := c.Nodes[1].Initialize(t.Context(), first); err != nil {
				t.Fatal(err)
			}
			testbed.Until(t, "the votes", func() bool { return c.Nodes[2].Metrics().Term > 0 && c.Nodes[3].Metrics().Term > 0 })
			c.Cables.Part([]codec.NodeID{1}, []codec.NodeID{2, 3})
			c.Close(1)

			if !isSame {
				other := engine.NewMembership(first.Nodes[:2]...)
				if err := c.Nodes[2].Initialize(t.Context(), other); err == nil {
					t.Error("a node begins another cluster than the one in which it has voted")
				}
				return
			}
			for id := codec.NodeID(2); id <= 3; id++ {
				if err := c.Nodes[id].Initialize(t.Context(), first); err != nil {
					t.Fatal(err)
				}
			}
			c.Propose("without the first node")
		})
	}
}
