package writes

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// gatedCluster returns a cluster whose state machines wait for a common gate.
func gatedCluster(t *testing.T) (c *testbed.Cluster, open func(), entered map[codec.NodeID]chan struct{}) {
	gate, entered := make(chan struct{}), map[codec.NodeID]chan struct{}{}
	open = sync.OnceFunc(func() { close(gate) })
	c = testbed.Start(t, testbed.Options{
		Nodes: 3, Memory: true, Cables: true,
		Adjust: func(cfg *engine.Config) { cfg.NoTransferOnClose = true; cfg.CloseTimeout = time.Minute },
		Machine: func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
			sm := newGatedRegister()
			sm.gate, entered[id] = gate, sm.entered
			return sm, &sm.Register
		},
	})
	t.Cleanup(open) // before the nodes are closed, which wait for it
	return c, open, entered
}

// TestStrangersProposeNothing: the leader accepts no forwarded proposal from a node that was
// removed or never was a member.
func TestStrangersProposeNothing(t *testing.T) {
	t.Parallel()
	net, log := netio.NewNetwork(), engine.MemoryLog()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(c *engine.Config) { c.Log, c.Transport = log, net.Transport(1, "test", log.Incarnation()) })
	p := newRawPeer(t, net, 2)
	var refused *engine.NotLeaderError
	p.join(r)
	if _, err := p.ask(normal("a")); err != nil {
		t.Errorf("as a learner: %v", err)
	}
	if _, err := r.ChangeMembership(t.Context(), engine.Remove(2)); err != nil {
		t.Fatal(err)
	}
	before := r.Metrics().Entries
	if _, err := p.ask(normal("b")); !errors.As(err, &refused) {
		t.Errorf("after it was removed: %v", err)
	}
	if n := r.Metrics().Entries; n != before {
		t.Errorf("%d proposals are in the log, want %d", n, before)
	}
}

// TestCloseWaitsForForwardedProposals, which another node is about to answer.
func TestCloseWaitsForForwardedProposals(t *testing.T) {
	testbed.Watched(t, testCloseWaitsForForwardedProposals)
}

func testCloseWaitsForForwardedProposals(t *testing.T) {
	c, open, entered := gatedCluster(t)
	leader, follower := c.Follower()
	fate := fateOf(t.Context(), follower, "a")
	<-entered[leader.NodeID()]
	closed := make(chan error, 1)
	go func() { closed <- follower.Close() }()
	synctest.Wait() // the follower is closing
	open()
	if err := <-fate; err != nil {
		t.Errorf("what was proposed before Close: %v", err)
	}
	if err := <-closed; err != nil {
		t.Error(err)
	}
}

// TestDoGoesOnWhenItsLeaderCloses: a closing leader refuses the command, and the next one answers
// it.
func TestDoGoesOnWhenItsLeaderCloses(t *testing.T) {
	testbed.Watched(t, testDoGoesOnWhenItsLeaderCloses)
}

func testDoGoesOnWhenItsLeaderCloses(t *testing.T) {
	c, open, entered := gatedCluster(t)
	leader, follower := c.Follower()
	s, err := follower.OpenSession(t.Context(), engine.Forwarding())
	if err != nil {
		t.Fatal(err)
	}
	last := fateOf(t.Context(), c.Nodes[c.Others(leader.NodeID(), follower.NodeID())[0]], "a") // Close waits for it
	<-entered[leader.NodeID()]
	closed := make(chan error, 1)
	go func() { closed <- leader.Close() }()
	synctest.Wait() // the leader is closing
	answers, _ := c.Cables.Count(leader.NodeID(), codec.MessageForwardReply)
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	fate := make(chan error, 1)
	go func() {
		_, err := s.Do(ctx, []byte("b"))
		fate <- err
	}()
	testbed.Until(t, "the leader to refuse", func() bool {
		n, _ := c.Cables.Count(leader.NodeID(), codec.MessageForwardReply)
		return n > answers || len(fate) > 0
	})
	open()
	for _, answer := range []<-chan error{last, closed, fate} {
		if err := <-answer; err != nil {
			t.Error(err)
		}
	}
	delete(c.Nodes, leader.NodeID())
	delete(c.Machines, leader.NodeID())
	c.Once(2)
}

// TestDeposedLeaderRefusesWhatWaitsForItsDisk: proposals that wait for room are refused once the
// leadership is lost, even if the disk does not recover and no election wakes the loop.
func TestDeposedLeaderRefusesWhatWaitsForItsDisk(t *testing.T) {
	testbed.Watched(t, testDeposedLeaderRefusesWhatWaitsForItsDisk)
}

func testDeposedLeaderRefusesWhatWaitsForItsDisk(t *testing.T) {
	o, logs := testbed.StallingLogs(testbed.Options{Nodes: 3, Cables: true, Adjust: func(cfg *engine.Config) {
		cfg.DiskStallTimeout, cfg.UnappliedBytesMax, cfg.Switches.NoElections = -1, 1<<20, true
	}})
	c := testbed.Start(t, o)
	leader := c.Leader()
	logs[leader.NodeID()].Stall(true)
	defer logs[leader.NodeID()].Stall(false)
	const logged, proposals = 16, 40 // with what frames add, 16 are more than the bound
	answers := make(chan error, proposals)
	propose := func(n int) {
		for range n {
			if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 64<<10)}, func(_ engine.Result, err error) { answers <- err }); err != nil {
				t.Fatal(err)
			}
		}
	}
	before := leader.Metrics().Entries
	propose(logged)
	testbed.Until(t, "more than the bound to be in the log", func() bool { return leader.Metrics().Entries >= before+logged })
	propose(proposals - logged)
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
	refused := 0
	timeout := time.After(20 * time.Second)
	for n := range proposals {
		select {
		case err := <-answers:
			if errors.As(err, new(*engine.NotLeaderError)) {
				refused++
			} else if err != nil && !errors.As(err, new(*engine.UnknownError)) {
				t.Errorf("answered %v", err)
			}
		case <-timeout:
			t.Fatalf("%d of %d proposals were answered in 20 s", n, proposals)
		}
	}
	if refused == 0 {
		t.Error("none was refused: nothing waited")
	}
}

// The followers store a write, but their leader never hears of that. The next leader commits the
// entry, so forwarding the write there would apply it twice.
func TestDeposedLeaderDoesNotForwardWhatItAppended(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
		leader := c.Leader()
		c.AwaitAcks(leader)
		c.Cables.Silent.Store(true)
		others := c.Others(leader.NodeID())
		for _, id := range others {
			c.Cables.CutOneWay(id, leader.NodeID())
		}
		fate := fateOf(t.Context(), leader, "a")
		next := c.LeaderAmong(others)
		c.Cables.Heal()
		mustBeUnknown(t, <-fate, replica.ErrLostLeadership)
		if result, err := next.Propose(t.Context(), []byte("b")); err != nil || string(result.Data) != "2" {
			t.Errorf("the next write is number %q (%v), want 2", result.Data, err)
		}
	})
}

// TestEveryForwardedCallEnds: callers without deadlines propose at every node while connections
// break in either direction, the leadership moves, leaders are forgotten and nodes close. Every
// call returns, and nothing is left waiting.
func TestEveryForwardedCallEnds(t *testing.T) { testbed.Virtually(t, testEveryForwardedCallEnds) }

func testEveryForwardedCallEnds(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
		cfg.ForwardTimeout = 300 * time.Millisecond
	}})
	ids := c.Others()
	stop := make(chan struct{})
	var callers sync.WaitGroup
	for n := range 4 * len(ids) {
		r := c.Nodes[ids[n%len(ids)]]
		callers.Go(func() {
			for calls := 1; ; calls++ {
				select {
				case <-stop:
					return
				case <-r.Done():
					return
				default:
				}
				// Writes in memory take no virtual time. Callers that never rested would stop the
				// clock, and with it any node that waits for a timer.
				if calls%200 == 0 {
					time.Sleep(50 * time.Millisecond)
				}
				if _, err := r.Submit(context.Background(), engine.Proposal{Data: []byte{byte(n)}, Forward: true}); err != nil {
					_, _ = r.OpenSession(context.Background(), engine.Forwarding())
				}
			}
		})
	}
	for round := range 4 {
		leader := c.Leader()
		others := c.Others(leader.NodeID())
		switch round {
		case 0:
			c.Cables.CutOneWay(leader.NodeID(), others[0])
			c.Cables.CutOneWay(others[1], leader.NodeID())
		case 1:
			c.Cables.Part([]codec.NodeID{leader.NodeID()}, others)
			c.LeaderAmong(others)
		case 2:
			_ = leader.TransferLeadership(t.Context(), others[0]) // it may go elsewhere
		case 3:
			_ = c.Nodes[others[0]].ForgetLeader() // it may have none
		}
		for range 20 {
			c.Propose("x")
		}
		c.Cables.Heal()
	}
	closed := c.Leader()
	c.Close(closed.NodeID())
	c.Propose("x")
	close(stop)
	ended := make(chan struct{})
	go func() { callers.Wait(); close(ended) }()
	testbed.Within(t, "a caller", ended)
	for _, r := range c.Nodes {
		testbed.Until(t, "nothing to be left waiting", func() bool {
			m := r.Metrics()
			return m.ForwardedBytes == 0 && m.TakenBytes == 0
		})
	}
}
