package membership

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestEmptyLogBesideOldSnapshots: the volume of the log is not mounted, but that of the snapshots
// is. The only member must not lead with an old state. With the volume it has everything again;
// without it, a new cluster can be created from the snapshot.
func TestEmptyLogBesideOldSnapshots(t *testing.T) {
	t.Parallel()
	snapshots := filepath.Join(t.TempDir(), "snapshots")
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		if cfg.ClusterID == "test" {
			cfg.SnapshotDir = snapshots
		}
	}})
	c := testbed.Start(t, o)
	testbed.Until(t, "the membership to name the disk", func() bool { return !c.Nodes[1].Membership().Nodes[0].Incarnation.IsZero() })
	c.Propose("in the snapshot")
	c.Snapshot(1)
	c.Propose("later")
	c.Close(1)
	dir := c.Configs[1].Dir
	if err := os.Rename(dir, dir+"-volume"); err != nil {
		t.Fatal(err)
	}
	for range 2 { // the first one leaves an empty log
		_, err := engine.Open(c.Configs[1], machineOf(o))
		var other *engine.IncarnationError
		if !errors.As(err, &other) || other.Node != 1 || !strings.Contains(err.Error(), "mount the volume") {
			t.Fatalf("Open beside an empty log: %v", err)
		}
	}

	cfg := c.Configs[1]
	cfg.ClusterID, cfg.Dir, cfg.SnapshotDir = "recovered", filepath.Join(t.TempDir(), "new"), ""
	if err := engine.Recover(cfg, engine.StoppedNode{Dir: dir, SnapshotDir: snapshots}, cfg.Listen); err != nil {
		t.Fatal(err)
	}
	machines, _ := testbed.Kept(testbed.Options{Nodes: 1, TCP: true})
	r := testbed.New(t, machines)
	r.Configs[1] = cfg
	r.Open(1)
	r.Propose("new")
	if got := r.Machines[1].Datas; !slices.Equal(got, []string{"in the snapshot", "new"}) {
		t.Errorf("the recovered node holds %q", got)
	}
	r.Close(1)

	if err := errors.Join(os.RemoveAll(dir), os.Rename(dir+"-volume", dir)); err != nil {
		t.Fatal(err)
	}
	c.Open(1)
	c.Propose("again")
	if got := c.Machines[1].Datas; !slices.Equal(got, []string{"in the snapshot", "later", "again"}) {
		t.Errorf("with its volume the node holds %q", got)
	}
}

// TestImportForTheMembersOfAnotherCluster: a program may import with the membership that it read
// from the old cluster, including the incarnations there.
func TestImportForTheMembersOfAnotherCluster(t *testing.T) {
	testbed.Virtually(t, testImportForTheMembersOfAnotherCluster)
}

func testImportForTheMembersOfAnotherCluster(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, TCP: true, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("old")
	testbed.Until(t, "the membership to name the disk", func() bool { return !c.Nodes[1].Membership().Nodes[0].Incarnation.IsZero() })
	m := c.Nodes[1].Membership().Membership
	export := filepath.Join(t.TempDir(), "export")
	if _, err := c.Nodes[1].Export(t.Context(), export); err != nil {
		t.Fatal(err)
	}
	c.Close(1)
	cfg := c.Configs[1]
	cfg.ClusterID, cfg.Dir = "imported", filepath.Join(t.TempDir(), "new")
	if err := engine.Import(cfg, export, m); err != nil {
		t.Fatal(err)
	}
	c.Configs[1] = cfg
	c.Open(1)
	c.Propose("new")
	if got := c.Machines[1].Datas; !slices.Equal(got, []string{"old", "new"}) {
		t.Errorf("the state is %q", got)
	}
}

func machineOf(o testbed.Options) engine.StateMachine {
	sm, _ := o.Machine(1)
	return sm
}
