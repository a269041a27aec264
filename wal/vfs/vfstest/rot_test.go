package vfstest

import (
	"errors"
	"io"
	"io/fs"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

func writeSynced(t *testing.T, fsys vfs.FS, name, text string) vfs.File {
	t.Helper()
	f, err := fsys.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
	if err == nil {
		_, err = f.WriteAt([]byte(text), 0)
	}
	if err == nil {
		err = f.Sync()
	}
	if err == nil {
		err = fsys.SyncDir(filepath.Dir(name))
	}
	if err != nil {
		t.Fatal(err)
	}
	return f
}

func contents(t *testing.T, fsys vfs.FS, name string) string {
	t.Helper()
	b, err := vfs.ReadFile(fsys, name, nil)
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// TestFlipDamagesDurableData checks that a flipped bit is visible at once and survives a power
// failure.
func TestFlipDamagesDurableData(t *testing.T) {
	m := vfs.NewMem()
	f := writeSynced(t, m, "/a", "damage")
	if _, err := f.WriteAt([]byte("XX"), 4); err != nil {
		t.Fatal(err)
	}
	if err := Flip(m, "/a", 1, 'a'^'u'); err != nil {
		t.Fatal(err)
	}
	if got := contents(t, m, "/a"); got != "dumaXX" {
		t.Errorf("readers see %q, want %q", got, "dumaXX")
	}
	if got := contents(t, m.Crash(LoseAll()), "/a"); got != "dumage" {
		t.Errorf("after a power cut %q, want %q", got, "dumage")
	}
	for name, offset := range map[string]int64{"/a": 6, "/b": 0, "/": 0} {
		if err := Flip(m, name, offset, 1); !errors.Is(err, io.EOF) && !errors.Is(err, fs.ErrNotExist) {
			t.Errorf("flip of %s at %d: %v, want an error", name, offset, err)
		}
	}
}

// TestStrayWriteLandsElsewhere checks that a stray write reports success and writes to half the
// offset.
func TestStrayWriteLandsElsewhere(t *testing.T) {
	f := NewFault(vfs.NewMem())
	file := writeSynced(t, f, "/a", "0123456789")
	f.Inject(OpWrite, 1, Stray, nil)
	if n, err := file.WriteAt([]byte("xy"), 8); n != 2 || err != nil {
		t.Errorf("stray write: %d, %v, want 2 and no error", n, err)
	}
	if got := contents(t, f, "/a"); got != "0123xy6789" {
		t.Errorf("file holds %q, want %q", got, "0123xy6789")
	}
	f.Inject(OpWrite, 1, Stray, nil)
	if n, err := file.WriteAt([]byte("xy"), 0); n != 2 || err != nil {
		t.Errorf("stray write at the start: %d, %v, want 2 and no error", n, err)
	}
	f.Inject(OpSync, 1, Stray, nil)
	if err := file.Sync(); err != nil {
		t.Errorf("stray sync: %v, want none", err)
	}
	if got := contents(t, f, "/a"); got != "0123xy6789" || f.Injected() != 3 {
		t.Errorf("file holds %q after %d faults, want %q after 3", got, f.Injected(), "0123xy6789")
	}
}
