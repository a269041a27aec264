package snapshots

import (
	"errors"
	"fmt"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal/snapshot"
	"github.com/millrace/millrace/wal/vfs"
)

// TestOnDiskSnapshotHoldsNoState: it only has the sessions, and the log ID up to which the log may
// be purged.
func TestOnDiskSnapshotHoldsNoState(t *testing.T) {
	testbed.Virtually(t, testOnDiskSnapshotHoldsNoState)
}

func testOnDiskSnapshotHoldsNoState(t *testing.T) {
	o, disks := testbed.OnDisks(testbed.Options{Nodes: 3, Adjust: testbed.Still})
	c := testbed.Start(t, o)
	for n := range 20 {
		c.Propose(fmt.Sprint(n))
	}
	c.Agree(20)
	for id := range c.Configs {
		at := c.Snapshot(id)
		if m := c.Nodes[id].Metrics().Snapshots; m.Newest != at || m.Purged != at {
			t.Fatalf("node %d: %+v, want a snapshot of %v and a log that begins there", id, m, at)
		}
		if n := len(disks[id].Datas); n != 20 {
			t.Fatalf("node %d: %d entries are durable, want 20", id, n)
		}
	}
	c.Propose("behind") // not durable in the state machine, but in the log
	c.Agree(21)
	for id, cfg := range c.Configs {
		c.Close(id)
		store, err := snapshot.Open(snapshot.Config{FS: vfs.OS{}, Dir: filepath.Join(cfg.Dir, "snapshots", "1"), Cluster: cfg.ClusterID, Group: 1})
		if err != nil {
			t.Fatal(err)
		}
		if info, ok := store.Newest(); !ok || !info.Stateless || info.StateBytes != 0 {
			t.Errorf("node %d: newest snapshot %+v, want one without a state", id, info)
		}
	}
	for id := range c.Configs {
		c.Open(id)
	}
	c.Propose("after the restart")
	c.Agree(22)
	for id, disk := range disks {
		if disk.Restores != 0 {
			t.Errorf("node %d: %d states were restored, want none", id, disk.Restores)
		}
	}
}

// TestOnDiskThatLostItsState replays the log if that is complete. It does not start if entries are
// purged and no other node could send them.
func TestOnDiskThatLostItsState(t *testing.T) {
	t.Parallel()
	o, disks := testbed.OnDisks(testbed.Options{Nodes: 1, TCP: true, Adjust: func(cfg *engine.Config) { testbed.ManualSnapshots(cfg); cfg.Keep = engine.LogKeep{Entries: 1000} }})
	c := testbed.Start(t, o)
	for n := range 20 {
		c.Propose(fmt.Sprint(n))
	}
	c.Snapshot(1)
	c.Close(1)
	delete(disks, 1)
	c.Open(1)
	c.Propose("x")
	c.Agree(21)
	c.Snapshot(1)
	if err := c.Nodes[1].Trigger().Purge(t.Context(), 10); err != nil {
		t.Fatal(err)
	}
	c.Close(1)
	delete(disks, 1)
	sm, _ := o.Machine(1)
	if _, err := engine.Open(c.Configs[1], sm); !errors.Is(err, codec.ErrCorrupt) || !strings.Contains(err.Error(), "there is no other voter to send one") {
		t.Fatalf("after its state was lost: %v, want what is missing", err)
	}
}
