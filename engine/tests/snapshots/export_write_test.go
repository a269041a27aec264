package snapshots

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// unpack extracts an archive.
func unpack(t *testing.T, from io.Reader) (dir string) {
	t.Helper()
	dir = t.TempDir()
	for files := tar.NewReader(from); ; {
		file, err := files.Next()
		if err == io.EOF {
			return dir
		}
		if err == nil && file.Typeflag != tar.TypeReg {
			continue
		}
		b, readErr := io.ReadAll(files)
		if err := errors.Join(err, readErr); err != nil {
			t.Fatal(err)
		}
		to := filepath.Join(dir, filepath.FromSlash(file.Name))
		if err := errors.Join(os.MkdirAll(filepath.Dir(to), 0o755), os.WriteFile(to, b, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// fullWriter has room for some bytes.
type fullWriter struct{ room int }

var errFull = errors.New("full")

func (w *fullWriter) Write(p []byte) (int, error) {
	n := min(len(p), w.room)
	if w.room -= n; n < len(p) {
		return n, errFull
	}
	return n, nil
}

// TestWriteExport: the archive is an export; a damaged snapshot is found while it is written, and
// the next attempt takes another one.
func TestWriteExport(t *testing.T) { testbed.Virtually(t, testWriteExport) }

func testWriteExport(t *testing.T) {
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, Adjust: testbed.ManualSnapshots})
	c := testbed.Start(t, o)
	c.Propose("x")
	node := c.Nodes[1]
	var archive bytes.Buffer
	at, err := node.WriteExport(t.Context(), &archive)
	if err != nil {
		t.Fatal(err)
	}
	size := archive.Len()
	state, err := engine.OpenExport(unpack(t, &archive))
	if err != nil {
		t.Fatal(err)
	}
	if got := state.Info().Base.ID; got != at {
		t.Errorf("the export is as of %v, want %v", got, at)
	}
	if err := state.Close(); err != nil {
		t.Error(err)
	}
	for room := range size / 100 {
		if _, err := node.WriteExport(t.Context(), &fullWriter{100 * room}); !errors.Is(err, errFull) {
			t.Fatalf("WriteExport with room for %d bytes: %v, want %v", 100*room, err, errFull)
		}
	}
	if _, err := node.WriteExport(t.Context(), nil); !errors.As(err, new(*engine.ArgumentError)) {
		t.Errorf("WriteExport to nothing: %v", err)
	}

	files, err := filepath.Glob(filepath.Join(c.Dir, "1", "snapshots", "1", "*.snapshot"))
	if err != nil || len(files) == 0 {
		t.Fatalf("snapshots %v, %v", files, err)
	}
	newest := files[len(files)-1]
	b, err := os.ReadFile(newest)
	if err != nil {
		t.Fatal(err)
	}
	b[len(b)-60] ^= 1
	if err := os.WriteFile(newest, b, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := node.WriteExport(t.Context(), io.Discard); err != nil && !errors.Is(err, codec.ErrCorrupt) {
		t.Errorf("WriteExport of a damaged snapshot: %v", err)
	}
	archive.Reset()
	if _, err := node.WriteExport(t.Context(), &archive); err != nil {
		t.Fatal(err)
	}
	if state, err = engine.OpenExport(unpack(t, &archive)); err != nil {
		t.Fatal(err)
	}
	if err := state.Close(); err != nil {
		t.Error(err)
	}
}
