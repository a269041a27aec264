package main

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/lni/dragonboat/v4"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/cluster_benchmark/target/targettest"
)

func onDisk() setting.Scenario {
	return setting.Scenario{
		Target: setting.DragonboatPebbleState, Nodes: 3, Groups: 1, Clients: 8, Inflight: 2, Batch: 1, Payload: 128,
		Store: setting.StoreWAL, Net: setting.NetTCP,
	}
}

func TestStateInPebble(t *testing.T) {
	s := onDisk()
	targettest.Form(t, withDatabase().Start, s, false)
	s.Processes, s.Connections = true, 4
	targettest.Form(t, withDatabase().Start, s, false)
}

func TestStateInPebbleNeedsALogOnDisk(t *testing.T) {
	s := onDisk()
	s.Store = setting.StoreMemory
	if _, err := withDatabase().Open(t.Context(), s, target.Site{Dir: t.TempDir()}); !errors.Is(err, target.ErrUnsupported) {
		t.Errorf("got %v, want %v", err, target.ErrUnsupported)
	}
}

// TestSnapshotFlushesPebble checks that a write reaches the database, and that a snapshot makes it
// durable. A target that skipped either would do less work than millrace-pebble.
func TestSnapshotFlushesPebble(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, site := onDisk(), target.Site{Dir: t.TempDir()}
	s.Nodes, s.Payload = 1, 1
	opened, err := withDatabase().Open(ctx, s, site)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := opened.Close(); err != nil {
			t.Error(err)
		}
	}()
	n := opened.(*cluster).Nodes[0]
	if _, err := n.Propose(ctx, []byte("x")); err != nil {
		t.Fatal(err)
	}
	if events, err := n.db.Page(1); err != nil || len(events) != 1 || string(events[0].Data) != "x" {
		t.Errorf("the database holds %v, %v; want the write", events, err)
	}
	if _, err := n.host.SyncRequestSnapshot(ctx, n.group, dragonboat.SnapshotOption{}); err != nil {
		t.Fatal(err)
	}
	if tables, _ := filepath.Glob(filepath.Join(site.NodeDir(1), "state", "*.sst")); len(tables) == 0 {
		t.Error("the database has no table after a snapshot")
	}
}
