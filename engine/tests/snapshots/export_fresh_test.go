package snapshots

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestExportIncludesMissedEntries: a follower that can't get them writes nothing.
func TestExportIncludesMissedEntries(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		o, _ := testbed.Kept(testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: testbed.Still})
		c := testbed.Start(t, o)
		c.Propose("x")
		c.Agree(1)
		leader, follower := c.Follower()
		id := follower.NodeID()
		c.Cables.Part([]codec.NodeID{id}, c.Others(id))
		last := c.Propose("missed").LogID
		dir := filepath.Join(t.TempDir(), "export")
		ctx, cancel := context.WithTimeout(t.Context(), time.Second)
		defer cancel()
		if at, err := follower.Export(ctx, dir); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("cut off: %v, %v", at, err)
		}
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("cut off it wrote something: %v", err)
		}
		c.Cables.Heal()
		if at, err := follower.Export(t.Context(), dir); err != nil || at.Index < last.Index {
			t.Errorf("with its leader %d again: %v, %v, want at least %v", leader.NodeID(), at, err, last)
		}
	})
}

// TestNodeWithoutLeaderGivesOnlyWhatIsAskedForAsStale: it can't know what it has missed.
func TestNodeWithoutLeaderGivesOnlyWhatIsAskedForAsStale(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		o, _ := testbed.Kept(testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.LongTimeouts})
		c := testbed.Start(t, o)
		written := c.Propose("x").LogID
		c.Agree(1)
		for id := range c.Configs {
			c.Close(id)
		}
		c.Open(2)
		c.Machines[2].Await(t, 1)
		alone := c.Nodes[2]

		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if entries, err := testbed.ReadAll(ctx, alone, 1, 0); err == nil {
			t.Errorf("ReadLog without an end gave %d entries", len(entries))
		}
		if entries, err := testbed.ReadAll(t.Context(), alone, 1, alone.Metrics().Commit); err != nil || len(entries) < int(written.Index) {
			t.Errorf("ReadLog up to the known commit: %d entries, %v", len(entries), err)
		}
		if at, err := alone.ExportStale(t.Context(), filepath.Join(t.TempDir(), "export")); err != nil || at.Index < written.Index {
			t.Errorf("ExportStale: %v, %v, want at least %v", at, err, written)
		}
	})
}
