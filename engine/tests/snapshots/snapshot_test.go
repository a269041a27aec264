package snapshots

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func TestSnapshotPurgesAndRestartsFromIt(t *testing.T) {
	for _, nodes := range []int{1, 3} {
		testbed.RunVirtually(t, fmt.Sprint(nodes), func(t *testing.T) {
			o, machines := testbed.Kept(testbed.Options{Nodes: nodes, TCP: true, Adjust: testbed.Still})
			c := testbed.Start(t, o)
			for n := range 50 {
				c.Propose(fmt.Sprint(n))
			}
			c.Agree(50)
			for id := range c.Configs {
				at := c.Snapshot(id)
				m := c.Nodes[id].Metrics()
				if m.Snapshots.Newest != at || m.Snapshots.Purged != at || m.Snapshots.Taken != 1 || at.Index < 50 {
					t.Fatalf("node %d took a snapshot of %v: %+v", id, at, m.Snapshots)
				}
				if again := c.Snapshot(id); again != at || c.Nodes[id].Metrics().Snapshots.Taken != 1 {
					t.Fatalf("node %d took another snapshot of %v where nothing was applied", id, again)
				}
				_, err := testbed.ReadAll(t.Context(), c.Nodes[id], 1, 0)
				var purged *engine.PurgedError
				if !errors.As(err, &purged) || purged.First != at.Index+1 || !errors.Is(err, engine.ErrPurged) {
					t.Fatalf("ReadLog from 1: %v, want a PurgedError from %d", err, at.Index+1)
				}
			}
			c.Propose("behind")
			c.Agree(51)
			for id := range c.Configs {
				c.Close(id)
			}
			for id := range c.Configs {
				c.Open(id)
			}
			c.Propose("after the restart")
			c.Agree(52)
			for id, sm := range machines {
				if sm.Restores != 1 {
					t.Errorf("node %d restored %d states, want 1", id, sm.Restores)
				}
			}
		})
	}
}

func TestSnapshotErrors(t *testing.T) { testbed.Virtually(t, testSnapshotErrors) }

func testSnapshotErrors(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		cfg.Witness = cfg.NodeID == 3
	}})
	c.Propose("x")
	for _, id := range []codec.NodeID{1, 3} {
		if _, err := c.Nodes[id].Trigger().Snapshot(t.Context()); !errors.Is(err, engine.ErrNotSnapshotter) {
			t.Errorf("snapshot of node %d: %v, want %v", id, err, engine.ErrNotSnapshotter)
		}
	}
	if err := c.Nodes[1].Trigger().Purge(t.Context(), 1); !errors.Is(err, engine.ErrNothingToPurge) || !strings.Contains(err.Error(), "requested was 1") {
		t.Errorf("purge without a snapshot: %v, want %v", err, engine.ErrNothingToPurge)
	}
	cancelled, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := c.Nodes[1].Trigger().Snapshot(cancelled); !errors.Is(err, context.Canceled) {
		t.Errorf("snapshot with an ended context: %v", err)
	}
	stopped := c.Nodes[2]
	c.Close(2)
	if _, err := stopped.Trigger().Snapshot(t.Context()); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("snapshot of a closed node: %v, want %v", err, engine.ErrStopped)
	}
	if err := stopped.Trigger().Purge(t.Context(), 1); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("purge of a closed node: %v, want %v", err, engine.ErrStopped)
	}
}

// TestPurgedLogNeedsItsSnapshots: a state machine that can't load them would lack the purged
// entries.
func TestPurgedLogNeedsItsSnapshots(t *testing.T) {
	t.Parallel()
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, TCP: true, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("x")
	c.Snapshot(1)
	testbed.Until(t, "the log to be purged", func() bool { return !c.Nodes[1].Metrics().Snapshots.Purged.IsZero() })
	c.Close(1)
	_, err := engine.Open(c.Configs[1], testbed.NewRegister())
	if !errors.Is(err, engine.ErrNotSnapshotter) || !strings.Contains(err.Error(), "the log starts after") {
		t.Errorf("%v, want it to say what is missing", err)
	}
	c.Open(1)
	c.Propose("y")
	c.WantStates("x", "y")
}
