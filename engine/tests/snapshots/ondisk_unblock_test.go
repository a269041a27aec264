package snapshots

import (
	"bytes"
	"context"
	"io"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// leaveBehindBoth closes a follower, and lets the two other nodes purge entries that it lacks.
func leaveBehindBoth(c *testbed.Cluster) (leader, follower, away codec.NodeID) {
	c.T.Helper()
	leader, away = c.LeaveBehind(5)
	follower = c.Others(leader)[0]
	c.Agree(5)
	c.Purge(follower)
	return leader, follower, away
}

// TestOnDiskRestoreNeedsPeerThatIsBehind: no snapshot can be taken while a restore is open, and the
// restore can't end without the peer that needs one.
func TestOnDiskRestoreNeedsPeerThatIsBehind(t *testing.T) {
	for _, lost := range []string{"follower", "leader"} {
		t.Run(lost, func(t *testing.T) {
			testbed.Virtually(t, func(t *testing.T) {
				o, _ := adopting(testbed.Options{Nodes: 3, Adjust: testbed.ManualSnapshots})
				c := testbed.Start(t, o)
				leader, follower, away := leaveBehindBoth(c)
				ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
				defer cancel()
				// Restore reads only once its first entry is committed.
				loseNode := testbed.ReaderFunc(func([]byte) (int, error) {
					c.AwaitApplied()
					c.Close(map[string]codec.NodeID{"follower": follower, "leader": leader}[lost])
					c.Open(away)
					return 0, io.EOF
				})
				_, err := c.Nodes[leader].Restore(ctx, io.MultiReader(loseNode, bytes.NewReader(testbed.ForeignState(t, "restored"))))
				if (err == nil) != (lost == "follower") {
					t.Fatalf("Restore without the %s: %v", lost, err)
				}
				if lost == "follower" {
					c.WantStates("restored")
					return
				}
				testbed.Until(t, "the peer to get the state", func() bool { return c.Machines[away].Len() == 5 })
				c.Propose("afterwards")
				c.Agree(6)
			})
		})
	}
}

// noCommitLog is a log that has lost its saved commit index, as in a crash.
type noCommitLog struct{ engine.Log }

func (l noCommitLog) Group(g codec.GroupID, flushed func(uint64, error)) (engine.GroupLog, codec.LogState, error) {
	log, state, err := l.Log.Group(g, flushed)
	state.Commit = 0
	return log, state, err
}

func restartWithPeerThatIsBehind(t *testing.T) (c *testbed.Cluster, leader, follower, away codec.NodeID) {
	o, disks := testbed.OnDisks(testbed.Options{Nodes: 3, Adjust: testbed.ManualSnapshots})
	c = testbed.Start(t, o)
	leader, follower, away = leaveBehindBoth(c)
	c.Propose("after the snapshot")
	c.Agree(6)
	if _, err := disks[leader].Machine.Sync(); err != nil { // as a database does by itself
		t.Fatal(err)
	}
	c.Close(follower)
	c.Close(leader)
	cfg := c.Configs[leader]
	cfg.Log = noCommitLog{testbed.OpenFileLog(t, cfg)}
	cfg.Dir, cfg.SnapshotDir = "", filepath.Join(cfg.Dir, "snapshots")
	c.Configs[leader] = cfg
	c.Open(leader)
	c.Open(away)
	return c, leader, follower, away
}

// TestOnDiskRestartNeedsPeerThatIsBehind: the leader's state is ahead of its commit index, so it
// can't be captured until the peer that needs it has acknowledged an entry.
func TestOnDiskRestartNeedsPeerThatIsBehind(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c, leader, _, away := restartWithPeerThatIsBehind(t)
		testbed.Until(t, "the peer to get the state", func() bool { return c.Machines[away].Len() == 6 })
		c.Propose("afterwards")
		c.Agree(7)
		if m := c.Nodes[leader].Metrics().Snapshots; m.Failed != 0 {
			t.Errorf("%d snapshots have failed, the last one with %v", m.Failed, m.Failure)
		}
	})
}

// TestLeaderDoesNotLeaveWithTheOnlyState: the change waits for the leader's first commit, which the
// peer's base makes possible.
func TestLeaderDoesNotLeaveWithTheOnlyState(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c, leader, follower, away := restartWithPeerThatIsBehind(t)
		testbed.Until(t, "a leader", func() bool { return c.Nodes[leader].Metrics().Role == engine.RoleLeader })
		if _, err := c.Nodes[leader].ChangeMembership(t.Context(), engine.Remove(leader), engine.Remove(follower)); err != nil {
			t.Fatal(err)
		}
		c.Close(leader)
		testbed.Until(t, "the peer to have the state", func() bool { return c.Machines[away].Len() == 6 })
	})
}
