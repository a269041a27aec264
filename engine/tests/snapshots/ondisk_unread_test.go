package snapshots

import (
	"io"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// A node whose state is on disk starts without reading the state in its snapshot, so damage to it
// must be noticed by whatever reads it later.
func TestSnapshotThatWasNotReadAtTheStartIsVerifiedWhenUsed(t *testing.T) {
	const writes = 20
	for name, use := range map[string]func(*testing.T, *testbed.Cluster, *testbed.RegisterDisk){
		"export": func(t *testing.T, c *testbed.Cluster, _ *testbed.RegisterDisk) {
			dir := filepath.Join(t.TempDir(), "export")
			if _, err := c.Nodes[1].ExportStale(t.Context(), dir); err != nil {
				t.Fatal(err)
			}
			export, err := engine.OpenExport(dir)
			if err != nil {
				t.Fatal(err)
			}
			defer export.Close()
			if _, err := io.Copy(io.Discard, export); err != nil {
				t.Error(err)
			}
		},
		"transfer": func(t *testing.T, c *testbed.Cluster, _ *testbed.RegisterDisk) {
			c.Open(3)
			c.Agree(writes)
		},
		"restore": func(t *testing.T, c *testbed.Cluster, disk *testbed.RegisterDisk) {
			c.Close(1)
			*disk = testbed.RegisterDisk{}
			c.Open(1)
			if n := c.Machines[1].Len(); n != 0 {
				t.Errorf("%d writes were restored", n)
			}
		},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			o, disks := testbed.OnDisks(testbed.Options{Nodes: 3, Adjust: func(cfg *engine.Config) {
				testbed.Still(cfg)
				cfg.SnapshotChunkBytes, cfg.NoTransferOnClose = 1<<10, true
			}})
			c := testbed.Start(t, o)
			c.Close(3)
			c.Fill(writes)
			c.Purge(1) // also syncs the state machine
			if _, err := c.Nodes[1].Barrier(t.Context()); err != nil {
				t.Fatal(err)
			}
			if _, err := c.Nodes[1].WriteExport(t.Context(), io.Discard); err != nil {
				t.Fatal(err)
			}
			c.Close(2)
			c.Close(1)
			file := slices.Max(c.SnapshotFiles(1))
			testbed.Damage(t, file)
			isSetAside := func() bool {
				broken, _ := filepath.Glob(filepath.Join(filepath.Dir(file), "*.broken"))
				return len(broken) > 0
			}

			c.Open(1)
			if isSetAside() {
				t.Fatal("the start has found the damage, so it has read the state")
			}
			use(t, c, disks[1])
			if !isSetAside() {
				t.Error("the damaged snapshot was not set aside")
			}
		})
	}
}
