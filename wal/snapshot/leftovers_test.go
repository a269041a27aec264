package snapshot

import (
	"errors"
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

func touch(t *testing.T, fsys vfs.FS, dir string, names ...string) {
	t.Helper()
	if err := vfs.MkdirAll(fsys, dir, folderPerm); err != nil {
		t.Fatal(err)
	}
	for _, name := range names {
		f, err := fsys.OpenFile(filepath.Join(dir, name), os.O_CREATE|os.O_WRONLY, filePerm)
		if err == nil {
			err = f.Close()
		}
		if err != nil {
			t.Fatal(err)
		}
	}
}

// Another program holds every file that the store wants to get rid of. The store works without
// touching them, and catches up with the next snapshot.
func TestRefusedHousekeeping(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	fault := vfstest.NewFault(mem)
	cfg := testConfig(fault)
	part := func(index codec.Index) string {
		return partName(codec.SnapshotID{Log: baseAt(1, index).ID, Size: 1000})
	}
	damaged := snapshotName(codec.SnapshotID{Log: baseAt(1, 99).ID})
	held := []string{"00000000000000000001" + tempSuffix, part(1), part(2), damaged}
	touch(t, mem, cfg.Dir, held...)
	refused := false
	fault.Before(func(o vfstest.Op, name string) {
		if refused = slices.Contains(held, filepath.Base(name)); refused && o == vfstest.OpCreate {
			t.Errorf("%s is used again", name)
		}
	})
	fault.InjectIf(vfstest.OpRemove, func() bool { return refused }, vfstest.Fail, syscall.EACCES)
	fault.InjectIf(vfstest.OpRename, func() bool { return refused }, vfstest.Fail, syscall.EACCES)

	s := open(t, cfg)
	state := stateOf(1, 3000)
	var newest Info
	for index := codec.Index(10); index < 14; index++ {
		newest = mustTake(t, s, Meta{Base: baseAt(1, index)}, state)
		held = append(held, snapshotName(newest.ID()))
	}
	for seed := range uint64(8) {
		again := open(t, testConfig(mem.Crash(vfstest.RandomCrash(seed))))
		if got, _ := again.Newest(); got.ID() != newest.ID() {
			t.Fatalf("after a power cut the newest snapshot is %v, want %v", got.Base.ID, newest.Base.ID)
		}
	}
	if err := s.SetAside(newest, codec.ErrCorrupt); err != nil || len(s.List()) != 1 {
		t.Fatalf("%d snapshots after one of two was set aside, %v", len(s.List()), err)
	}

	held = nil
	mustTake(t, s, Meta{Base: baseAt(1, 20)}, state)
	if all := files(t, cfg, ""); len(all) != 4 || len(files(t, cfg, brokenSuffix)) != 2 {
		t.Errorf("files %q, want two snapshots and two damaged ones", all)
	}
}

// A snapshot that arrives again must not be deleted for the sake of its leftover.
func TestLeftoverComesBack(t *testing.T) {
	t.Parallel()
	fault := vfstest.NewFault(vfs.NewMem())
	s := open(t, testConfig(fault))
	state := stateOf(1, 100)
	info := mustTake(t, s, Meta{Base: baseAt(1, 5)}, state)
	fault.Inject(vfstest.OpRemove, 1, vfstest.Fail, syscall.EACCES)
	if _, found := s.DeleteBefore(6); !found {
		t.Fatal("nothing was deleted")
	}
	mustTake(t, s, Meta{Base: baseAt(1, 5)}, state)
	s.FreeDeleted()
	checkContent(t, s, info, nil, state)
}

func TestDesktopFilesStay(t *testing.T) {
	t.Parallel()
	mem := vfs.NewMem()
	cfg := testConfig(mem)
	others := []string{".DS_Store", "._" + snapshotName(codec.SnapshotID{}), "._own" + tempSuffix, "Thumbs.db", "desktop.ini"}
	touch(t, mem, cfg.Dir, others...)
	touch(t, mem, "export", others...)
	s := open(t, cfg)
	if got := files(t, cfg, ""); !slices.Equal(got, others) {
		t.Errorf("files %q, want %q", got, others)
	}
	info := mustTake(t, s, Meta{Base: baseAt(1, 5)}, nil)
	if err := s.Export(info, mem, "export"); err != nil {
		t.Error(err)
	}
	if err := s.Export(info, mem, "export"); !errors.Is(err, os.ErrExist) {
		t.Errorf("second export: %v", err)
	}
}
