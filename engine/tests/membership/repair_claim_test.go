package membership

import (
	"errors"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/wal"
)

// TestDataVolumeIsMountedLate: a node has joined in the bare mount point, and has taken a snapshot.
// After the mount, the old log must not start from that.
func TestDataVolumeIsMountedLate(t *testing.T) {
	testbed.Virtually(t, testDataVolumeIsMountedLate)
}

func testDataVolumeIsMountedLate(t *testing.T) {
	j := formed(t, snapshotsApart)
	old, err := wal.NodeOf(j.data(2))
	must(t, err)
	volume := filepath.Join(j.dir, "volume")
	must(t, os.Rename(j.data(2), volume))
	j.startKept(2)
	j.await()
	r := j.nodes[2]
	must(t, testbed.Err(r.Wait(t.Context(), engine.When("the membership without the old node", func(m engine.Metrics) bool {
		now := r.Membership()
		_, listed := now.Node(old)
		return !listed && m.Applied >= now.LogID.Index
	}))))
	must(t, testbed.Err(r.Trigger().Snapshot(t.Context())))
	j.lose(2)
	must(t, os.Rename(volume, j.data(2)))

	named := j.config(2)
	named.NodeID = old
	before := testbed.Contents(t, named.SnapshotDir)
	const why = "the snapshots were taken with another log"
	err = j.fails(named)
	if !errors.Is(err, wal.ErrNoLog) || !strings.Contains(err.Error(), why) {
		t.Errorf("under its old ID: %v, want an error about the snapshots", err)
	}
	hostRefuses(t, named, why)
	if !maps.Equal(before, testbed.Contents(t, named.SnapshotDir)) {
		t.Error("a refused start has changed the snapshots")
	}

	j.startKept(2)
	if j.nodes[2].NodeID() == old {
		t.Fatal("the node has not repaired itself")
	}
	j.await()
}

// TestClaimIsOutOfDate: a version before 0.5 leaves the claim alone when it replaces the log. The
// node keeps its ID, and a directory that has only a claim counts as empty.
func TestClaimIsOutOfDate(t *testing.T) { testbed.Virtually(t, testClaimIsOutOfDate) }

func testClaimIsOutOfDate(t *testing.T) {
	j := formed(t, snapshotsApart)
	cfg := j.config(2)
	id, err := wal.NodeOf(cfg.Dir)
	must(t, err)
	claims := func(dir string) []string {
		found, err := filepath.Glob(filepath.Join(dir, "LOG-*"))
		must(t, err)
		return found
	}
	own, stale := claims(cfg.SnapshotDir), "LOG-"+strings.Repeat("ab", 16)
	if len(own) != 1 {
		t.Fatalf("claims %q, want one", own)
	}
	must(t, os.Rename(own[0], filepath.Join(cfg.SnapshotDir, stale)))
	j.startKept(2)
	got := claims(cfg.SnapshotDir)
	if j.nodes[2].NodeID() != id || len(got) != 1 || got[0] != own[0] {
		t.Errorf("node %d with claims %q, want node %d with %q", j.nodes[2].NodeID(), got, id, own)
	}
	j.stop(2)

	from := engine.StoppedNode{Dir: cfg.Dir, SnapshotDir: cfg.SnapshotDir}
	to := engine.Config{
		NodeID: 1, ClusterID: "recovered", Listen: cfg.Listen,
		Dir: filepath.Join(j.dir, "new"), SnapshotDir: filepath.Join(j.dir, "new-snapshots"),
	}
	must(t, os.Mkdir(to.SnapshotDir, 0o700))
	must(t, os.WriteFile(filepath.Join(to.SnapshotDir, stale), nil, 0o600))
	must(t, engine.Recover(to, from, to.Listen))
	sm, _ := testbed.KeptMachine(0)
	r, err := j.open(to, sm)
	must(t, err)
	must(t, r.Close())
}
