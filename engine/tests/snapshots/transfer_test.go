package snapshots

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestLaggingFollowerGetsASnapshot and continues after it, also with another leader and after a
// restart.
func TestLaggingFollowerGetsASnapshot(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust, o.Cables = testbed.Still, true
		o, machines := testbed.Kept(o)
		c := testbed.Start(t, o)
		leader := c.Leader().NodeID()
		away := c.Others(leader)[0]
		c.Propose("first")
		c.Agree(1)
		if o.Memory { // one that forgets what it promised may not come back
			isolate(c, away)
		} else {
			c.Close(away)
		}
		c.Fill(40)
		at := c.Purge(leader)
		c.Purge(c.Others(away, leader)...)
		c.Fill(10)
		if o.Memory {
			c.Cables.Heal()
		} else {
			c.Open(away)
		}
		c.Agree(51)
		c.Propose("behind")
		c.Agree(52)
		m := c.Nodes[away].Metrics().Snapshots
		if m.RestoreBytes == 0 || m.RestoredBytes != m.RestoreBytes {
			t.Fatalf("%d of %d bytes of the state were read", m.RestoredBytes, m.RestoreBytes)
		}
		if m.Installed != 1 || m.Newest != at || m.Receiving.Snapshot != at || m.Receiving.Held != m.Receiving.Bytes || machines[away].Restores != 1 {
			t.Fatalf("the follower: %+v, %d states restored, want the snapshot of %v once", m, machines[away].Restores, at)
		}
		testbed.Until(t, "the leader to end the sending", func() bool { return len(c.Nodes[leader].Metrics().Snapshots.Sending) == 0 })
		if err := c.Nodes[leader].TransferLeadership(t.Context(), away); err != nil {
			t.Fatal(err)
		}
		c.Propose("with the follower as leader")
		c.Agree(53)
		if o.Memory {
			return
		}
		for id := range c.Configs {
			c.Close(id)
		}
		for id := range c.Configs {
			c.Open(id)
		}
		c.Propose("after the restart")
		c.Agree(54)
	})
}

// TestLearnerOfAnIdleLeader: the leader has purged its whole log, including the membership that
// adds the learner, and there are no more writes.
func TestLearnerOfAnIdleLeader(t *testing.T) {
	for _, tcp := range []bool{false, true} {
		testbed.RunVirtually(t, fmt.Sprintf("tcp=%v", tcp), func(t *testing.T) {
			o, _ := testbed.Kept(testbed.Options{Nodes: 1, TCP: tcp, Adjust: testbed.Still})
			c := testbed.Start(t, o)
			c.Fill(20)
			learner := c.Add(2)
			c.Close(2)
			if _, err := c.Nodes[1].ChangeMembership(t.Context(), engine.AddLearner(learner)); err != nil {
				t.Fatal(err)
			}
			c.Purge(1)
			c.Open(2)
			c.Agree(20)
			testbed.Until(t, "the learner to know the membership", func() bool { return len(c.Nodes[2].Membership().Nodes) == 2 })
			if _, err := c.Nodes[1].ChangeMembership(t.Context(), engine.AddVoter(learner)); err != nil {
				t.Fatal(err)
			}
			c.Propose("with a quorum of two")
			c.Agree(21)
		})
	}
}

// TestWitnessBehindAPurgedLog receives the position at which the log begins, and no state.
func TestWitnessBehindAPurgedLog(t *testing.T) { testbed.Virtually(t, testWitnessBehindAPurgedLog) }

func testWitnessBehindAPurgedLog(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) { testbed.Still(cfg); cfg.Witness = cfg.NodeID == 3 }})
	c := testbed.Start(t, o)
	c.Propose("first")
	c.Close(3)
	c.Fill(20)
	c.Agree(21)
	at := c.Purge(1, 2)
	c.Open(3)
	c.Propose("with the witness")
	c.Agree(22)
	testbed.Until(t, "the witness to follow", func() bool { return c.Nodes[3].Metrics().Commit > at.Index })
	if m := c.Nodes[3].Metrics().Snapshots; m.Purged != at || m.Receiving.Bytes != 0 {
		t.Fatalf("the witness: %+v, want that its log begins behind %v", m, at)
	}
	c.Close(1) // it counts
	c.Propose("one of two and the witness")
	c.Close(3)
	c.Open(3)
	c.Open(1)
	c.Propose("all")
	c.Agree(24)
}

// TestWitnessPurgesItsLog by the number of entries alone.
func TestWitnessPurgesItsLog(t *testing.T) { testbed.Virtually(t, testWitnessPurgesItsLog) }

func testWitnessPurgesItsLog(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
		cfg.Witness = cfg.NodeID == 3
		cfg.Snapshot, cfg.Keep = engine.SnapshotPolicy{Entries: 20}, engine.LogKeep{Entries: 7}
	}})
	c := testbed.Start(t, o)
	for n := range 60 {
		c.Propose(fmt.Sprint(n))
	}
	var m engine.Metrics
	testbed.Until(t, "the witness to purge", func() bool { m = c.Nodes[3].Metrics(); return m.Snapshots.Purged.Index >= 13 })
	if m.Snapshots.Purged.Index > m.Commit-7 {
		t.Fatalf("purged up to %v of %d, want 7 kept", m.Snapshots.Purged, m.Commit)
	}
}

// TestBrokenTransferIsResumed: the connection breaks repeatedly, and only data that was in flight
// is sent again.
func TestBrokenTransferIsResumed(t *testing.T) { testbed.Virtually(t, testBrokenTransferIsResumed) }

func testBrokenTransferIsResumed(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Cables: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes, cfg.SnapshotBytesPerSecond = 4<<10, 16<<10, 200<<10
	}})
	c := testbed.Start(t, o)
	leader, away := c.LeaveBehind(150)
	c.Open(away)
	var sent engine.ShipmentMetrics // as last seen: nobody may look again before all is sent
	held := func() int64 {
		if s := c.Nodes[leader].Metrics().Snapshots.Sending; len(s) == 1 && s[0].Moved > 0 {
			sent = s[0]
		}
		return c.Nodes[away].Metrics().Snapshots.Receiving.Held
	}
	breaks := int64(0)
	for _, at := range []int64{20 << 10, 60 << 10, 100 << 10} {
		testbed.Until(t, fmt.Sprint("the follower to hold ", at), func() bool { return held() >= at })
		c.Cables.Part([]codec.NodeID{leader}, []codec.NodeID{away})
		breaks++
		pause := time.NewTimer(50 * time.Millisecond)
		<-pause.C
		c.Cables.Heal()
	}
	testbed.Until(t, "the follower to install it", func() bool { return held() > 0 && c.Nodes[away].Metrics().Snapshots.Installed == 1 })
	c.Agree(150)
	if sent.Again > breaks*(16<<10+4<<10) || sent.Bytes < 150_000 {
		t.Fatalf("%+v after %d breaks, want at most a window again after each", sent, breaks)
	}
}

// TestReceiverThatRestartsGoesOn from the data on its disk.
func TestReceiverThatRestartsGoesOn(t *testing.T) {
	testbed.Virtually(t, testReceiverThatRestartsGoesOn)
}

func testReceiverThatRestartsGoesOn(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes, cfg.SnapshotBytesPerSecond = 4<<10, 16<<10, 200<<10
	}})
	c := testbed.Start(t, o)
	_, away := c.LeaveBehind(150)
	c.Open(away)
	testbed.Until(t, "half of it", func() bool { return c.Nodes[away].Metrics().Snapshots.Receiving.Held >= 80<<10 })
	c.Close(away)
	c.Open(away)
	c.Agree(150)
	if m := c.Nodes[away].Metrics().Snapshots.Receiving; m.Moved > max(0, m.Bytes-70<<10) { // nothing comes where all had come before
		t.Fatalf("%d of %d bytes came after half of them were there", m.Moved, m.Bytes)
	}
}

// TestLeaderChangesMidTransfer: another leader completes the transfer, with its own snapshot.
func TestLeaderChangesMidTransfer(t *testing.T) {
	testbed.Virtually(t, testLeaderChangesMidTransfer)
}

func testLeaderChangesMidTransfer(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.Still(cfg)
		cfg.SnapshotChunkBytes, cfg.SnapshotWindowBytes, cfg.SnapshotBytesPerSecond = 4<<10, 16<<10, 200<<10
		if cfg.NodeID == 1 { // the first leader, which is not to come to the end
			cfg.SnapshotBytesPerSecond = 20 << 10
		}
	}})
	c := testbed.Start(t, o)
	c.AwaitConnections()
	first := c.Leader().NodeID()
	others := c.Others(first)
	away, second := others[0], others[1]
	c.Close(away)
	c.Fill(150)
	c.Purge(first, second)
	c.Open(away)
	testbed.Until(t, "some of it", func() bool { return c.Nodes[away].Metrics().Snapshots.Receiving.Held >= 8<<10 })
	if err := c.Nodes[first].TransferLeadership(t.Context(), second); err != nil {
		t.Fatal(err)
	}
	c.Propose("under the second leader")
	c.Agree(151)
	if m := c.Nodes[first].Metrics(); len(m.Snapshots.Sending) > 0 || m.Role == consensus.Leader {
		t.Fatalf("the first leader still sends: %+v", m.Snapshots)
	}
	if m := c.Nodes[away].Metrics().Snapshots; m.Receiving.Peer != second {
		t.Fatalf("the snapshot came from node %d, want %d", m.Receiving.Peer, second)
	}
}

// isolate cuts a node off.
func isolate(c *testbed.Cluster, id codec.NodeID) {
	c.Cables.Part([]codec.NodeID{id}, c.Others(id))
}
