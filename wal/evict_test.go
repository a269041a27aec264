package wal

import (
	"io/fs"
	"slices"
	"syscall"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// evictions records the files that are asked to leave the cache, and answers with err if it is set.
type evictions struct {
	vfs.FS
	names []string
	err   error
}

type evictedFile struct {
	vfs.File
	name string
	disk *evictions
}

func (e *evictions) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := e.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return evictedFile{f, name, e}, nil
}

func (f evictedFile) Evict() error {
	f.disk.names = append(f.disk.names, f.name)
	if f.disk.err != nil {
		return f.disk.err
	}
	return f.File.(interface{ Evict() error }).Evict()
}

// restartedWorld returns a log that has read several segments at Open, and their number.
func restartedWorld(t *testing.T) (w *world, disk *evictions, scanned int) {
	t.Helper()
	w = newWorldOf(1)
	w.cfg.Writes, w.cfg.SpareBytes = WritesAuto, 10*w.cfg.SegmentBytes
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	for range 12 {
		w.groups[0].append(1, 900)
		w.pump()
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
	scanned = len(w.log.catalog.segments)
	disk = &evictions{FS: w.mem}
	w.fault = vfstest.NewFault(disk)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	return w, disk, scanned
}

// reuseAll writes and purges until each file could have been reused, and cuts the power after each
// purge.
func reuseAll(t *testing.T, w *world, scanned int) {
	t.Helper()
	for w.log.Stats().ReclaimedSegments < int64(3*scanned) {
		for range 4 {
			w.groups[0].append(1, 900)
			w.pump()
		}
		w.groups[0].purge(1)
		w.pump()
		if err := w.groups[0].err; err != nil {
			t.Fatal(err)
		}
		if err := w.survives(w.mem.Crash(vfstest.Crash{})); err != nil {
			t.Fatal(err)
		}
	}
}

// A system that refuses the hint must not lose the files for reuse.
func TestScannedSegmentsLeaveTheCacheBeforeReuse(t *testing.T) {
	t.Parallel()
	for _, answer := range []error{nil, syscall.EPERM} {
		w, disk, scanned := restartedWorld(t)
		if disk.err = answer; len(disk.names) > 0 {
			t.Fatalf("%v left the cache before the replay", disk.names)
		}
		reused := 0
		w.fault.Before(func(o vfstest.Op, name string) {
			if o == vfstest.OpRename && slices.Contains(disk.names, name) {
				reused++
			}
		})
		reuseAll(t, w, scanned)
		if len(disk.names) != scanned || reused != scanned {
			t.Errorf("answer %v: %d files were evicted and %d of them reused, want the %d that Open read",
				answer, len(disk.names), reused, scanned)
		}
	}
}

// After a failed sync the disk may still have an old record at the start of the file.
func TestScannedSegmentIsDeletedIfItsSyncFails(t *testing.T) {
	t.Parallel()
	w, disk, scanned := restartedWorld(t)
	var failed []string
	fails, removed := false, 0
	w.fault.Before(func(o vfstest.Op, name string) {
		fails = o == vfstest.OpSync && len(failed) < scanned && within("(*spares).renew")
		switch {
		case slices.Contains(failed, name) && o == vfstest.OpRemove:
			removed++
		case slices.Contains(failed, name):
			t.Errorf("%v %s after its sync has failed", o, name)
		case fails:
			failed = append(failed, name)
		}
	})
	w.fault.InjectIf(vfstest.OpSync, func() bool { return fails }, vfstest.Fail, syscall.EIO)
	reuseAll(t, w, scanned)
	if removed != scanned || len(disk.names) > 0 {
		t.Errorf("%d files were deleted and %d evicted, want %d and none", removed, len(disk.names), scanned)
	}
}
