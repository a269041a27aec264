//go:build darwin || dragonfly || freebsd || illumos || linux || netbsd || openbsd

package vfs

import (
	"errors"
	"path/filepath"
	"syscall"
	"testing"
)

// While a process starts another one, both have its descriptors, until the new program runs. Close
// must release the lock even then.
func TestLockEndsWithCloseBesideAFork(t *testing.T) {
	name := filepath.Join(t.TempDir(), "LOCK")
	l, err := OS{}.Lock(name, 0o600)
	if err != nil {
		t.Fatal(err)
	}
	forked, err := syscall.Dup(int(l.(flock).Fd()))
	if err != nil {
		t.Fatal(err)
	}
	if err := l.Close(); err != nil {
		t.Fatal(err)
	}
	again, err := OS{}.Lock(name, 0o600)
	if err != nil {
		t.Fatalf("closed, and still locked: %v", err)
	}
	if err := errors.Join(syscall.Close(forked), again.Close()); err != nil {
		t.Error(err)
	}
	if err := again.Close(); err == nil {
		t.Error("closed twice without an error")
	}
}

// A directory can be locked, independently of its files.
func TestLockOfADirectory(t *testing.T) {
	dir := t.TempDir()
	l, err := OS{}.Lock(dir, 0o700)
	if err != nil {
		t.Fatal(err)
	}
	if _, err := (OS{}).Lock(dir, 0o700); !errors.Is(err, ErrLocked) {
		t.Errorf("locked twice: %v", err)
	}
	file, err := OS{}.Lock(filepath.Join(dir, "LOCK"), 0o600)
	if err != nil {
		t.Fatal(err)
	}
	if err := errors.Join(file.Close(), l.Close()); err != nil {
		t.Error(err)
	}
}
