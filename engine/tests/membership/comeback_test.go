package membership

import (
	"errors"
	"fmt"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// eachNetwork runs a test on both networks, with logs that outlive their nodes.
func eachNetwork(t *testing.T, test func(t *testing.T, o testbed.Options)) {
	testbed.RunVirtually(t, "tcp=false", func(t *testing.T) { test(t, testbed.Options{Nodes: 3}) })
	testbed.RunVirtually(t, "tcp=true", func(t *testing.T) { test(t, testbed.Options{Nodes: 3, TCP: true}) })
}

// TestLeaderReturnsAfterARestart: all nodes are closed and opened again. The leader is elected
// again long before a timeout, unless that is switched off.
func TestLeaderReturnsAfterARestart(t *testing.T) {
	t.Parallel()
	eachNetwork(t, func(t *testing.T, o testbed.Options) {
		var short [2]time.Duration // with which somebody campaigns soon; on a slow machine that is before all nodes are open
		o.Adjust = func(cfg *engine.Config) {
			cfg.NoTransferOnClose = true
			short = [2]time.Duration{cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax}
			cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = time.Minute, 2*time.Minute
		}
		c := testbed.Start(t, o)
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		id, vote := leader.NodeID(), leader.Metrics().Vote
		reopen := func() {
			for _, id := range c.Others() {
				c.Close(id)
			}
			for id := range c.Configs {
				c.Open(id)
			}
		}
		for round := range 3 {
			reopen()
			c.Propose(fmt.Sprint(round))
			m := c.Nodes[id].Metrics()
			if m.Role != consensus.Leader || m.Term <= vote.Leader.Term || m.Elections != 1 {
				t.Fatalf("after a restart node %d is a %v with vote %v after %d elections, want it to lead after %v",
					id, m.Role, m.Vote, m.Elections, vote)
			}
			vote = m.Vote
		}
		c.Agree(4)
		for id, cfg := range c.Configs {
			cfg.NoLeaderRestore = true
			cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = short[0], short[1]
			c.Configs[id] = cfg
		}
		reopen()
		c.Propose("y")
		if m := c.Leader().Metrics(); m.Vote.Leader.Term <= vote.Leader.Term || m.Elections == 0 {
			t.Errorf("without restoring the leader its vote is %v after %d elections", m.Vote, m.Elections)
		}
		c.Agree(5)
	})
}

// TestRestoredLeaderWaitsForAQuorum: a former leader is elected again once a quorum is back, even
// if no node campaigns on a timeout.
func TestRestoredLeaderWaitsForAQuorum(t *testing.T) {
	testbed.Virtually(t, testRestoredLeaderWaitsForAQuorum)
}

func testRestoredLeaderWaitsForAQuorum(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Adjust: func(cfg *engine.Config) { cfg.NoTransferOnClose = true; testbed.NoElections(cfg) }})
	c.Propose("x")
	c.Agree(1)
	id := c.Leader().NodeID()
	for _, id := range c.Others() {
		c.Close(id)
	}
	cfg := c.Configs[id]
	cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = time.Hour, 2*time.Hour // it does not campaign
	c.Configs[id] = cfg
	c.Open(id)
	if err := c.Nodes[id].Trigger().Heartbeat(); !errors.As(err, new(*engine.NotLeaderError)) {
		t.Errorf("alone it leads: %v", err)
	}
	for other := range c.Configs {
		if other != id {
			c.Open(other)
		}
	}
	m, err := c.Nodes[id].Wait(t.Context(), engine.All(engine.RoleIs(engine.RoleLeader), engine.Established(), engine.QuorumWithin(time.Hour)))
	if err != nil || m.Elections != 1 {
		t.Errorf("%v, %+v after %d elections", err, m.Office, m.Elections)
	}
}

// TestNodeThatMovesIsFoundAtItsNewAddress: it returns on another port with the same directory, and
// SetNode names the port.
func TestNodeThatMovesIsFoundAtItsNewAddress(t *testing.T) {
	t.Parallel()
	for _, memory := range []bool{false, true} {
		t.Run(fmt.Sprint("memory=", memory), func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Memory: memory, Adjust: testbed.LongTimeouts})
			c.Propose("x")
			c.Agree(1)
			id := c.Others(c.Leader().NodeID())[0]
			old := c.Nodes[id].Addr()
			if memory {
				// A log in memory would not outlive the node: only the address changes, to that of
				// another node.
				fourth := c.Add(4)
				c.Change(engine.AddLearner(codec.Node{ID: 4, Address: "127.0.0.1:1"}))
				c.Propose("y")
				c.Change(engine.SetNode(fourth))
				c.Machines[4].Await(t, 2)
				return
			}
			c.Close(id)
			cfg := c.Configs[id]
			cfg.Listen = "127.0.0.1:0"
			c.Configs[id] = cfg
			taken, err := netio.NewTCP(netio.Config{Node: 9, ClusterID: "other", Incarnation: codec.Incarnation{1}, Listen: old})
			if err == nil { // the old address belongs to somebody else now
				err = taken.Start(codec.Link{
					Verify: func(codec.NodeID, codec.Incarnation) error { return errors.New("another cluster") }, Deliver: func([]codec.Packet) {},
					Down: func(codec.NodeID, codec.Lane) {},
				})
			}
			if err != nil {
				t.Fatal(err)
			}
			defer taken.Close()
			c.Open(id)
			c.Propose("y")
			moved := c.Node(id)
			if moved.Address == old {
				t.Fatal("the node did not move")
			}
			c.Change(engine.SetNode(moved))
			c.Agree(2)
			told := engine.When("the new address is known", func(m engine.Metrics) bool {
				known, _ := m.Membership.Node(id)
				return known.Address == moved.Address
			})
			for _, n := range c.Nodes {
				if _, err := n.Wait(t.Context(), told); err != nil {
					t.Fatalf("node %d: %v", n.NodeID(), err)
				}
			}
			// It can lead there, so that the others know it is at the new address both ways. A vote
			// is lost unless its voter has connected there, and the election would then time out.
			c.AwaitConnections()
			if err := c.Leader().TransferLeadership(t.Context(), id); err != nil {
				t.Fatal(err)
			}
			c.Propose("z")
			c.Agree(3)
		})
	}
}

// TestNodeWithAnEmptyDiskIsRefused: peers know its ID with another disk and reject it. Under a new
// ID they accept it.
func TestNodeWithAnEmptyDiskIsRefused(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.Propose("0")
		c.Agree(1)
		id := c.Others(c.Leader().NodeID())[0]
		c.Close(id)
		if !o.Memory { // a log in memory is empty anyway
			if err := os.RemoveAll(c.Configs[id].Dir); err != nil {
				t.Fatal(err)
			}
		}
		fourth := c.Add(4) // it has never met the first disk, but is told of it
		c.Change(engine.AddLearner(fourth))
		leader := c.Leader()
		if err := leader.WaitCaughtUp(t.Context(), 4); err != nil {
			t.Fatal(err)
		}
		before := leader.Metrics()
		c.Open(id)
		for n := range 20 {
			c.Propose(fmt.Sprint(n + 1))
		}
		wiped := c.Nodes[id]
		c.AwaitMembership(4, "to name the first disk of each", func(m engine.EffectiveMembership) bool {
			n, _ := m.Node(id)
			return !n.Incarnation.IsZero()
		})
		if o.TCP { // which tells it
			if _, err := wiped.WaitLeader(t.Context()); !errors.As(err, new(*engine.IncarnationError)) {
				t.Errorf("the wiped node is told %v, want an incarnation error", err)
			}
		}
		if m := wiped.Metrics(); m.Applied != 0 || !m.Last.IsZero() || wiped.Membership().LogID.Index != 0 {
			t.Fatalf("the wiped node was let in: %+v", m)
		}
		if m := leader.Metrics(); m.Untrusted != before.Untrusted || m.Malformed != before.Malformed {
			t.Errorf("the leader got messages of it: %d before it was trusted, %d malformed", m.Untrusted-before.Untrusted, m.Malformed-before.Malformed)
		}
		c.Close(id)
		c.Change(engine.AddVoter(fourth), engine.Remove(id))
		settled(c, c.Others(), c.Others()...)
		c.Propose("last")
		c.Agree(22)
	})
}

// TestNewDiskUnderAnOldIDIsNamedAtOnce: every call that waits for such a node returns the error at
// once.
func TestNewDiskUnderAnOldIDIsNamedAtOnce(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		id := c.Others(leader.NodeID())[0]
		back := c.Node(id)
		members := leader.Membership()
		before, _ := members.Node(id)
		c.Change(engine.Remove(id))
		c.Close(id)
		if !o.Memory { // a log in memory is empty anyway
			if err := os.RemoveAll(c.Configs[id].Dir); err != nil {
				t.Fatal(err)
			}
		}
		c.Open(id)
		calls := []struct {
			name string
			call func() error
		}{
			{"AddVoter", func() error { return testbed.Err(leader.ChangeMembership(t.Context(), engine.AddVoter(back))) }},
			{"WaitCaughtUp", func() error { return leader.WaitCaughtUp(t.Context(), id) }},
			{"Promote", func() error { return testbed.Err(leader.ChangeMembership(t.Context(), engine.Promote(id))) }},
			{"ReplaceVoters", func() error {
				return testbed.Err(leader.ChangeMembership(t.Context(), engine.ReplaceVoters(c.Others()...)))
			}},
		}
		for _, tt := range calls {
			var other *engine.IncarnationError
			if err := tt.call(); !errors.As(err, &other) || other.Node != id || other.Got.IsZero() || other.Got == before.Incarnation {
				t.Errorf("%s: %v, want an incarnation error of node %d", tt.name, err, id)
			}
			if tt.name == "AddVoter" { // which leaves no learner behind; the others wait for one
				if m := leader.Membership(); has(m, id) || !m.Committed {
					t.Errorf("after that the members are %v, committed: %v", m.Nodes, m.Committed)
				}
				c.Change(engine.AddLearner(back))
			}
		}
		c.Change(engine.Remove(id))
		c.Close(id)
		c.Propose("y")
		c.Agree(2)
	})
}

// TestAddingAMemberWhoseDiskWasExchanged returns an error.
func TestAddingAMemberWhoseDiskWasExchanged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
		leader := c.Leader()
		learner, voter := c.Add(4), c.Others(leader.NodeID(), 4)[0]
		c.Change(engine.AddLearner(learner))
		members := map[string]engine.Change{"AddLearner": engine.AddLearner(learner), "AddVoter": engine.AddVoter(c.Node(voter))}
		for name, add := range members {
			if _, err := leader.ChangeMembership(t.Context(), add); err != nil {
				t.Errorf("%s, while it runs: %v", name, err)
			}
		}
		refused := testbed.Events(t, leader, engine.EventPeerRefused)
		for _, id := range []engine.NodeID{4, voter} {
			c.Close(id)
			c.Open(id) // its log was in memory
			testbed.AwaitEvent(t, refused, func(e engine.PeerRefused) bool { return e.Peer == id })
		}
		for name, add := range members {
			if _, err := leader.ChangeMembership(t.Context(), add); !errors.As(err, new(*engine.IncarnationError)) {
				t.Errorf("%s: %v, want an IncarnationError", name, err)
			}
		}
	})
}

// TestNodeThatLagsAcceptsALeaderItDoesNotKnow: all other nodes were replaced while it was away.
// lagging_test.go has the same without TCP, and with many more unknown nodes.
func TestNodeThatLagsAcceptsALeaderItDoesNotKnow(t *testing.T) {
	testbed.Virtually(t, testNodeThatLagsAcceptsALeaderItDoesNotKnow)
}

func testNodeThatLagsAcceptsALeaderItDoesNotKnow(t *testing.T) {
	// What the leader sends must not be lost and sent again after two timeouts.
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Cables: true, Adjust: testbed.LongTimeouts})
	c.Propose("0")
	c.Agree(1)
	away := c.Others(c.Leader().NodeID())[0]
	rest := c.Others(away)
	fourth, fifth := c.Add(4), c.Add(5)
	c.Cables.Part([]codec.NodeID{away}, []codec.NodeID{1, 2, 3, 4, 5})
	c.Change(engine.AddVoter(fourth), engine.AddVoter(fifth))
	c.Propose("1")
	c.Change(engine.Remove(rest[0]), engine.Remove(rest[1]))
	settled(c, []codec.NodeID{4, 5}, away, 4, 5)
	for _, id := range rest {
		c.Close(id)
	}
	c.Propose("2")
	if m := c.Nodes[away].Membership(); m.IsVoter(4) {
		t.Fatal("the node that is away knows of the change: the test does not test what it is for")
	}
	c.Cables.Heal()
	settled(c, []codec.NodeID{away, 4, 5}, away, 4, 5)
	c.Agree(3)
	c.Close(c.Leader().NodeID()) // now its vote is needed
	c.Propose("3")
	c.Agree(4)
}

// TestPeerWithAnOlderCopyIsFilledUp: a directory is restored from a copy, so the peer lacks entries
// that it acknowledged. It reports this, the leader emits an event and replicates the missing
// entries. With AllowLogReversion, the report isn't needed.
func TestPeerWithAnOlderCopyIsFilledUp(t *testing.T) {
	t.Parallel()
	for _, always := range []bool{false, true} {
		t.Run(fmt.Sprint("always=", always), func(t *testing.T) {
			t.Parallel()
			eachNetwork(t, func(t *testing.T, o testbed.Options) {
				o.Adjust = func(cfg *engine.Config) {
					testbed.LongTimeouts(cfg)
					cfg.AllowLogReversion = always
				}
				c := testbed.Start(t, o)
				c.Propose("0")
				c.Agree(1)
				leader := c.Leader()
				id := c.Others(leader.NodeID())[0]
				c.Close(id)
				backup := filepath.Join(c.Dir, "copy")
				copyDir(t, c.Configs[id].Dir, backup)
				c.Open(id)
				for n := range 10 {
					c.Propose(fmt.Sprint(n + 1))
				}
				c.Agree(11)
				testbed.Until(t, "the peer's acknowledgement", func() bool { return peerOf(leader, id).Match == leader.Metrics().Last.Index })
				told := oldCopies(t, c.Nodes[c.Others(id)[0]], c.Nodes[c.Others(id)[1]])
				c.Close(id)
				if err := os.RemoveAll(c.Configs[id].Dir); err != nil {
					t.Fatal(err)
				}
				copyDir(t, backup, c.Configs[id].Dir)
				c.Open(id)
				awaitOldCopy(t, told, id)
				c.Propose("11")
				c.Agree(12)
				testbed.Until(t, "the peer to count again", func() bool { return !peerOf(leader, id).Lost })
				if c.Leader() != leader {
					t.Error("the leader changed: the test does not test what it is for")
				}
			})
		})
	}
}

// oldCopies passes on what nodes notice about data directories that were replaced by an older copy.
func oldCopies(t *testing.T, nodes ...*engine.Raft) <-chan engine.DiskWentBack {
	t.Helper()
	told := make(chan engine.DiskWentBack, len(nodes))
	for _, n := range nodes {
		s := testbed.Events(t, n, engine.EventDiskWentBack)
		go func() {
			if e, err := s.Next(t.Context()); err == nil {
				told <- e.(engine.DiskWentBack)
			}
		}()
	}
	return told
}

// awaitOldCopy waits until any of a node's peers notices its old copy. Not all do: who hears the
// node first tells it, and it may have caught up before another one hears it.
func awaitOldCopy(t *testing.T, told <-chan engine.DiskWentBack, id engine.NodeID) {
	t.Helper()
	select {
	case back := <-told:
		if back.Node != id {
			t.Errorf("told of %+v, want node %d", back, id)
		}
	case <-time.After(20 * time.Second):
		t.Fatal("no peer has noticed the old copy")
	}
}

// peerOf returns a leader's view of a peer, or the zero value.
func peerOf(n *engine.Raft, id codec.NodeID) engine.PeerMetrics {
	for _, p := range n.Metrics().Peers {
		if p.Node == id {
			return p
		}
	}
	return engine.PeerMetrics{}
}

func copyDir(t *testing.T, from, to string) {
	t.Helper()
	err := filepath.WalkDir(from, func(path string, d fs.DirEntry, err error) error {
		if err != nil {
			return err
		}
		name, err := filepath.Rel(from, path)
		if err != nil || d.IsDir() {
			return errors.Join(err, os.MkdirAll(filepath.Join(to, name), 0o755))
		}
		data, err := os.ReadFile(path)
		return errors.Join(err, os.WriteFile(filepath.Join(to, name), data, 0o644))
	})
	if err != nil {
		t.Fatal(err)
	}
}

// TestMemberWithANewDiskIsToldSo as soon as a peer has rejected it, instead of being told to
// initialize, also if the program calls Initialize at each start.
func TestMemberWithANewDiskIsToldSo(t *testing.T) {
	for _, initializes := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprint("initializes=", initializes), func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, TCP: true, Adjust: testbed.LongTimeouts})
			leader, follower := c.Follower()
			id, known := follower.NodeID(), follower.Membership()
			first, _ := known.Node(id)
			members := known.Nodes
			c.Close(id)
			for i := range members {
				members[i].Incarnation = codec.Incarnation{}
			}
			c.Open(id)
			lost := c.Nodes[id]
			disowned := func(call string, err error) {
				t.Helper()
				var disk *engine.IncarnationError
				if !errors.As(err, &disk) || disk.Node != id || disk.Got.IsZero() || disk.Got == first.Incarnation || engine.ClassOf(err) != engine.ClassBroken {
					t.Errorf("%s: %v", call, err)
				}
			}
			if initializes {
				if err := lost.Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
					disowned("Initialize at once", err)
				}
			}
			_, err := lost.WaitLeader(t.Context())
			disowned("WaitLeader", err)
			disowned("Ready", lost.Ready(t.Context()))
			_, err = lost.Propose(t.Context(), nil)
			disowned("Propose", err)
			if !initializes {
				disowned("Initialize", lost.Initialize(t.Context(), engine.NewMembership(members...)))
			}
			if _, err := leader.Propose(t.Context(), nil); err != nil {
				t.Errorf("the leader: %v", err)
			}
		})
	}
}
