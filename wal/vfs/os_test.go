//go:build darwin || freebsd || linux || windows

package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

func TestDirectoryStaysOpenForSyncs(t *testing.T) {
	dir := t.TempDir()
	d, err := OpenDir(dir)
	check(t, err)
	defer d.Close()
	check(t, OS{}.Mkdir(filepath.Join(dir, "old"), 0o700))
	check(t, OS{}.Rename(filepath.Join(dir, "old"), filepath.Join(dir, "new")))
	check(t, d.Sync())
	check(t, OS{}.SyncDir(dir))
	if names, err := (OS{}).ReadDir(dir); err != nil || !slices.Equal(names, []string{"new"}) {
		t.Errorf("names %q, %v", names, err)
	}
	if err := (OS{}).SyncDir(filepath.Join(dir, "old")); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("sync of a missing directory: %v", err)
	}
}

func TestFreeSpaceIsKnown(t *testing.T) {
	dir := t.TempDir()
	if free, known := FreeBytes(OS{}, dir); !known || free <= 0 {
		t.Errorf("%d bytes are free, known: %v", free, known)
	}
	if _, known := FreeBytes(OS{}, filepath.Join(dir, "missing")); known {
		t.Error("a missing directory has free space")
	}
}

// The log overwrites a dead segment unless a backup has a hard link to it.
func TestHardLinksAreCounted(t *testing.T) {
	name := filepath.Join(t.TempDir(), "file")
	check(t, writeSynced(t, OS{}, name, "text").Close())
	if info, err := (OS{}).Stat(name); err != nil || info.Links != 1 {
		t.Errorf("%+v, %v", info, err)
	}
	check(t, os.Link(name, name+".backup"))
	if !Linked(OS{}, name) {
		t.Error("the second link is not seen")
	}
}

func TestLongPathWithSpaces(t *testing.T) {
	root := t.TempDir()
	t.Chdir(root)
	for _, start := range []string{filepath.Join(root, "absolute"), "relative"} {
		dir := start + strings.Repeat("/a folder with spaces and ü", 12)
		fsys := NewOwned(dir, nil)
		check(t, MkdirAll(fsys, dir, 0o700))
		lock, err := fsys.Lock(dir+"/LOCK", 0o600)
		check(t, err)
		check(t, writeSynced(t, fsys, dir+"/old", "text").Close())
		check(t, fsys.Rename(dir+"/old", dir+"/new"))
		if info, err := fsys.Stat(dir + "/new"); err != nil || info != (Info{Size: 4, Links: 1}) {
			t.Errorf("%+v, %v", info, err)
		}
		if _, known := FreeBytes(fsys, dir); !known {
			t.Error("the free space is unknown")
		}
		check(t, lock.Close())
		check(t, RemoveDir(fsys, dir))
	}
}
