package storage

import (
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/wal"
	"github.com/millrace/millrace/wal/vfs"
)

// fullFS has no free space.
type fullFS struct{ vfs.OS }

func (fullFS) FreeBytes(string) (int64, error) { return 0, nil }

// A start that has failed frees space, but not in directories that another node has open.
func TestFreeWhileClosedRespectsTheLock(t *testing.T) {
	t.Parallel()
	c := Config{WAL: wal.Config{ClusterID: "test", Dir: t.TempDir()}, SnapshotDir: t.TempDir(), SnapshotFS: fullFS{}}
	temp := filepath.Join(c.SnapshotDir, "1", "own.TEMP")
	if err := os.Mkdir(filepath.Dir(temp), 0o700); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(temp, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	lock, err := c.SnapshotFS.Lock(filepath.Join(c.SnapshotDir, "LOCK"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if c.freeWhileClosed() {
		t.Error("it has deleted a file in a locked directory")
	}
	if err := lock.Close(); err != nil {
		t.Fatal(err)
	}
	first, second := c.freeWhileClosed(), c.freeWhileClosed()
	if _, err := os.Stat(temp); !first || second || err == nil {
		t.Errorf("two calls return %v and %v, and the file: %v; want one call to delete it", first, second, err)
	}
}
