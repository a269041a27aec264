package storage

import (
	"bytes"
	"log/slog"
	"os"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/space"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Files of a removed group that can't be deleted don't stop the host, but keep that group from
// opening again.
func TestRemovedGroupWithHeldFiles(t *testing.T) {
	t.Parallel()
	disk := vfstest.NewFault(vfs.NewMem())
	disk.InjectIf(vfstest.OpRemove, func() bool { return true }, vfstest.Fail, os.ErrPermission)
	var logged bytes.Buffer
	s := &Storage{
		cfg:           Config{SnapshotLogger: slog.New(slog.NewTextHandler(&logged, nil))},
		snapshotPlace: space.Place{FS: disk, Dir: "/snapshots"},
	}
	defer s.stopDeleting(7)
	if err := s.deleteRemoved(7); err != nil || logged.Len() == 0 {
		t.Errorf("%v, logged %q; want only a warning", err, &logged)
	}
	if (&Group{storage: s, id: 7}).DeleteSnapshots() == nil {
		t.Error("the group could start with its former snapshots")
	}
}

// A removal that leaves files says so, and deletes them later, unless the group has returned by
// then.
func TestRemovalReportsHeldFilesAndGoesOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		var released atomic.Bool
		disk := vfstest.NewFault(vfs.NewMem())
		disk.InjectIf(vfstest.OpRemove, func() bool { return !released.Load() }, vfstest.Fail, os.ErrPermission)
		s := &Storage{snapshotPlace: space.Place{FS: disk, Dir: "/snapshots"}, members: map[codec.GroupID]*Member{}}
		for group, dir := range map[codec.GroupID]string{7: "/snapshots/7", 8: "/snapshots/8"} {
			if err := vfs.MkdirAll(disk, dir, 0o700); err != nil {
				t.Fatal(err)
			}
			if s.Removed(group) == nil {
				t.Errorf("group %d: no error, although its files are left", group)
			}
		}
		time.Sleep(time.Minute)
		s.Group(8)
		released.Store(true)
		time.Sleep(2 * deleteAgainAfter)
		if left, err := disk.ReadDir("/snapshots"); err != nil || len(left) != 1 || left[0] != "8" {
			t.Errorf("%v are left (%v), want only the group that has returned", left, err)
		}
	})
}
