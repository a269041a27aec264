package snapshot

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// freeing returns a store that frees 1000 bytes at a time and has two deleted snapshots.
func freeing(t *testing.T, fault *vfstest.Fault) *Store {
	fault.SetFree(10 << 30)
	cfg := testConfig(fault)
	cfg.FreeStepBytes = 1000
	s := open(t, cfg)
	for i := range 4 {
		index := codec.Index(10 * (1 + i))
		mustTake(t, s, Meta{Base: baseAt(3, index), Sessions: []byte("sessions")}, stateAt(index))
	}
	if held, left := files(t, cfg, snapshotSuffix), files(t, cfg, tempSuffix); len(held) != 2 || len(left) != 2 || s.Leaving() != 2 {
		t.Fatalf("%v are held, %v were removed, %d wait for Free; want 2 of each", held, left, s.Leaving())
	}
	return s
}

// TestFree checks that a deleted file is truncated step by step, with a sync after each, and then
// removed.
func TestFree(t *testing.T) {
	t.Parallel()
	fault := vfstest.NewFault(vfs.NewMem())
	s := freeing(t, fault)
	name := files(t, s.cfg, tempSuffix)[0]
	info, err := fault.Stat(s.path(name))
	if err != nil {
		t.Fatal(err)
	}
	var did []vfstest.Op
	counts := map[vfstest.Op]int{}
	fault.Before(func(op vfstest.Op, _ string) { did, counts[op] = append(did, op), counts[op]+1 })
	size, pieces := info.Size, 0
	err = s.Free(func(bytes int) error {
		info, err := fault.Stat(s.path(name))
		if size, pieces = size-int64(bytes), pieces+1; err != nil || bytes != 1000 || info.Size != size {
			t.Errorf("piece %d: %d bytes given back, %d left, want %d; %v", pieces, bytes, info.Size, size, err)
		}
		return nil
	})
	fault.Before(nil)
	if _, gone := fault.Stat(s.path(name)); err != nil || size > 1000 || pieces < 3 || !errors.Is(gone, fs.ErrNotExist) {
		t.Errorf("%v, %d bytes were left after %d pieces, and then the file: %v", err, size, pieces, gone)
	}
	if first := slices.Index(did, vfstest.OpTruncate); counts[vfstest.OpTruncate] != pieces || counts[vfstest.OpSync] != pieces || !slices.Contains(did[:first], vfstest.OpSyncDir) {
		t.Errorf("%d pieces by %v, want a sync each, and the directory's before the first", pieces, did)
	}
	if err := s.Close(); err != nil || len(files(t, s.cfg, tempSuffix)) > 0 || s.Leaving() > 0 {
		t.Errorf("closed with %v: %v is left", err, files(t, s.cfg, tempSuffix))
	}
	if err := s.Free(nil); err != nil {
		t.Errorf("nothing to free: %v", err)
	}
}

func TestFreeDoesNotWaitForAHeldFile(t *testing.T) {
	t.Parallel()
	for _, op := range []vfstest.Op{vfstest.OpOpen, vfstest.OpTruncate} {
		fault := vfstest.NewFault(vfs.NewMem())
		s := freeing(t, fault)
		fault.Inject(op, 1, vfstest.Fail, syscall.EBUSY)
		err := s.Free(func(int) error { return errors.New("the call was repeated") })
		if left := files(t, s.cfg, tempSuffix); err != nil || len(left) != 1 {
			t.Errorf("%v refused: %v; files left: %v", op, err, left)
		}
	}
}

// TestFreeEnds checks that the file is removed even after an error.
func TestFreeEnds(t *testing.T) {
	t.Parallel()
	enough := errors.New("enough")
	for name, inject := range map[string]func(*vfstest.Fault) (pause error){
		"pause":             func(*vfstest.Fault) error { return enough },
		"truncate":          func(f *vfstest.Fault) error { f.Inject(vfstest.OpTruncate, 1, vfstest.Fail, enough); return nil },
		"sync":              func(f *vfstest.Fault) error { f.Inject(vfstest.OpSync, 1, vfstest.Fail, enough); return nil },
		"open":              func(f *vfstest.Fault) error { f.Inject(vfstest.OpOpen, 1, vfstest.Fail, enough); return nil },
		"sync of directory": func(f *vfstest.Fault) error { f.Inject(vfstest.OpSyncDir, 1, vfstest.Fail, enough); return nil },
	} {
		fault := vfstest.NewFault(vfs.NewMem())
		s := freeing(t, fault)
		pause := inject(fault)
		if err := s.Free(func(int) error { return pause }); !errors.Is(err, enough) || s.Leaving() != 1 || len(files(t, s.cfg, tempSuffix)) != 1 {
			t.Errorf("%s: %v, left are %v", name, err, files(t, s.cfg, tempSuffix))
		}
	}
	// If the file can't be removed, that is tried again later.
	fault := vfstest.NewFault(vfs.NewMem())
	s := freeing(t, fault)
	fault.Inject(vfstest.OpRemove, 1, vfstest.Fail, syscall.EIO)
	if err := s.Free(func(int) error { return nil }); err != nil {
		t.Errorf("a file that can't be removed: %v", err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if open(t, s.cfg); len(files(t, s.cfg, tempSuffix)) > 0 {
		t.Errorf("%v is left after another opening", files(t, s.cfg, tempSuffix))
	}
}

// TestRemovedAtOnce checks that files are deleted at once if the disk is nearly full, if they have
// other hard links, and when the store is closed.
func TestRemovedAtOnce(t *testing.T) {
	t.Parallel()
	fault := vfstest.NewFault(vfs.NewMem())
	s := freeing(t, fault)
	fault.SetFree(1 << 30)
	pieces := 0
	if err := s.Free(func(int) error { pieces++; return nil }); err != nil || pieces > 0 {
		t.Errorf("%v, %d pieces on a disk without room, want the file to go whole", err, pieces)
	}
	mustTake(t, s, Meta{Base: baseAt(3, 90)}, stateAt(90))
	if s.Leaving() != 1 {
		t.Errorf("%d files wait for Free, want the one of before", s.Leaving())
	}
	fault.SetFree(10 << 30)
	oldest := s.List()[1]
	r, err := s.Open(oldest)
	if err != nil {
		t.Fatal(err)
	}
	mustTake(t, s, Meta{Base: baseAt(3, 95)}, stateAt(95))
	if err := errors.Join(s.Close(), r.Close()); err != nil {
		t.Fatal(err)
	}
	if left := files(t, s.cfg, ""); len(left) != 2 {
		t.Errorf("left are %v, want two snapshots", left)
	}

	cfg := testConfig(vfs.OS{})
	cfg.Dir, cfg.FreeStepBytes, cfg.Keep = filepath.Join(t.TempDir(), "a"), 1000, 1
	s = open(t, cfg)
	first := mustTake(t, s, Meta{Base: baseAt(3, 10)}, stateAt(10))
	linked := filepath.Join(cfg.Dir, "copy")
	if err := os.Link(s.path(snapshotName(first.ID())), linked); err != nil {
		t.Skip("this file system has no links: ", err)
	}
	mustTake(t, s, Meta{Base: baseAt(3, 20)}, stateAt(20))
	if info, err := os.Stat(linked); err != nil || info.Size() != first.Size || s.Leaving() > 0 {
		t.Errorf("the copy has %d bytes, want %d: %v", info.Size(), first.Size, err)
	}
}

// The system reports a failed sync of a directory only once. So Free must not sync it between the
// rename and the sync of a new snapshot, during which the store holds names.
func TestFreeTakesNoErrorFromANewSnapshot(t *testing.T) {
	t.Parallel()
	fault := vfstest.NewFault(vfs.NewMem())
	s := freeing(t, fault)
	locked := false
	fault.Before(func(op vfstest.Op, _ string) {
		if op != vfstest.OpSyncDir {
			return
		}
		if locked = !s.names.TryLock(); !locked {
			s.names.Unlock()
		}
	})
	if err := s.Free(func(int) error { return nil }); err != nil || !locked {
		t.Errorf("%v; the names were locked during the sync: %v", err, locked)
	}
	fault.Before(nil)
}
