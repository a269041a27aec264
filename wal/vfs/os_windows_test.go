package vfs

import (
	"errors"
	"io/fs"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"golang.org/x/sys/windows"
)

func TestFullPath(t *testing.T) {
	long := strings.Repeat(`\folder`, 40)
	for name, want := range map[string]string{
		`C:/a b/../c`:           `C:\c`,
		`C:/a/..` + long:        `\\?\C:` + long,
		`\\server\share` + long: `\\?\UNC\server\share` + long,
		`\\?\C:` + long:         `\\?\C:` + long,
	} {
		if got, err := fullPath(name); got != want || err != nil {
			t.Errorf("%s becomes %s, %v; want %s", name, got, err, want)
		}
	}
}

func TestLockHoldsUnderOtherSpellings(t *testing.T) {
	name := filepath.Join(t.TempDir(), "Lock")
	lock, err := OS{}.Lock(name, 0o600)
	check(t, err)
	for _, other := range []string{strings.ToUpper(name), strings.ToLower(name), filepath.ToSlash(name), `\\?\` + name} {
		if _, err := (OS{}).Lock(other, 0o600); !errors.Is(err, ErrLocked) {
			t.Errorf("lock of %s: %v", other, err)
		}
		if _, err := (OS{}).LockForReading(other); !errors.Is(err, ErrLocked) {
			t.Errorf("lock of %s for reading: %v", other, err)
		}
	}
	check(t, lock.Close())
	lock, err = OS{}.LockForReading(name)
	check(t, err)
	check(t, lock.Close())
	if _, err := (OS{}).LockForReading(name + "2"); !errors.Is(err, fs.ErrNotExist) {
		t.Errorf("lock of a missing file for reading: %v", err)
	}
}

// This takes the place of the lock on a directory, which guards against a deleted lock file on
// Unix.
func TestLockedFileCanBeCopiedButNotDeleted(t *testing.T) {
	name := filepath.Join(t.TempDir(), "LOCK")
	lock, err := OS{}.Lock(name, 0o600)
	check(t, err)
	defer lock.Close()
	_, err = os.ReadFile(name)
	check(t, err)
	if os.Remove(name) == nil || os.Rename(name, name+".old") == nil {
		t.Error("the locked file has lost its name")
	}
	if _, err := (OS{}).Lock(filepath.Dir(name), 0o700); !errors.Is(err, errors.ErrUnsupported) {
		t.Errorf("lock of a directory: %v", err)
	}
}

func TestCallsWaitBrieflyForAnotherProgram(t *testing.T) {
	for what, call := range map[string]func(held, other string) error{
		"remove":  func(held, _ string) error { return OS{}.Remove(held) },
		"rename":  func(held, other string) error { return OS{}.Rename(held, other) },
		"replace": func(held, other string) error { return OS{}.Rename(other, held) },
		"open": func(held, _ string) error {
			f, err := OS{}.OpenFile(held, os.O_RDWR|os.O_TRUNC, 0)
			if err != nil {
				return err
			}
			return f.Close()
		},
	} {
		t.Run(what, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				held, other := filepath.Join(t.TempDir(), "held"), filepath.Join(t.TempDir(), "other")
				check(t, os.WriteFile(held, []byte("held"), 0o600))
				check(t, os.WriteFile(other, []byte("other"), 0o600))
				scanner, err := createFile(held, windows.GENERIC_READ, windows.FILE_SHARE_READ, windows.OPEN_EXISTING, 0)
				check(t, err)
				began := time.Now()
				if err := call(held, other); err == nil || time.Since(began) != heldWaitMax {
					t.Errorf("%v after %v, want an error after %v", err, time.Since(began), heldWaitMax)
				}
				if contents(t, OS{}, held) != "held" || contents(t, OS{}, other) != "other" {
					t.Error("the call that failed has changed a file")
				}
				time.AfterFunc(heldWaitMax/2, func() { scanner.Close() })
				check(t, call(held, other))
			})
		})
	}
}

func TestNameOfAnOpenFileCanBeTaken(t *testing.T) {
	if windows.NewLazySystemDLL("ntdll.dll").NewProc("wine_get_version").Find() == nil {
		t.Skip("SKIPPED: Wine 8 has no POSIX semantics for deleting and renaming")
	}
	dir := t.TempDir()
	name, other := filepath.Join(dir, "name"), filepath.Join(dir, "other")
	defer writeSynced(t, OS{}, name, "deleted").Close()
	check(t, OS{}.Remove(name))
	defer writeSynced(t, OS{}, name, "replaced").Close()
	defer writeSynced(t, OS{}, other, "last").Close()
	check(t, OS{}.Rename(other, name))
	if got := contents(t, OS{}, name); got != "last" {
		t.Errorf("the file holds %q", got)
	}
}
