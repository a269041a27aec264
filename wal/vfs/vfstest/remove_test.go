package vfstest

import (
	"errors"
	"io/fs"
	"os"
	"testing"

	"github.com/millrace/millrace/wal/vfs"
)

func TestRemoveDir(t *testing.T) {
	t.Parallel()
	m := vfs.NewMem()
	if err := vfs.MkdirAll(m, "a/b", 0o700); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{"a/b/1", "a/b/2"} {
		f, err := m.OpenFile(name, os.O_CREATE|os.O_RDWR, 0o600)
		if err != nil {
			t.Fatal(err)
		}
		if err := f.Close(); err != nil {
			t.Fatal(err)
		}
	}
	for range 2 { // the second time there is nothing left
		if err := vfs.RemoveDir(m, "a/b"); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := m.Crash(LoseAll()).Stat("a/b"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("after a power cut: %v, want ErrNotExist", err)
	}
}
