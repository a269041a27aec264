package snapshots

import (
	"bufio"
	"bytes"
	"errors"
	"io"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal/vfs"
)

// withSource is a state machine whose snapshots come from one source.
type withSource struct {
	*testbed.Blob
	source engine.SnapshotSource
}

func (s withSource) Snapshot() (engine.SnapshotSource, error) { return s.source, nil }

// unflushed writes its state through a buffer of that size, and forgets to flush.
type unflushed int

func (size unflushed) WriteTo(w io.Writer) (int64, error) {
	n, err := bufio.NewWriterSize(w, int(size)).WriteString("state")
	return int64(n), err
}

func (unflushed) Close() error { return nil }

func TestUnflushedSnapshotIsWholeOrFails(t *testing.T) {
	t.Parallel()
	asFunc := func(source unflushed) engine.SnapshotFunc {
		return func(w io.Writer) error { return testbed.Err(source.WriteTo(w)) }
	}
	for name, c := range map[string]struct {
		source engine.SnapshotSource
		fails  string
	}{
		"a usual buffer":                 {source: unflushed(4096)},
		"a large buffer":                 {source: unflushed(1 << 20), fails: "it reported 5 bytes, but wrote 0"},
		"a function with a large buffer": {source: asFunc(1 << 20)},
	} {
		node := testbed.OpenAlone(t, withSource{new(testbed.Blob), c.source}, func(*engine.Config) {})
		testbed.Put(t, node, []byte("a"))
		dir := filepath.Join(t.TempDir(), "export")
		_, err := node.Export(t.Context(), dir)
		if c.fails != "" {
			if err == nil || !strings.Contains(err.Error(), c.fails) || node.Metrics().Snapshots.Purged.Index != 0 {
				t.Errorf("%s: %v, want %q and a whole log", name, err, c.fails)
			}
			continue
		}
		if err != nil {
			t.Fatalf("%s: %v", name, err)
		}
		export, err := engine.OpenExport(dir)
		if err != nil {
			t.Fatal(err)
		}
		state, err := io.ReadAll(export)
		if err = errors.Join(err, export.Close()); err != nil || !bytes.Equal(state, []byte("state")) {
			t.Errorf("%s: the snapshot has %q, %v", name, state, err)
		}
	}
}

// TestDurableLogNeedsASnapshotDir: a snapshot in memory would replace durable entries.
func TestDurableLogNeedsASnapshotDir(t *testing.T) {
	t.Parallel()
	open := func(sm engine.StateMachine, dir string, fs vfs.FS) error {
		log := testbed.OpenFileLog(t, engine.Config{NodeID: 1, ClusterID: "test", Dir: t.TempDir()})
		defer log.Close()
		node, err := engine.Open(engine.Config{
			NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation()),
			SnapshotDir: dir, SnapshotFS: fs,
		}, sm)
		if err != nil {
			return err
		}
		return node.Close()
	}
	if refusal, ok := errors.AsType[*engine.ConfigError](open(new(testbed.Blob), "", nil)); !ok || refusal.Field != "SnapshotDir" {
		t.Errorf("without a directory: %v", refusal)
	}
	if err := open(new(testbed.Blob), "/snapshots", vfs.NewVolatile()); err != nil {
		t.Errorf("with snapshots in memory, on purpose: %v", err)
	}
	if err := open(testbed.NewRegister(), "", nil); err != nil {
		t.Errorf("with a state machine that takes no snapshots: %v", err)
	}
}
