package vfstest

import (
	"bytes"
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

func eachFS(t *testing.T, test func(t *testing.T, fsys vfs.FS, root string)) {
	for name, make := range map[string]func() (vfs.FS, string){
		"OS":           func() (vfs.FS, string) { return vfs.OS{}, t.TempDir() },
		"Mem":          func() (vfs.FS, string) { return vfs.NewMem(), "/" },
		"Mem relative": func() (vfs.FS, string) { return vfs.NewMem(), "." },
		"volatile Mem": func() (vfs.FS, string) { return vfs.NewVolatile(), "/" },
		"Fault":        func() (vfs.FS, string) { return NewFault(vfs.NewMem()), "/" },
	} {
		t.Run(name, func(t *testing.T) {
			fsys, root := make()
			test(t, fsys, root)
		})
	}
}

func TestReadBack(t *testing.T) {
	eachFS(t, func(t *testing.T, fsys vfs.FS, root string) {
		name := filepath.Join(root, "file")
		if _, err := fsys.OpenFile(name, os.O_RDWR, 0); !errors.Is(err, fs.ErrNotExist) {
			t.Fatalf("open of nothing: %v", err)
		}
		f, err := fsys.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
		check(t, err)
		defer f.Close()
		if n, err := f.WriteAt([]byte("world"), 1000); n != 5 || err != nil {
			t.Fatal(n, err)
		}
		if n, err := f.WriteAt([]byte("hello"), 0); n != 5 || err != nil {
			t.Fatal(n, err)
		}
		check(t, f.Sync())
		want := append([]byte("hello"), make([]byte, 1000)...)
		copy(want[1000:], "world")
		got, err := vfs.ReadFile(fsys, name, nil)
		if err != nil || !bytes.Equal(got, want) {
			t.Fatalf("%d bytes, %v", len(got), err)
		}
		check(t, f.Truncate(1002))
		check(t, f.Truncate(1010))
		copy(want[1002:], "\x00\x00\x00")
		want = append(want, make([]byte, 5)...)
		if got, err = vfs.ReadFile(fsys, name, make([]byte, 4)); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("after truncation %q, %v", got[990:], err)
		}
		b := make([]byte, 20)
		if n, err := f.ReadAt(b, 1000); n != 10 || err != io.EOF {
			t.Fatal(n, err)
		}
		if n, err := f.ReadAt(b, 5000); n != 0 || err != io.EOF {
			t.Fatal(n, err)
		}
		if info, err := fsys.Stat(name); err != nil || info != (vfs.Info{Size: 1010, Links: 1}) {
			t.Fatal(info, err)
		}
		if size, err := f.Size(); size != 1010 || err != nil {
			t.Fatal(size, err)
		}
		r, err := fsys.OpenFile(name, os.O_RDONLY, 0)
		check(t, err)
		if _, err := r.WriteAt(b, 0); err == nil {
			t.Fatal("wrote to a file opened for reading")
		}
		check(t, r.Close())
		if _, err := fsys.OpenFile(name, os.O_CREATE|os.O_EXCL|os.O_RDWR, 0o600); !errors.Is(err, fs.ErrExist) {
			t.Fatalf("O_EXCL: %v", err)
		}
		f2, err := fsys.OpenFile(name, os.O_CREATE|os.O_TRUNC|os.O_RDWR, 0o600)
		check(t, err)
		check(t, f2.Close())
		if size, _ := f.Size(); size != 0 {
			t.Fatalf("O_TRUNC left %d bytes", size)
		}
	})
}

func TestNames(t *testing.T) {
	eachFS(t, func(t *testing.T, fsys vfs.FS, root string) {
		dir := filepath.Join(root, "a", "b", "c")
		check(t, vfs.MkdirAll(fsys, dir, 0o700))
		check(t, vfs.MkdirAll(fsys, dir, 0o700))
		for _, n := range []string{"z", "x", "y"} {
			f, err := fsys.OpenFile(filepath.Join(dir, n), os.O_CREATE|os.O_WRONLY, 0o600)
			check(t, err)
			check(t, f.Close())
		}
		check(t, fsys.Rename(filepath.Join(dir, "z"), filepath.Join(dir, "w")))
		check(t, fsys.Rename(filepath.Join(dir, "x"), filepath.Join(dir, "y")))
		check(t, fsys.SyncDir(dir))
		if names, err := fsys.ReadDir(dir); err != nil || !slices.Equal(names, []string{"w", "y"}) {
			t.Fatal(names, err)
		}
		check(t, fsys.Remove(filepath.Join(dir, "w")))
		for what, err := range map[string]error{
			"remove":  fsys.Remove(filepath.Join(dir, "w")),
			"rename":  fsys.Rename(filepath.Join(dir, "w"), filepath.Join(dir, "v")),
			"syncdir": fsys.SyncDir(filepath.Join(root, "q")),
			"mkdir":   fsys.Mkdir(filepath.Join(root, "q", "r"), 0o700),
		} {
			if !errors.Is(err, fs.ErrNotExist) {
				t.Errorf("%s of nothing: %v", what, err)
			}
		}
		if err := fsys.Mkdir(dir, 0o700); !errors.Is(err, fs.ErrExist) {
			t.Errorf("mkdir again: %v", err)
		}
		if _, err := fsys.ReadDir(filepath.Join(root, "q")); !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("readdir of nothing: %v", err)
		}
		if err := fsys.Remove(dir); err == nil {
			t.Error("removed a directory that is not empty")
		}
		if err := vfs.MkdirAll(fsys, filepath.Join(dir, "y", "under"), 0o700); err == nil {
			t.Error("made a directory in a file")
		}
	})
}

func TestLock(t *testing.T) {
	eachFS(t, func(t *testing.T, fsys vfs.FS, root string) {
		name := filepath.Join(root, "LOCK")
		l, err := fsys.Lock(name, 0o600)
		check(t, err)
		if _, err := fsys.Lock(name, 0o600); !errors.Is(err, vfs.ErrLocked) {
			t.Fatalf("second lock: %v", err)
		}
		check(t, l.Close())
		l, err = fsys.Lock(name, 0o600)
		check(t, err)
		check(t, l.Close())
	})
}

func TestOpenFileCanBeRenamedAndDeleted(t *testing.T) {
	eachFS(t, func(t *testing.T, fsys vfs.FS, root string) {
		first, second := filepath.Join(root, "first"), filepath.Join(root, "second")
		f, err := fsys.OpenFile(first, os.O_CREATE|os.O_RDWR, 0o600)
		check(t, err)
		check(t, fsys.Rename(first, second))
		_, err = f.WriteAt([]byte("kept"), 0)
		check(t, err)
		if got := contents(t, fsys, second); got != "kept" {
			t.Errorf("the renamed file holds %q", got)
		}
		check(t, fsys.Remove(second))
		got := make([]byte, 4)
		if _, err := f.ReadAt(got, 0); err != nil || string(got) != "kept" {
			t.Errorf("the deleted file holds %q, %v", got, err)
		}
		check(t, f.Close())
		if names, err := fsys.ReadDir(root); err != nil || len(names) > 0 {
			t.Errorf("%q are left, %v", names, err)
		}
	})
}
