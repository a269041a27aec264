package membership

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal"
)

// runAlone opens a host under a fixed ID, which rules out repairs, and creates a group on it alone.
func runAlone(t *testing.T, cfg engine.Config, group engine.GroupID, sm engine.StateMachine) {
	t.Helper()
	cfg.NodeID, cfg.Join, cfg.JoinExpect = 1, nil, 0
	h, err := engine.OpenHost(engine.HostConfig{Config: testbed.PlaceAlone(t, cfg)})
	must(t, err)
	defer func() { must(t, h.Close()) }()
	r, err := h.Open(group, engine.GroupConfig{}, sm)
	must(t, err)
	must(t, r.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: r.Addr()})))
}

// hostRefuses checks that a host does not open, and says why.
func hostRefuses(t *testing.T, cfg engine.Config, why string) {
	t.Helper()
	h, err := engine.OpenHost(engine.HostConfig{Config: testbed.PlaceAlone(t, cfg)})
	if err == nil {
		t.Fatalf("the host opened; closing it: %v", h.Close())
	}
	if !strings.Contains(err.Error(), why) {
		t.Errorf("error %q, want %q", err, why)
	}
}

// TestGroupListFollowsTheLog: a repair must know all groups, whichever program opened the log last.
func TestGroupListFollowsTheLog(t *testing.T) {
	t.Parallel()
	j := newJoining(t, 3, 3)
	cfg := j.config(0)
	refused := func(why string) {
		t.Helper()
		j.flip(0)
		hostRefuses(t, cfg, why)
		j.flip(0) // back
	}
	runAlone(t, cfg, 1, testbed.NewRegister())
	log, err := wal.Open(wal.Config{Dir: cfg.Dir, ClusterID: cfg.ClusterID, Node: 1}) // it keeps no list
	must(t, err)
	must(t, log.Close())
	refused("its groups are unknown")

	r, err := engine.Open(cfg, testbed.NewDiskRegister(new(testbed.RegisterDisk)))
	must(t, err)
	must(t, r.Close())
	refused("group 1 keeps its state on disk")
}

// TestStateOnDiskForbidsEveryRepair: also if the log is gone, and for a single node.
func TestStateOnDiskForbidsEveryRepair(t *testing.T) {
	t.Parallel()
	j := newJoining(t, 3, 3)
	cfg := j.config(0)
	runAlone(t, cfg, 1, testbed.NewDiskRegister(new(testbed.RegisterDisk)))
	must(t, errors.Join(
		os.Remove(filepath.Join(cfg.Dir, "IDENTITY")),
		os.RemoveAll(filepath.Join(cfg.Dir, "wal")),
		os.WriteFile(filepath.Join(cfg.Dir, "JOIN"), nil, 0o600), // a trace of the log
	))
	hostRefuses(t, cfg, "GROUP-1.manual")
	err := j.fails(cfg)
	if !strings.Contains(err.Error(), "GROUP-1.manual") {
		t.Errorf("as a single node: %v, want an error that names the file", err)
	}
}
