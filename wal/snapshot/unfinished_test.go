package snapshot

import (
	"errors"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

type spareFiles func() bool

func (f spareFiles) FreeSpares() bool { return f() }

// tight opens a store on a disk with a settable free space.
func tight(t *testing.T, spares spareFiles) (*Store, *vfstest.Fault, *vfs.Mem) {
	t.Helper()
	mem := vfs.NewMem()
	disk := vfstest.NewFault(mem)
	s, err := Open(Config{FS: disk, Dir: "snapshots", Cluster: "c", Group: 1, Spares: spares})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = s.Close() })
	return s, disk, mem
}

func filesIn(t *testing.T, mem *vfs.Mem) (bytes int64) {
	t.Helper()
	names, err := mem.ReadDir("snapshots")
	if err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		info, err := mem.Stat("snapshots/" + name)
		if err != nil {
			t.Fatal(err)
		}
		bytes += info.Size
	}
	return bytes
}

func newest(index codec.Index) Meta {
	return Meta{Base: codec.LogBase{ID: codec.LogID{Leader: codec.LeaderID{Term: 1, Node: 1}, Index: index}}}
}

// TestSnapshotLeavesRoomForTheLog: a large snapshot fails before the disk is full, after it has
// used the space of files that matter less. A small one may be what frees space, and is always
// tried.
func TestSnapshotLeavesRoomForTheLog(t *testing.T) {
	t.Parallel()
	spares := 2
	var disk *vfstest.Fault
	s, disk, mem := tight(t, func() bool {
		spares--
		return spares >= 0
	})
	disk.SetFree(logBytes + syncBytes)
	state := make([]byte, 1<<20)
	take := func(index codec.Index, mebibytes int) error {
		w, err := s.Create(newest(index))
		if err != nil {
			t.Fatal(err)
		}
		for range mebibytes {
			if _, err := w.Write(state); err != nil {
				return err
			}
		}
		_, err = w.Commit()
		return err
	}
	if err := take(1, 9); err != nil || spares != 2 {
		t.Fatalf("with room for the log: %v, %d spare files", err, spares)
	}
	before := filesIn(t, mem)
	disk.SetFree(logBytes + syncBytes - 1)
	if err := take(2, 9); !errors.Is(err, syscall.ENOSPC) || spares != -1 {
		t.Errorf("without room for the log: %v, %d spare files", err, spares)
	}
	if after := filesIn(t, mem); after != before {
		t.Errorf("the failed snapshot left %d bytes", after-before)
	}
	if err := take(3, 1); err != nil {
		t.Errorf("a small one: %v", err)
	}
}

// TestSnapshotsGiveWay: when the log needs the space, snapshots that are written, received or were
// interrupted are given up, and complete ones stay.
func TestSnapshotsGiveWay(t *testing.T) {
	t.Parallel()
	s, _, mem := tight(t, nil)
	if s.GiveWay() {
		t.Error("an empty store gave way")
	}
	w, err := s.Create(newest(1))
	if err != nil {
		t.Fatal(err)
	}
	state := make([]byte, 1<<20)
	if _, err := w.Write(state); err != nil {
		t.Fatal(err)
	}
	whole, err := w.Commit()
	if err != nil {
		t.Fatal(err)
	}
	raw, err := s.OpenRaw(whole)
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	file := make([]byte, whole.Size)
	if _, err := raw.ReadAt(file, 0); err != nil {
		t.Fatal(err)
	}
	to, _, received := tight(t, nil)
	receive := func(bytes int64) *Receiver {
		r, err := to.Receive(whole.ID())
		if err != nil {
			t.Fatal(err)
		}
		if err := r.Write(r.Offset(), file[r.Offset():bytes]); err != nil {
			t.Fatal(err)
		}
		return r
	}
	active := receive(700_000)
	if !to.GiveWay() || filesIn(t, received) != 0 || to.GiveWay() {
		t.Errorf("%d bytes of a transfer are left", filesIn(t, received))
	}
	if err := active.Write(700_000, file[700_000:]); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("the transfer goes on with %v, want a full disk", err)
	}
	if err := receive(700_000).Close(); err != nil {
		t.Fatal(err)
	}
	if !to.GiveWay() || filesIn(t, received) != 0 {
		t.Errorf("%d bytes of an interrupted transfer are left", filesIn(t, received))
	}
	if _, err := receive(whole.Size).Finish(); err != nil {
		t.Error(err)
	}

	if w, err = s.Create(newest(2)); err != nil {
		t.Fatal(err)
	}
	if _, err := w.Write(state); err != nil {
		t.Fatal(err)
	}
	if !s.GiveWay() || s.GiveWay() || filesIn(t, mem) != whole.Size {
		t.Errorf("%d bytes are left, want the %d of the complete snapshot", filesIn(t, mem), whole.Size)
	}
	if _, err := w.Commit(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("it is committed with %v, want a full disk", err)
	}
	if err := s.Verify(whole); err != nil {
		t.Error(err)
	}
}

// TestSpoolObeysTheRuleOfSnapshots: a temporary file leaves room for the log, says how much is
// missing, and gives way until it is complete.
func TestSpoolObeysTheRuleOfSnapshots(t *testing.T) {
	t.Parallel()
	s, disk, mem := tight(t, func() bool { return false })
	spool := func(mebibytes int64) (f *Spool, err error) {
		if f, err = s.Spool("state.TEMP", 40<<20); err != nil {
			t.Fatal(err)
		}
		for at := int64(0); at < mebibytes<<20 && err == nil; at += 1 << 20 {
			_, err = f.WriteAt(make([]byte, 1<<20), at)
		}
		return f, err
	}
	gone := func(f *Spool) {
		t.Helper()
		if err := f.Close(); err != nil || filesIn(t, mem) != 0 {
			t.Errorf("closed with %v, %d bytes are left", err, filesIn(t, mem))
		}
	}
	disk.SetFree(10 << 20)
	f, err := spool(5)
	if !errors.Is(err, syscall.ENOSPC) || !strings.Contains(err.Error(), "lacks at least 34 MiB") { // 36 more of 40, and 8 for the log
		t.Errorf("with 10 MiB left after the first 4: %v", err)
	}
	gone(f)
	disk.SetFree(1 << 30)
	if f, err = spool(5); err != nil || !s.GiveWay() || filesIn(t, mem) != 0 {
		t.Errorf("%v, and %d bytes are left after it gave way", err, filesIn(t, mem))
	}
	if err := f.Complete(); !errors.Is(err, syscall.ENOSPC) {
		t.Errorf("it is complete with %v, want a full disk", err)
	}
	gone(f)
	if f, err = spool(5); err != nil || f.Complete() != nil || s.GiveWay() || filesIn(t, mem) != 5<<20 {
		t.Errorf("%v, and %d bytes of a complete file are left", err, filesIn(t, mem))
	}
	gone(f)
}
