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

// TestExportLatest: a follower that has missed entries includes them, or writes nothing while it
// can't get them.
func TestExportLatest(t *testing.T) {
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
		if at, err := follower.ExportLatest(ctx, dir); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("cut off: %v, %v", at, err)
		}
		if _, err := os.Stat(dir); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("cut off it wrote something: %v", err)
		}
		c.Cables.Heal()
		if at, err := follower.ExportLatest(t.Context(), dir); err != nil || at.Index < last.Index {
			t.Errorf("with its leader %d again: %v, %v, want at least %v", leader.NodeID(), at, err, last)
		}
	})
}
