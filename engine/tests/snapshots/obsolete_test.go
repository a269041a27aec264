package snapshots

import (
	"bytes"
	"context"
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// A node stops writing a state that was replaced, and does not count that as a failure.
func TestObsoleteSnapshotEnds(t *testing.T) {
	// start returns a follower whose snapshot would never end.
	start := func(t *testing.T, entries uint64) (*testbed.Cluster, *engine.Raft, *testbed.KeptRegister) {
		o, machines := testbed.Kept(testbed.Options{Nodes: 3, Cables: true, Adjust: func(cfg *engine.Config) {
			testbed.Still(cfg)
			cfg.Snapshot.Entries, cfg.SnapshotWriteBytesPerSecond = entries, 64<<10
		}})
		c := testbed.Start(t, o)
		_, follower := c.Follower()
		sm := machines[follower.NodeID()]
		sm.HooksMu.Lock()
		sm.Endless = true
		sm.HooksMu.Unlock()
		c.Fill(10)
		c.Agree(10)
		return c, follower, sm
	}
	awaitWriting := func(t *testing.T, r *engine.Raft, sm *testbed.KeptRegister) {
		testbed.Until(t, "the snapshot to begin", func() bool { return r.Metrics().Snapshots.TakingBytes > 0 })
		sm.HooksMu.Lock()
		sm.Endless = false // for later ones
		sm.HooksMu.Unlock()
	}
	awaitEnd := func(t *testing.T, r *engine.Raft, at codec.LogID) {
		testbed.Until(t, "the snapshot to end", func() bool {
			m := r.Metrics().Snapshots
			return !m.Taking && m.Newest.Index >= at.Index
		})
		if m := r.Metrics().Snapshots; m.Failed > 0 {
			t.Errorf("a snapshot has failed: %v", m.Failure)
		}
	}

	testbed.RunVirtually(t, "installed", func(t *testing.T) {
		c, follower, sm := start(t, 0)
		answer := make(chan error, 1)
		go func() { answer <- testbed.Err(follower.Trigger().Snapshot(t.Context())) }()
		awaitWriting(t, follower, sm)

		// Callers that give up must not displace the one that waits.
		for range 3 {
			ctx, cancel := context.WithTimeout(t.Context(), time.Millisecond)
			if _, err := follower.Trigger().Snapshot(ctx); !errors.Is(err, context.DeadlineExceeded) {
				t.Errorf("got %v, want a timeout", err)
			}
			cancel()
		}

		leader, id := c.Leader(), follower.NodeID()
		c.Cables.Part([]codec.NodeID{id}, c.Others(id))
		c.Fill(10)
		at := c.Snapshot(leader.NodeID())
		testbed.Until(t, "the purge", func() bool {
			c.Fill(1)
			return c.Snapshot(leader.NodeID()).Index > 0 && leader.Metrics().Snapshots.Purged.Index >= at.Index
		})
		c.Cables.Heal()
		awaitEnd(t, follower, at)
		if err := <-answer; err != nil {
			t.Errorf("the caller gets %v, want the newer snapshot", err)
		}
	})
	testbed.RunVirtually(t, "restored", func(t *testing.T) {
		c, follower, sm := start(t, 8)
		awaitWriting(t, follower, sm)
		at, err := c.Leader().Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "new")))
		if err != nil {
			t.Fatal(err)
		}
		awaitEnd(t, follower, at)
	})
}
