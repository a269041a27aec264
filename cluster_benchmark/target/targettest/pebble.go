package targettest

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// StateInPebble describes a target whose state machine is the database of millrace-pebble.
type StateInPebble struct {
	// Name is the target's name.
	Name string
	// Open opens it, in this process or with a process per node.
	Open Open
	// LogCounts says that the counters of its log count something.
	LogCounts bool
	// Stored returns the writes in the database of the target's only node.
	Stored func(target.Target) ([]string, error)
	// Snapshot makes that node take a snapshot, and waits for it.
	Snapshot func(context.Context, target.Target) error
}

// Test runs the tests that all such targets share.
func (p StateInPebble) Test(t *testing.T) {
	t.Run("forms", func(t *testing.T) {
		s := p.scenario()
		Form(t, p.Open, s, p.LogCounts)
		s.Processes, s.Connections = true, 4
		Form(t, p.Open, s, p.LogCounts)
	})
	t.Run("needs a log on disk", func(t *testing.T) {
		s := p.scenario()
		s.Store = setting.StoreMemory
		if _, err := p.Open(t.Context(), s, target.Site{Dir: t.TempDir()}); !errors.Is(err, target.ErrUnsupported) {
			t.Errorf("got %v, want %v", err, target.ErrUnsupported)
		}
	})
	t.Run("a snapshot flushes", p.snapshotFlushes)
}

func (p StateInPebble) scenario() setting.Scenario {
	return setting.Scenario{
		Target: p.Name, Nodes: 3, Groups: 1, Clients: 8, Inflight: 2, Batch: 1, Payload: 128,
		Store: setting.StoreWAL, Net: setting.NetTCP,
	}
}

// snapshotFlushes checks that a write reaches the database, and that a snapshot makes it durable.
// A target that skipped either would do less work than millrace-pebble.
func (p StateInPebble) snapshotFlushes(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	s, site := p.scenario(), target.Site{Dir: t.TempDir()}
	s.Nodes, s.Payload = 1, 1
	opened, err := p.Open(ctx, s, site)
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := opened.Close(); err != nil {
			t.Error(err)
		}
	}()
	leader, err := opened.Proposer()
	if err != nil {
		t.Fatal(err)
	}
	if _, err := leader.Propose(ctx, []byte("x")); err != nil {
		t.Fatal(err)
	}
	if writes, err := p.Stored(opened); err != nil || len(writes) != 1 || writes[0] != "x" {
		t.Errorf("the database holds %q, %v; want the write", writes, err)
	}
	if err := p.Snapshot(ctx, opened); err != nil {
		t.Fatal(err)
	}
	if tables, _ := filepath.Glob(filepath.Join(site.NodeDir(1), "state", "*.sst")); len(tables) == 0 {
		t.Error("the database has no table after a snapshot")
	}
}
