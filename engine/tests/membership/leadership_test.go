package membership

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// TestTransferUnderLoadLosesNothing transfers the leadership to each node by name, and to the best
// one, while clients write.
func TestTransferUnderLoadLosesNothing(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.AwaitConnections()
		load := startLoad(c, 8)
		load.await(50)
		for n := range 6 {
			from := c.Leader()
			target := codec.NodeID(0)
			if n%2 == 0 {
				target = from.NodeID()%3 + 1
			}
			if err := from.TransferLeadership(t.Context(), target); err != nil {
				t.Fatalf("transfer %d from node %d to %d: %v", n, from.NodeID(), target, err)
			}
			next, known := from.Leader()
			if !known || next.ID == from.NodeID() || target != 0 && next.ID != target {
				t.Errorf("after a transfer from node %d to %d node %d leads", from.NodeID(), target, next.ID)
			}
			load.await(load.count() + 50)
		}
		load.stop()
		load.check()
		if len(load.unknown) > 0 {
			t.Errorf("of %d puts %d had an unknown fate; a leader that hands over knows", load.count(), len(load.unknown))
		}
	})
}

// TestProposalsWaitForTheNextLeader: proposals that wait during a transfer get the name of the next
// leader.
func TestProposalsWaitForTheNextLeader(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.AwaitConnections()
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		target := leader.NodeID()%3 + 1
		c.AwaitAcks(leader)
		// The target does not hear that it is to campaign.
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, []codec.NodeID{target})
		ctx, cancel := context.WithTimeout(t.Context(), 10*time.Second)
		defer cancel()
		done := make(chan error, 1)
		go func() { done <- leader.TransferLeadership(ctx, target) }()
		testbed.Until(t, "the leader to be blocked", func() bool {
			m := leader.Metrics()
			return m.Blocked && m.Transferee == target
		})
		if _, err := leader.ChangeMembership(ctx, engine.Demote(target)); !errors.Is(err, engine.ErrTransferInProgress) {
			t.Errorf("a change during a transfer: %v", err)
		}
		if err := leader.TransferLeadership(ctx, 0); !errors.Is(err, engine.ErrTransferInProgress) {
			t.Errorf("a second transfer: %v", err)
		}
		answers := make(chan error, 10)
		for range 10 {
			if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("z")}, func(_ engine.Result, err error) { answers <- err }); err != nil {
				t.Fatal(err)
			}
		}
		if m := leader.Metrics(); m.Entries != 1 || len(answers) > 0 {
			t.Errorf("%d entries were taken and %d answered while the leader was blocked", m.Entries-1, len(answers))
		}
		c.Cables.Heal()
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		for range 10 {
			var elsewhere *engine.NotLeaderError
			if err := <-answers; !errors.As(err, &elsewhere) || elsewhere.Leader.ID != target {
				t.Fatalf("a proposal that waited was answered with %v, want the next leader's name, %d", err, target)
			}
		}
		c.Propose("w")
		c.Agree(2)
	})
}

// TestTransferThatFails: a dead target that lacks entries delays nothing, and the leader keeps its
// leadership.
func TestTransferThatFails(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.Propose("x")
		leader := c.Leader()
		target := leader.NodeID()%3 + 1
		c.Close(target)
		if _, err := leader.Propose(t.Context(), []byte("y")); err != nil {
			t.Fatal(err)
		}
		done := make(chan error, 1)
		go func() { done <- leader.TransferLeadership(t.Context(), target) }()
		testbed.Until(t, "the transfer to begin", func() bool { return leader.Metrics().Transferee == target })
		if _, err := leader.Propose(t.Context(), []byte("z")); err != nil {
			t.Errorf("a proposal during a transfer that fails: %v", err)
		}
		if len(done) > 0 {
			t.Error("it waited for the end of the transfer")
		}
		err := <-done
		var failed *engine.TransferError
		if !errors.As(err, &failed) || failed.Target != target || failed.Leader != leader.NodeID() {
			t.Errorf("a transfer to a dead node: %v, want a TransferError that says node %d leads", err, leader.NodeID())
		}
		if leader != c.Leader() || leader.Metrics().Blocked {
			t.Error("the leader does not go on")
		}
	})
}

func TestTransferRefusals(t *testing.T) { synctest.Test(t, testTransferRefusals) }

func testTransferRefusals(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	c.Propose("x")
	leader := c.Leader()
	fourth := c.Add(4)
	c.Change(engine.AddLearner(fourth))
	for _, target := range []codec.NodeID{leader.NodeID(), 4, 9} {
		if err := leader.TransferLeadership(t.Context(), target); !errors.Is(err, engine.ErrTransferTarget) {
			t.Errorf("to node %d: %v", target, err)
		}
	}
	var elsewhere *engine.NotLeaderError
	if err := c.Nodes[4].TransferLeadership(t.Context(), 1); !errors.As(err, &elsewhere) {
		t.Errorf("on a learner: %v", err)
	}
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := leader.TransferLeadership(ended, 0); !errors.Is(err, context.Canceled) {
		t.Errorf("with a context that has ended: %v", err)
	}
	if err := c.Nodes[4].Trigger().Elect(); !errors.Is(err, engine.ErrMayNotCampaign) {
		t.Errorf("a learner told to campaign: %v", err)
	}
	vote := leader.Metrics().Vote
	if err := leader.Trigger().Elect(); err != nil || leader.Metrics().Vote != vote {
		t.Errorf("a leader of %v told to campaign: %v, and its vote is %v", vote, err, leader.Metrics().Vote)
	}
	if err := c.Nodes[4].Trigger().Heartbeat(); !errors.As(err, &elsewhere) {
		t.Errorf("a learner told to send heartbeats: %v", err)
	}
	if err := leader.Trigger().AllowReversion(9); !errors.Is(err, engine.ErrNotMember) {
		t.Errorf("a stranger that may lose its log: %v", err)
	}
	if err := leader.ForgetLeader(); !errors.Is(err, engine.ErrNoLeaderToForget) {
		t.Errorf("a leader told to forget itself: %v", err)
	}
}

// TestElectionsCanBeSwitchedOff: then a node stands for election only when told to.
func TestElectionsCanBeSwitchedOff(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			testbed.NoRecords(cfg) // the last one could make one follower's log longer
			cfg.NoTransferOnClose = true
		}
		c := testbed.Start(t, o)
		c.AwaitConnections()
		c.Propose("x")
		c.Agree(1)
		for _, n := range c.Nodes {
			if err := n.SetSwitches(engine.Switches{NoElections: true}); err != nil {
				t.Fatal(err)
			}
			if s := n.Metrics().Switches; s != (engine.Switches{NoElections: true}) {
				t.Errorf("switches %+v", s)
			}
		}
		leader := c.Leader()
		quieten(c, t, leader) // who hears it again would have a leader
		old := leader.NodeID()
		c.Close(old)
		rest := c.Others()
		for _, id := range rest {
			testbed.Until(t, "the leader's death to be noticed", func() bool {
				err := c.Nodes[id].ForgetLeader()
				return err == nil || errors.Is(err, engine.ErrNoLeaderToForget) // over TCP it notices that by itself
			})
			if _, err := c.Nodes[id].Propose(t.Context(), nil); err == nil || c.Nodes[id].Metrics().Elections > 0 {
				t.Errorf("node %d: %v, %d elections", id, err, c.Nodes[id].Metrics().Elections)
			}
		}
		if err := c.Nodes[rest[0]].Trigger().Elect(); err != nil {
			t.Fatal(err)
		}
		if next := c.Leader(); next.NodeID() != rest[0] {
			t.Errorf("node %d leads, want node %d, which was told to campaign", next.NodeID(), rest[0])
		}
		c.Propose("y")
		c.Agree(2)
	})
}

// TestLeaderWhoseProcessEnds: the others don't wait for the election timeout, except with reads by
// lease.
func TestLeaderWhoseProcessEnds(t *testing.T) {
	t.Parallel()
	for _, leases := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprintf("leases %v", leases), func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, TCP: true, Adjust: func(cfg *engine.Config) {
				cfg.NoTransferOnClose = cfg.NodeID == 1 // which leads at first: to its peers it then ends as in a crash
				cfg.LeaseReads, cfg.ElectionTimeoutMin, cfg.ElectionTimeoutMax = leases, time.Minute, time.Hour
			}})
			c.AwaitConnections()
			old, heard := c.Leader().NodeID(), map[codec.NodeID]*engine.EventStream{}
			for _, id := range c.Others(old) {
				heard[id] = testbed.Events(t, c.Nodes[id], engine.EventElectionStarted)
			}
			c.Close(old)
			if !leases {
				next := c.LeaderAmong(c.Others(old)).NodeID()
				if e := testbed.AwaitEvent(t, heard[next], testbed.AnyEvent[engine.ElectionStarted]); !e.LeaderEnded {
					t.Errorf("node %d was elected after %+v, which doesn't say why", next, e)
				}
				return
			}
			for _, id := range c.Others(old) {
				testbed.Until(t, "the connection to be refused", func() bool { return c.Nodes[id].Metrics().Transport.By[netio.DialFailed] >= 12 })
				if leader, ok := c.Nodes[id].Leader(); !ok || leader.ID != old {
					t.Errorf("node %d follows %v, want node %d, whose lease may be in use", id, leader, old)
				}
			}
		})
	}
}

// TestForgottenLeaderIsFollowedAgain: a follower that forgets a live leader follows it again. One
// whose leader is cut off can lead at once, with the vote of another that forgets it, too.
// Elections by timeout are off.
func TestForgottenLeaderIsFollowedAgain(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.NoElections
		c := testbed.Start(t, o)
		c.AwaitConnections()
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		rest := c.Others(leader.NodeID())
		if err := c.Nodes[rest[0]].ForgetLeader(); err != nil {
			t.Fatal(err)
		}
		known, err := c.Nodes[rest[0]].WaitLeader(t.Context())
		if err != nil || known.ID != leader.NodeID() {
			t.Errorf("after it forgot a living leader it knows %v, %v", known, err)
		}
		quieten(c, t, leader)
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, rest)
		for _, id := range rest {
			if err := c.Nodes[id].ForgetLeader(); err != nil {
				t.Fatal(err)
			}
			if err := c.Nodes[id].ForgetLeader(); !errors.Is(err, engine.ErrNoLeaderToForget) {
				t.Errorf("forgetting twice: %v", err)
			}
		}
		if err := c.Nodes[rest[1]].Trigger().Elect(); err != nil {
			t.Fatal(err)
		}
		if next := c.LeaderAmong(rest); next.NodeID() != rest[1] {
			t.Errorf("node %d leads, want node %d", next.NodeID(), rest[1])
		}
	})
}

// quieten switches a leader's heartbeats off, and waits until none is in flight.
func quieten(c *testbed.Cluster, t *testing.T, leader *engine.Raft) {
	t.Helper()
	c.AwaitAcks(leader)
	if err := leader.SetSwitches(engine.Switches{NoElections: true, NoHeartbeats: true}); err != nil {
		t.Fatal(err)
	}
	began := time.Now()
	if err := leader.Trigger().Heartbeat(); err != nil {
		t.Fatal(err)
	}
	testbed.Until(t, "the last heartbeat to be answered", func() bool {
		since := time.Since(began)
		return !slices.ContainsFunc(leader.Metrics().Peers, func(p engine.PeerMetrics) bool { return p.Silent > since })
	})
}

// TestHeartbeatsCanBeSwitchedOff: without heartbeats and writes a leader is deposed, unless it is
// told to send some.
func TestHeartbeatsCanBeSwitchedOff(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		testbed.Until(t, "the last put's commit to be known", func() bool {
			for _, n := range c.Nodes {
				if n.Metrics().Commit != leader.Metrics().Last.Index {
					return false
				}
			}
			return true
		})
		if err := leader.SetSwitches(engine.Switches{NoHeartbeats: true}); err != nil {
			t.Fatal(err)
		}
		before, _ := c.Cables.Count(leader.NodeID(), codec.MessageHeartbeat)
		if err := leader.Trigger().Heartbeat(); err != nil {
			t.Fatal(err)
		}
		awaitSentSince(c, before, leader.NodeID(), codec.MessageHeartbeat, 2)
		testbed.Until(t, "another leader, or another term", func() bool {
			m := leader.Metrics()
			return m.Role != consensus.Leader || m.Vote.Leader.Term > 1
		})
		c.Propose("y")
		c.Agree(2)
	})
}

// awaitSentSince waits until a node has sent this many messages of a kind since an earlier count.
func awaitSentSince(c *testbed.Cluster, before int, id codec.NodeID, kind codec.MessageKind, n int) {
	c.T.Helper()
	timeout := time.After(20 * time.Second)
	for {
		have, changed := c.Cables.Count(id, kind)
		if have >= before+n {
			return
		}
		select {
		case <-changed:
		case <-timeout:
			c.T.Fatalf("node %d sent %d of %d messages of kind %v in 20 s", id, have-before, n, kind)
		}
	}
}

// TestLeaderWhoseDiskStallsStepsDown: one of the others, whose disks work, should lead.
func TestLeaderWhoseDiskStallsStepsDown(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		logs := map[codec.NodeID]*testbed.StallingLog{}
		o.Adjust = func(cfg *engine.Config) {
			log := engine.MemoryLog()
			if !o.Memory {
				log = testbed.OpenFileLog(t, *cfg)
			}
			logs[cfg.NodeID] = &testbed.StallingLog{Log: log}
			cfg.Log, cfg.Dir = logs[cfg.NodeID], ""
			cfg.DiskStallTimeout = 3 * time.Second // in which the others commit, also where they are starved
			testbed.LongTimeouts(cfg)
		}
		c := testbed.Start(t, o)
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		logs[leader.NodeID()].Stall(true)
		if _, err := leader.Propose(t.Context(), []byte("y")); err != nil {
			t.Fatalf("the others commit without the leader's disk, but: %v", err)
		}
		next := c.LeaderAmong(c.Others(leader.NodeID()))
		if _, err := next.Propose(t.Context(), []byte("z")); err != nil {
			t.Fatal(err)
		}
		logs[leader.NodeID()].Stall(false)
		c.Propose("w")
		c.Agree(4)
	})
}

// TestLeadershipMovesToThePreferredNode: the leader transfers its leadership to a node with a
// higher priority.
func TestLeadershipMovesToThePreferredNode(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		c := testbed.Start(t, o)
		c.Propose("x")
		preferred := c.Node(c.Others(c.Leader().NodeID())[0])
		preferred.Priority = 7
		c.Change(engine.SetNode(preferred))
		testbed.Until(t, "the preferred node to lead", func() bool { return c.Nodes[preferred.ID].Metrics().Role == consensus.Leader })
		c.Propose("y")
		c.Agree(2)
	})
}

// hangingMachine is a register that applies nothing from when hang is set until that channel is
// closed.
type hangingMachine struct {
	*testbed.Register
	hang *atomic.Pointer[chan struct{}]
}

func (m hangingMachine) Apply(entries []engine.Entry, results []engine.Result) error {
	if hang := m.hang.Load(); hang != nil {
		<-*hang
	}
	return m.Register.Apply(entries, results)
}

// TestLeaderWhoseStateMachineHangs: another node takes over and answers once the leader's state
// machine has done nothing for DiskStallTimeout.
func TestLeaderWhoseStateMachineHangs(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		hangs := map[codec.NodeID]*atomic.Pointer[chan struct{}]{1: {}, 2: {}, 3: {}}
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: testbed.ShortTimeouts, Machine: func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
			r := testbed.NewRegister()
			return hangingMachine{r, hangs[id]}, r
		}})
		leader := c.Leader()
		s := testbed.Events(t, leader, engine.EventRoleChanged)
		hang := make(chan struct{})
		defer close(hang)
		hangs[leader.NodeID()].Store(&hang)
		if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(engine.Result, error) {}); err != nil {
			t.Fatal(err)
		}
		e := testbed.AwaitEvent(t, s, func(e engine.RoleChanged) bool { return e.Before == consensus.Leader })
		if _, ok := errors.AsType[*contract.ApplyStallError](e.Cause); !ok {
			t.Errorf("it stepped down because of %v, want an ApplyStallError", e.Cause)
		}
		successor := c.LeaderAmong(c.Others(leader.NodeID()))
		if _, err := successor.Propose(t.Context(), []byte("y")); err != nil {
			t.Errorf("node %d, which leads now: %v", successor.NodeID(), err)
		}
	})
}

// TestLeaderOfBeforeTheRestart: a restarted node returns the leader that its log names only after
// hearing it.
func TestLeaderOfBeforeTheRestart(t *testing.T) { testbed.Virtually(t, testLeaderOfBeforeTheRestart) }

func testLeaderOfBeforeTheRestart(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, Adjust: testbed.LongTimeouts})
	c := testbed.Start(t, o)
	c.Propose("x")
	leader := c.Leader().NodeID()
	others := c.Others(leader)
	for _, id := range others {
		c.Close(id)
	}
	c.Close(leader)
	c.Open(others[0])
	ctx, cancel := context.WithTimeout(t.Context(), 200*time.Millisecond)
	defer cancel()
	if n, err := c.Nodes[others[0]].WaitLeader(ctx); !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("alone it follows node %d, %v", n.ID, err)
	}
}
