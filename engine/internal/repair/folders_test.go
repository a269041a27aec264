package repair

import (
	"os"
	"path/filepath"
	"slices"
	"syscall"
	"testing"
	"time"

	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

const (
	aSegment  = "00000000000000000001"
	aSnapshot = "00000000000000000009-00000000000000000001-00000000000000000002-0123456789abcdef.snapshot"
	oldFolder = "damaged-20250301T120000Z"
)

var oldTime = time.Date(2025, 3, 1, 12, 0, 0, 0, time.UTC)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// put writes files durably. Each begins like an identity.
func put(t *testing.T, fsys vfs.FS, dir string, names ...string) {
	t.Helper()
	for _, name := range below(dir, names) {
		write(t, fsys, name, identityMagic+name)
	}
}

func write(t *testing.T, fsys vfs.FS, name, content string) {
	t.Helper()
	check(t, vfs.MkdirAll(fsys, filepath.Dir(name), folderPerm))
	f, err := fsys.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_WRONLY, filePerm)
	check(t, err)
	_, err = f.WriteAt([]byte(content), 0)
	check(t, err)
	check(t, f.Sync())
	check(t, f.Close())
	check(t, fsys.SyncDir(filepath.Dir(name)))
}

// tree returns the files below a directory, relative to it and sorted.
func tree(t *testing.T, fsys vfs.FS, dir string) (files []string) {
	t.Helper()
	names, err := fsys.ReadDir(dir)
	check(t, err)
	for _, name := range names {
		info, err := fsys.Stat(filepath.Join(dir, name))
		check(t, err)
		if info.Dir {
			for _, inner := range tree(t, fsys, filepath.Join(dir, name)) {
				files = append(files, name+"/"+inner)
			}
		} else {
			files = append(files, name)
		}
	}
	slices.Sort(files)
	return files
}

func deleteAll(t *testing.T, fsys vfs.FS, dir string) {
	t.Helper()
	folders, err := List(fsys, dir)
	check(t, err)
	for _, f := range folders {
		check(t, Delete(fsys, f))
	}
}

// others are files of programs and operators, with names close to those of a node.
var others = []string{
	"20250131/report.csv", "20250131.past", "damaged-20250101T000000Z.tar.gz", "damaged-20250102T000000Z",
	"damaged-20250103T000000Z/wal", "damaged-20250103T000000Z/JOIN", "damaged-20250104T000000Z.copy/IDENTITY",
	"damaged-20250105T000000.5Z/IDENTITY", "damaged-keep-this/wal/" + aSegment, "JOIN-us", "snapshot/20250131/a.TEMP",
	"snapshot/20250131.past", "snapshot/1/notes.txt", "wal/notes.TEMP", "wal/1",
}

// TestDeleteIsInterrupted cuts the power at each step. The time of the repair, which only its
// folder tells at first, and all files of others must survive, and a second attempt must delete the
// rest.
func TestDeleteIsInterrupted(t *testing.T) {
	disk := vfs.NewMem()
	kept := append(slices.Clone(others), oldFolder+"/20250131/report.csv") // version 0.4 moved it there
	put(t, disk, "/data", kept...)
	put(t, disk, "/data/"+oldFolder, "IDENTITY", "JOIN", "wal/"+aSegment, "snapshot/1/"+aSnapshot, "snapshot/1.past")
	put(t, disk, "/data", "damaged-unfinished/wal/"+aSegment, "snapshot/"+oldFolder+"/7/"+aSnapshot)
	want := slices.Sorted(slices.Values(append(kept, recordName(oldTime))))

	var images []*vfs.Mem
	watched := vfstest.NewFault(disk)
	watched.Before(func(vfstest.Op, string) {
		images = append(images, disk.Crash(vfstest.LoseAll()), disk.Crash(vfstest.KeepAll()))
	})
	deleteAll(t, watched, "/data")
	for i, image := range append(images, disk) {
		for range 2 {
			last, err := Last(image, "/data")
			if err != nil || !last.Equal(oldTime) {
				t.Fatalf("image %d: the last repair was at %v, %v; want %v", i, last, err, oldTime)
			}
			deleteAll(t, image, "/data")
		}
		if got := tree(t, image, "/data"); !slices.Equal(got, want) {
			t.Fatalf("image %d has\n%q, want\n%q", i, got, want)
		}
	}
	if folders, err := List(disk, "/data"); len(folders) > 0 || err != nil {
		t.Errorf("still listed: %v, %v", folders, err)
	}
}

// TestDeleteOnAFullDisk: no file can be created until the log is deleted.
func TestDeleteOnAFullDisk(t *testing.T) {
	disk := vfs.NewMem()
	put(t, disk, "/data/"+oldFolder, "IDENTITY", "wal/"+aSegment)
	full := vfstest.NewFault(disk)
	full.InjectIf(vfstest.OpCreate, func() bool {
		_, err := disk.Stat("/data/" + oldFolder + "/wal/" + aSegment)
		return err == nil
	}, vfstest.Fail, syscall.ENOSPC)
	deleteAll(t, full, "/data")
	names, err := disk.ReadDir("/data")
	if err != nil || !slices.Equal(names, []string{recordName(oldTime)}) {
		t.Errorf("left: %q, %v; want only the record", names, err)
	}
}

// TestLinksAreNotFollowed: an operator has moved old data to another disk, and left a link.
func TestLinksAreNotFollowed(t *testing.T) {
	dir, archive := t.TempDir(), t.TempDir()
	put(t, vfs.OS{}, archive, "IDENTITY", aSegment)
	put(t, vfs.OS{}, dir, oldFolder+"/IDENTITY")
	check(t, os.Symlink(archive, filepath.Join(dir, oldFolder, "wal")))
	check(t, os.Symlink(archive, filepath.Join(dir, "damaged-20250302T120000Z")))
	deleteAll(t, vfs.OS{}, dir)
	if got := tree(t, vfs.OS{}, archive); len(got) != 2 {
		t.Errorf("the archive has %q, want both files", got)
	}
}
