package snapshots

import (
	"bytes"
	"errors"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/pipeline"
)

// TestImportHostStates: each state becomes its group, and an export keeps its group, index and
// time.
func TestImportHostStates(t *testing.T) {
	t.Parallel()
	must := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	config := func() engine.HostConfig {
		cfg := engine.Config{NodeID: 1, ClusterID: "test", Dir: t.TempDir(), Listen: loopback.Address(t)}
		testbed.ShortTimeouts(&cfg)
		return engine.HostConfig{Config: cfg}
	}
	state := func(group engine.GroupID, at engine.Index, data string) engine.GroupState {
		sm, _ := testbed.KeptMachine(1)
		return engine.GroupState{Group: group, StateMachine: sm, State: bytes.NewReader(testbed.ForeignState(t, data)), At: at}
	}
	// write checks the index of a group's first write, and returns an export that includes it.
	write := func(cfg engine.HostConfig, group engine.GroupID, above engine.Index, want ...string) *engine.Exported {
		t.Helper()
		host, err := engine.OpenHost(cfg)
		must(err)
		defer host.Close()
		sm, register := testbed.KeptMachine(1)
		node, err := host.Open(group, engine.GroupConfig{}, sm)
		must(err)
		_, err = node.WaitLeader(t.Context())
		must(err)
		result, err := node.Propose(t.Context(), []byte("new"))
		must(err)
		if result.LogID.Index <= above || !slices.Equal(register.Datas, want) {
			t.Errorf("group %d has %q after entry %v, want %q and an index above %d", group, register.Datas, result.LogID, want, above)
		}
		dir := filepath.Join(t.TempDir(), "export")
		_, err = node.Export(t.Context(), dir)
		must(err)
		export, err := engine.OpenExport(dir)
		must(err)
		t.Cleanup(func() { _ = export.Close() })
		return export
	}

	cfg := config()
	for _, states := range [][]engine.GroupState{nil, {state(0, 1, "a")}, {state(2, 1, "a"), state(2, 1, "b")}} {
		if err := engine.ImportHostStates(cfg, cfg.Listen, states...); !errors.As(err, new(*engine.ArgumentError)) {
			t.Errorf("%d states without distinct groups: %v, want an ArgumentError", len(states), err)
		}
	}
	must(engine.ImportHostStates(cfg, cfg.Listen, state(5, 500, "five"), state(2, 200, "two")))
	write(cfg, 2, 200, "two", "new")
	cfg.EntryTime = time.Second
	export := write(cfg, 5, 500, "five", "new")

	cfg = config()
	sm, _ := testbed.KeptMachine(1)
	must(engine.ImportState(cfg.Config, sm, export, 1, cfg.Listen))
	kept, err := pipeline.OnlyTime(write(cfg, 5, export.Info().Base.ID.Index, "five", "new", "new").Sessions())
	if err != nil || kept == nil {
		t.Errorf("without EntryTime, the new cluster has no time, want that of the export: %v", err)
	}
}
