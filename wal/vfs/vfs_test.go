package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// writeSynced makes a durable file, and returns it open.
func writeSynced(t *testing.T, fsys FS, name, text string) File {
	t.Helper()
	check(t, WriteFile(fsys, name, []byte(text)))
	check(t, fsys.SyncDir(filepath.Dir(name)))
	f, err := fsys.OpenFile(name, os.O_RDWR, 0)
	check(t, err)
	return f
}

func contents(t *testing.T, fsys FS, name string) string {
	t.Helper()
	b, err := ReadFile(fsys, name, nil)
	check(t, err)
	return string(b)
}

func TestRingErrorWithRoomIsNotBeforeTheSync(t *testing.T) {
	// A request of the ring both writes and syncs. The file system has room, so the lack of space is below it.
	if err := ringWriteError(filepath.Join(t.TempDir(), "f"), 1, syscall.ENOSPC); errors.Is(err, ErrBeforeSync) {
		t.Errorf("on a file system with room: %v", err)
	}
}
