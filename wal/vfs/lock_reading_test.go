//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package vfs

import (
	"errors"
	"os"
	"path/filepath"
	"syscall"
	"testing"
)

// A lock for reading excludes writers, and vice versa.
func TestLockForReadingKeepsWritersOut(t *testing.T) {
	name := filepath.Join(t.TempDir(), "LOCK")
	if _, err := (OS{}).LockForReading(name); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("no such file: %v", err)
	}
	writer, err := OS{}.Lock(name, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (OS{}).LockForReading(name); !errors.Is(err, ErrLocked) {
		t.Errorf("locked for reading with a writer: %v", err)
	}
	if err := writer.Close(); err != nil {
		t.Fatal(err)
	}
	reader, err := OS{}.LockForReading(name)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (OS{}).Lock(name, 0o600); !errors.Is(err, ErrLocked) {
		t.Errorf("locked with a reader: %v", err)
	}
	if err := reader.Close(); err != nil {
		t.Error(err)
	}
}

// NFS returns EBADF for an exclusive lock on a file that is not open for writing, which is
// impossible on a read-only mount. Servers without a lock service, and some other file systems,
// reject all locks.
func TestLockForReadingWhereNothingCanBeWritten(t *testing.T) {
	folder := t.TempDir() // no user can open it for writing
	for _, c := range []struct {
		name              string
		exclusive, shared error
		want              error
	}{
		{"local", nil, nil, nil},
		{"NFS", syscall.EBADF, nil, nil},
		{"NFS, and the node runs elsewhere", syscall.EBADF, syscall.EWOULDBLOCK, ErrLocked},
		{"without locks", syscall.ENOLCK, syscall.ENOLCK, nil},
		{"local, and the node runs", syscall.EWOULDBLOCK, nil, ErrLocked},
	} {
		lock, err := lockForReading(folder, func(_, how int) error {
			if how&syscall.LOCK_SH != 0 {
				return c.shared
			}
			return c.exclusive
		})
		if !errors.Is(err, c.want) {
			t.Errorf("%s: %v, want %v", c.name, err, c.want)
		}
		if err == nil {
			if err := lock.Close(); err != nil {
				t.Errorf("%s: %v", c.name, err)
			}
		}
	}
	name := filepath.Join(folder, "LOCK")
	if err := os.WriteFile(name, nil, 0o600); err != nil {
		t.Fatal(err)
	}
	if _, err := lockForReading(name, func(int, int) error { return syscall.ENOLCK }); !errors.Is(err, syscall.ENOLCK) {
		t.Errorf("a file that can be written to, and not locked: %v", err) // a node may be running there
	}
}
