package engine_test

import (
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// slowPeer is a cluster in virtual time whose leader sends a snapshot to a peer, and makes no
// progress with that.
type slowPeer struct {
	*testbed.Cluster
	leader *engine.Raft
	slow   codec.NodeID
	sent   codec.LogID // the snapshot under way
	log    testbed.LogLines
}

func startSlowPeer(t *testing.T, bytesPerSecond int) *slowPeer {
	c := &slowPeer{}
	c.Cluster = testbed.Start(t, testbed.Options{
		Nodes: 3, Memory: true, Cables: true,
		Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) {
			return &testbed.Blob{}, testbed.NewRegister()
		},
		Adjust: func(cfg *engine.Config) {
			testbed.ManualSnapshots(cfg)
			cfg.SnapshotBytesPerSecond = bytesPerSecond
			cfg.Logger = slog.New(slog.NewTextHandler(&c.log, nil))
		},
	})
	c.leader = c.Leader()
	c.slow = c.Others(c.leader.NodeID())[0]
	c.Cables.Part([]codec.NodeID{c.slow}, c.Others(c.slow))
	c.sent = c.writeAndSnapshot(1, 1<<20)
	c.Cables.Clogged.Store(true)
	c.Cables.Heal()
	testbed.Until(t, "the leader to send the snapshot", func() bool {
		sending := c.leader.Metrics().Snapshots.Sending
		return len(sending) == 1 && sending[0].Snapshot == c.sent
	})
	return c
}

// writeAndSnapshot writes some entries, of which the last one is the state.
func (c *slowPeer) writeAndSnapshot(entries, bytes int) codec.LogID {
	data := make([]byte, bytes)
	for range entries {
		if _, err := c.leader.Propose(c.T.Context(), data); err != nil {
			c.T.Fatal(err)
		}
	}
	return c.Snapshot(c.leader.NodeID())
}

func (c *slowPeer) peer() engine.PeerMetrics {
	for _, p := range c.leader.Metrics().Peers {
		if p.Node == c.slow {
			return p
		}
	}
	c.T.Fatalf("the leader has no peer %d", c.slow)
	return engine.PeerMetrics{}
}

func (c *slowPeer) want(when string, purged codec.LogID, outpaced bool, warnings int) {
	c.T.Helper()
	got := c.leader.Metrics().Snapshots.Purged
	if warned := c.log.Count("too slow to catch up"); got != purged || c.peer().Outpaced != outpaced || warned != warnings {
		c.T.Fatalf("%s: purged up to %v, outpaced %v, %d warnings; want %v, %v and %d",
			when, got, c.peer().Outpaced, warned, purged, outpaced, warnings)
	}
}

// TestLogKeptForASlowPeerIsBounded, and the peer is reported until it has caught up.
func TestLogKeptForASlowPeerIsBounded(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startSlowPeer(t, -1)
		c.writeAndSnapshot(30, 1<<20)
		c.writeAndSnapshot(30, 1<<20)
		c.want("within the bound", c.sent, false, 0)
		c.want("beyond the bound", c.writeAndSnapshot(10, 1<<20), true, 1)

		newest := c.writeAndSnapshot(1, 1)
		c.Cables.Clogged.Store(false)
		time.Sleep(time.Minute)
		c.want("with a better link", newest, false, 1)
		if match := c.peer().Match; match < newest.Index {
			t.Errorf("the peer has the entries up to %d, want %d", match, newest.Index)
		}
	})
}

// TestLogIsKeptForAPeerThatIsNotToBlame, or a healthy one could get one snapshot after another.
func TestLogIsKeptForAPeerThatIsNotToBlame(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startSlowPeer(t, -1)
		c.writeAndSnapshot(70, 1<<20)
		c.want("just after the next snapshot", c.sent, false, 0)
	})
	synctest.Test(t, func(t *testing.T) {
		c := startSlowPeer(t, 256<<10) // a snapshot takes four seconds
		for range 2 {
			time.Sleep(2 * time.Second)
			c.writeAndSnapshot(35, 1<<20)
		}
		c.want("under the leader's rate limit", c.sent, false, 0)
	})
}

// TestLogKeptForASlowPeerYieldsToTheDisk: the leader would stop otherwise.
func TestLogKeptForASlowPeerYieldsToTheDisk(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := startSlowPeer(t, -1)
		newest := c.writeAndSnapshot(4, 1<<20)
		shrink := func(forPeers int64) {
			c.leader.Mailbox().RunInRound(func() { c.leader.Snapshots().Shrink(snapshots.Shortage{ForPeers: forPeers, Urgent: true}) })
			synctest.Wait()
		}
		shrink(8 << 20)
		c.want("with room for the peer", c.sent, false, 0)
		shrink(2 << 20)
		c.want("without", newest, true, 1)
	})
}
