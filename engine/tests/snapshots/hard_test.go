package snapshots

import (
	"context"
	"errors"
	"fmt"
	"os"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// TestManyPeersAreSentSnapshots: five learners at once, two at a time.
func TestManyPeersAreSentSnapshots(t *testing.T) {
	testbed.Virtually(t, testManyPeersAreSentSnapshots)
}

func testManyPeersAreSentSnapshots(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes, cfg.SnapshotBytesPerSecond = 4<<10, 16<<10, 100<<10
	}})
	c := testbed.Start(t, o)
	c.Fill(50)
	var changes []engine.Change
	for id := codec.NodeID(2); id <= 6; id++ {
		changes = append(changes, engine.AddLearner(c.Add(id)))
		c.Close(id)
	}
	if _, err := c.Nodes[1].ChangeMembership(t.Context(), changes...); err != nil {
		t.Fatal(err)
	}
	c.Purge(1)
	sendings := testbed.Events(t, c.Nodes[1], engine.EventSnapshotSendStarted, engine.EventSnapshotSendEnded)
	for id := codec.NodeID(2); id <= 6; id++ {
		c.Open(id)
	}
	now, most, done := 0, 0, map[codec.NodeID]bool{}
	for len(done) < 5 {
		switch e := testbed.AwaitEvent(t, sendings, testbed.AnyEvent[engine.Event]).(type) {
		case engine.SnapshotSendStarted:
			now++
			most = max(most, now)
		case engine.SnapshotSendEnded:
			now--
			done[e.Peer] = done[e.Peer] || e.Cause == nil
		}
	}
	c.Agree(50)
	if most != 2 {
		t.Fatalf("up to %d were sent it at once, want 2", most)
	}
}

// TestOnDiskPeersAreSentAState: the stored snapshots of an on-disk state machine have no state, so
// a new one is written.
func TestOnDiskPeersAreSentAState(t *testing.T) {
	testbed.Virtually(t, testOnDiskPeersAreSentAState)
}

func testOnDiskPeersAreSentAState(t *testing.T) {
	o, disks := testbed.OnDisks(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	leader := c.Leader().NodeID()
	away := c.Others(leader)[0]
	c.Propose("first")
	c.Agree(1)
	c.Close(away)
	c.Fill(30)
	c.Purge(c.Others(away)...)
	c.Open(away)
	c.Agree(31)
	if m := c.Nodes[away].Metrics().Snapshots; disks[away].Restores != 1 || m.Installed != 1 {
		t.Fatalf("the follower restored %d states: %+v", disks[away].Restores, m)
	}
	c.Close(away)
	c.Open(away)
	c.Propose("after the restart")
	c.Agree(32)
	if disks[away].Restores != 1 {
		t.Fatalf("%d states were restored, want none at the restart: the state machine holds it", disks[away].Restores)
	}
	// It loses its disk, and still has the file with the state.
	c.Close(away)
	delete(disks, away)
	c.Open(away)
	c.Agree(32)
	if disks[away].Restores != 1 {
		t.Fatalf("%d states were restored, want the one that was sent", disks[away].Restores)
	}
}

// TestNodeWithoutAnIntactSnapshotAsksItsLeader: its log does not cover the damaged snapshot. Until
// it gets another one it applies nothing, but still counts for commits.
func TestNodeWithoutAnIntactSnapshotAsksItsLeader(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"rot", "gone"} {
		testbed.RunVirtually(t, kind, func(t *testing.T) {
			o, machines := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
			c := testbed.Start(t, o)
			leader := c.Leader().NodeID()
			hurt, other := c.Others(leader)[0], c.Others(leader)[1]
			c.Fill(20)
			c.Agree(20)
			c.Purge(hurt)
			c.Fill(5)
			c.Close(hurt)
			for _, path := range c.SnapshotFiles(hurt) {
				if kind == "rot" {
					testbed.Damage(t, path)
				} else if err := os.Remove(path); err != nil {
					t.Fatal(err)
				}
			}
			// The leader has no snapshot at all yet: one is taken for the node that asks.
			c.Close(other) // the hurt node is needed for commits
			c.Open(hurt)
			c.Propose("with the node that waits")
			c.Machines[hurt].Await(t, 26)
			c.Open(other)
			c.Agree(26)
			m := c.Nodes[hurt].Metrics()
			if m.Snapshots.Wanted || m.Snapshots.Installed != 1 || machines[hurt].Restores != 1 {
				t.Fatalf("%+v", m.Snapshots)
			}
			if m := c.Nodes[leader].Metrics().Snapshots; m.Taken != 1 {
				t.Fatalf("the leader took %d snapshots, want 1 for the node that asked", m.Taken)
			}
		})
	}
}

// TestSendingToAPeerThatIsGone ends by itself, delays neither commits nor Close, and does not keep
// entries for ever.
func TestSendingToAPeerThatIsGone(t *testing.T) {
	testbed.Virtually(t, testSendingToAPeerThatIsGone)
}

func testSendingToAPeerThatIsGone(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, Away: 50 * time.Millisecond, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes, cfg.SnapshotBytesPerSecond = 4<<10, 16<<10, 100<<10
	}})
	c := testbed.Start(t, o)
	leader, away := c.LeaveBehind(50)
	c.Open(away)
	testbed.Until(t, "some of it", func() bool { return c.Nodes[away].Metrics().Snapshots.Receiving.Held >= 8<<10 })
	c.Close(away)
	c.Fill(5)
	testbed.Until(t, "the log to be purged although it was held for the peer", func() bool {
		at := c.Snapshot(leader)
		c.Propose("x")
		return c.Nodes[leader].Metrics().Snapshots.Purged == at
	})
	closed := make(chan struct{})
	go func() { c.Close(leader); close(closed) }()
	testbed.Within(t, "Close", closed)
}

// TestDamagedSnapshotIsNotSentAgain: the peer notices the damage, the leader checks its own file,
// and sends another one.
func TestDamagedSnapshotIsNotSentAgain(t *testing.T) {
	testbed.Virtually(t, testDamagedSnapshotIsNotSentAgain)
}

func testDamagedSnapshotIsNotSentAgain(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	leader, away := c.LeaveBehind(50)
	testbed.Damage(t, c.SnapshotFiles(leader)[0])
	c.Open(away)
	c.Agree(50)
	if m := c.Nodes[leader].Metrics().Snapshots; m.Taken != 2 {
		t.Fatalf("the leader took %d snapshots, want another one for the peer", m.Taken)
	}
}

// TestFullDiskOfAReceiver: it rejects the snapshot, and gets it once there is room.
func TestFullDiskOfAReceiver(t *testing.T) { testbed.Virtually(t, testFullDiskOfAReceiver) }

func testFullDiskOfAReceiver(t *testing.T) {
	var full atomic.Bool
	disk := vfstest.NewFault(vfs.NewMem())
	disk.InjectIf(vfstest.OpWrite, full.Load, vfstest.Fail, syscall.ENOSPC)
	var away codec.NodeID
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		if cfg.NodeID == 3 {
			cfg.SnapshotFS, cfg.SnapshotDir = disk, "/snapshots"
		}
	}})
	c := testbed.Start(t, o)
	if away = 3; c.Leader().NodeID() == away {
		if err := c.Leader().TransferLeadership(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
	}
	leader := c.Leader().NodeID()
	c.Close(away)
	c.Fill(30)
	c.Purge(leader)
	full.Store(true)
	c.Open(away)
	testbed.Until(t, "the receiver to meet its full disk twice", func() bool { return disk.Injected() >= 2 })
	c.Propose("meanwhile")
	full.Store(false)
	c.Agree(31)
}

// TestSlowTransferUnderLoad: the leader takes snapshots and purges faster than it can send one, but
// the peer still catches up.
func TestSlowTransferUnderLoad(t *testing.T) { testbed.Virtually(t, testSlowTransferUnderLoad) }

func testSlowTransferUnderLoad(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Cables: true, Adjust: func(cfg *engine.Config) {
		testbed.LongTimeouts(cfg)
		cfg.Snapshot, cfg.Keep = engine.SnapshotPolicy{Entries: 20}, engine.LogKeep{Entries: -1}
		cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes, cfg.SnapshotBytesPerSecond = 4<<10, 16<<10, 100<<10
	}})
	c := testbed.Start(t, o)
	leader := c.Leader()
	away := c.Others(leader.NodeID())[0]
	c.Close(away)
	c.Fill(100)
	taken(c, leader.NodeID(), 1)
	stop, load := make(chan struct{}), make(chan int, 1)
	go func() {
		n := 0
		for ; ; n++ {
			select {
			case <-stop:
				load <- n
				return
			default:
			}
			if _, err := leader.Propose(t.Context(), []byte("small")); err != nil {
				t.Errorf("put %d: %v", n, err)
				load <- n
				return
			}
		}
	}()
	before := leader.Metrics().Snapshots.Taken
	c.Open(away)
	testbed.Until(t, "some of it", func() bool { return c.Nodes[away].Metrics().Snapshots.Receiving.Held > 0 })
	isolate(c, away) // it travels no further until there are newer ones
	taken(c, leader.NodeID(), before+3)
	c.Cables.Heal()
	testbed.Until(t, "the follower to catch up", func() bool {
		for _, p := range leader.Metrics().Peers {
			if p.Node == away {
				return p.CaughtUp && c.Nodes[away].Metrics().Snapshots.Installed > 0
			}
		}
		return false
	})
	close(stop)
	n := <-load
	c.Agree(100 + n)
	t.Logf("%d snapshots meanwhile, %d installed", leader.Metrics().Snapshots.Taken-before, c.Nodes[away].Metrics().Snapshots.Installed)
}

// TestProposalsCoveredByASnapshot: a leader that is cut off accepts proposals that are never
// committed, and then receives a snapshot. Every call returns.
func TestProposalsCoveredByASnapshot(t *testing.T) {
	testbed.Virtually(t, testProposalsCoveredByASnapshot)
}

func testProposalsCoveredByASnapshot(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Cables: true, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	c.Propose("first")
	c.Agree(1)
	old := c.Leader()
	isolate(c, old.NodeID())
	const waiting = 50
	answers := make(chan error, waiting)
	for n := range waiting {
		if err := old.SubmitAsync(context.Background(), engine.Proposal{Data: fmt.Append(nil, "lost", n)}, func(_ engine.Result, err error) { answers <- err }); err != nil {
			t.Fatal(err)
		}
	}
	others := c.Others(old.NodeID())
	next := c.Succeed(others)
	for n := range 2 * waiting {
		if _, err := next.Propose(t.Context(), fmt.Append(nil, "kept", n)); err != nil {
			t.Fatal(err)
		}
	}
	for _, id := range others {
		c.Machines[id].Await(t, 2*waiting+1)
	}
	c.Purge(others...)
	c.Cables.Heal()
	for range waiting {
		err := <-answers
		var unknown *engine.UnknownError
		if !errors.As(err, &unknown) && !errors.As(err, new(*engine.NotLeaderError)) {
			t.Fatalf("a proposal of the old leader was answered with %v", err)
		}
	}
	c.Agree(2*waiting + 1)
	if m := old.Metrics(); m.Snapshots.Installed != 1 || m.Role == consensus.Leader {
		t.Fatalf("the old leader: %+v", m.Snapshots)
	}
}

// TestSnapshotForAStateMachineThatCannotTakeIt: the node gets everything except the snapshot, and
// the others continue.
func TestSnapshotForAStateMachineThatCannotTakeIt(t *testing.T) {
	testbed.Virtually(t, testSnapshotForAStateMachineThatCannotTakeIt)
}

func testSnapshotForAStateMachineThatCannotTakeIt(t *testing.T) {
	o, machines := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.Still})
	able := o.Machine
	o.Machine = func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
		if id == 3 {
			sm := testbed.NewRegister()
			return sm, sm
		}
		return able(id)
	}
	c := testbed.Start(t, o)
	if c.Leader().NodeID() == 3 {
		if err := c.Leader().TransferLeadership(t.Context(), 1); err != nil {
			t.Fatal(err)
		}
	}
	leader := c.Leader().NodeID()
	c.Close(3)
	c.Fill(20)
	c.Purge(leader)
	sent := testbed.Events(t, c.Nodes[leader], engine.EventSnapshotSendEnded)
	c.Open(3)
	for range 2 {
		testbed.AwaitEvent(t, sent, func(e engine.SnapshotSendEnded) bool { return e.Peer == 3 && errors.Is(e.Cause, shipment.ErrRefused) })
	}
	c.Propose("without it")
	if machines[leader].Await(t, 21); c.Machines[3].Len() != 0 {
		t.Fatal("node 3 applied something")
	}
}

// TestCloseWhileASnapshotIsOnItsWay at either end, while one waits for the byte rate.
func TestCloseWhileASnapshotIsOnItsWay(t *testing.T) {
	testbed.Virtually(t, testCloseWhileASnapshotIsOnItsWay)
}

func testCloseWhileASnapshotIsOnItsWay(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes, cfg.SnapshotBytesPerSecond = 16<<10, 64<<10, 1<<10
	}})
	c := testbed.Start(t, o)
	leader, away := c.LeaveBehind(50)
	c.Open(away)
	testbed.Until(t, "the first chunk", func() bool { return c.Nodes[away].Metrics().Snapshots.Receiving.Held > 0 })
	for _, id := range []codec.NodeID{leader, away} {
		closed := make(chan struct{})
		go func() { c.Close(id); close(closed) }()
		testbed.Within(t, fmt.Sprintf("closing node %d", id), closed)
	}
}
