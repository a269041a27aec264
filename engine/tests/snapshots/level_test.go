package snapshots

import (
	"path/filepath"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestNewClusterKeepsTheLevelOfItsTime: every version writes the same first
// membership for an export. Data on the old members needs no level there.
func TestNewClusterKeepsTheLevelOfItsTime(t *testing.T) {
	t.Parallel()
	old, export := t.TempDir(), filepath.Join(t.TempDir(), "export")
	node := testbed.OpenAloneIn(t, old, &testbed.Blob{}, func(cfg *engine.Config) {
		cfg.EntryTime, cfg.MemberData = time.Second, "data"
		cfg.ProtocolLevel = 5
	})
	testbed.Until(t, "level 3", func() bool { return node.Membership().Level == 3 })
	testbed.Put(t, node, []byte("x"))
	if _, err := node.Export(t.Context(), export); err != nil {
		t.Fatal(err)
	}
	if err := node.Close(); err != nil {
		t.Fatal(err)
	}

	const address = "127.0.0.1:7001"
	m := engine.NewMembership(engine.Node{ID: 1, Address: address})
	recovers := func(cfg engine.Config) error { return engine.Recover(cfg, engine.StoppedNode{Dir: old}, address) }
	imports := func(cfg engine.Config) error { return engine.Import(cfg, export, m) }
	for name, x := range map[string]struct {
		create func(engine.Config) error
		want   engine.Level
	}{
		"Recover":           {recovers, 2},
		"Import":            {imports, 2},
		"ImportWithoutTime": {func(cfg engine.Config) error { return engine.ImportWithoutTime(cfg, export, m) }, 1},
	} {
		cfg := engine.Config{NodeID: 1, ClusterID: "second", Dir: t.TempDir(), Listen: address}
		if err := x.create(cfg); err != nil {
			t.Fatal(name, err)
		}
		data, err := engine.StoppedNode{Dir: cfg.Dir}.Examine()
		if got := data.Membership.RequiredLevel(); err != nil || got != x.want {
			t.Errorf("%s: level %d and error %v, want level %d", name, got, err, x.want)
		}
	}
}
