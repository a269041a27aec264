package snapshots

import (
	"errors"
	"os"
	"slices"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// TestRemoveSparesOtherFiles: an operator has kept a copy and a folder among the snapshots of a
// group.
func TestRemoveSparesOtherFiles(t *testing.T) {
	const snapshot = "00000000000000000009-00000000000000000001-00000000000000000002-0123456789abcdef.snapshot"
	disk := vfs.NewMem()
	err := vfs.MkdirAll(disk, "/snapshots/7/checked", 0o700)
	for _, name := range []string{snapshot, snapshot + ".1.broken", snapshot + ".copy", SpoolName, ownName} {
		_, created := disk.OpenFile("/snapshots/7/"+name, os.O_CREATE|os.O_WRONLY, 0o600)
		err = errors.Join(err, created)
	}
	cfg := Config{FS: disk, Dir: "/snapshots", Group: 7}
	if err := errors.Join(err, disk.SyncDir("/snapshots/7"), cfg.Remove()); err != nil {
		t.Fatal(err)
	}
	left, err := disk.Crash(vfstest.LoseAll()).ReadDir("/snapshots/7")
	if want := []string{snapshot + ".copy", "checked"}; err != nil || !slices.Equal(left, want) {
		t.Errorf("after a power cut there are %q, %v; want %q", left, err, want)
	}
}

// TestRemoveTellsKeptFromFailed: a refused deletion can wait, unlike a failed sync.
func TestRemoveTellsKeptFromFailed(t *testing.T) {
	for op, kept := range map[vfstest.Op]bool{vfstest.OpRemove: true, vfstest.OpSyncDir: false} {
		disk := vfstest.NewFault(vfs.NewMem())
		if err := vfs.MkdirAll(disk, "/snapshots/7", 0o700); err != nil {
			t.Fatal(err)
		}
		disk.Inject(op, 1, vfstest.Fail, os.ErrPermission)
		cfg := Config{FS: disk, Dir: "/snapshots", Group: 7}
		if err := cfg.Remove(); err == nil || errors.Is(err, ErrKept) != kept {
			t.Errorf("%v fails: %v", op, err)
		}
	}
}
