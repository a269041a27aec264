//go:build root

package disktest

import (
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/loopdisk"
)

// New returns a mounted disk of the given size below folder. It is unmounted at the end of the
// test. New skips the test if this machine can't have such disks.
func New(t testing.TB, folder, name string, bytes int64) *loopdisk.Disk {
	t.Helper()
	return mount(t, loopdisk.Make, folder, name, bytes)
}

// NewXFS is [New] for XFS.
func NewXFS(t testing.TB, folder, name string, bytes int64) *loopdisk.Disk {
	t.Helper()
	NeedXFS(t)
	return mount(t, loopdisk.MakeXFS, folder, name, bytes)
}

// NeedXFS skips the test if this machine can't create that file system.
func NeedXFS(t testing.TB) {
	t.Helper()
	if _, err := exec.LookPath("mkfs.xfs"); err != nil {
		t.Skip("a disk with XFS: needs the program mkfs.xfs")
	}
}

// NewCached is [New] for a disk with a volatile write cache.
func NewCached(t testing.TB, format loopdisk.Format, folder string, bytes int64) *loopdisk.Cached {
	t.Helper()
	medium := New(t, folder, "medium", 2*bytes)
	d, err := loopdisk.MakeCached(format, medium, filepath.Join(folder, "cached"), bytes)
	if err != nil {
		t.Fatal(err)
	}
	mountForTest(t, d)
	return d
}

// Pool is the space behind a thin volume.
type Pool struct{ filler string }

// NewThin is [New] for a thin volume, whose pool is in memory.
func NewThin(t testing.TB, folder string, bytes int64) (*loopdisk.Disk, Pool) {
	t.Helper()
	needLoops(t)
	if err := loopdisk.Run("mount", "-t", "tmpfs", "-o", fmt.Sprint("size=", bytes+1<<20), "pool", folder); err != nil {
		t.Skip("this machine can't mount tmpfs:", err)
	}
	t.Cleanup(func() {
		if err := loopdisk.Unmount(folder); err != nil {
			t.Error(err)
		}
	})
	d := mount(t, loopdisk.MakePaged, folder, "thin", bytes)
	restore, err := d.SplitRequests()
	if err != nil {
		t.Skip("this machine can't configure its loop devices:", err)
	}
	t.Cleanup(func() {
		if err := restore(); err != nil {
			t.Error(err)
		}
	})
	if err := d.Thin(); err != nil {
		t.Fatal(err)
	}
	return d, Pool{filepath.Join(folder, "filler")}
}

// Fill takes all space that is left in the pool.
func (p Pool) Fill(t testing.TB) {
	t.Helper()
	f, err := os.Create(p.filler)
	if err != nil {
		t.Fatal(err)
	}
	defer f.Close()
	for zeros := make([]byte, 1<<20); err == nil; {
		_, err = f.Write(zeros)
	}
	if !errors.Is(err, syscall.ENOSPC) {
		t.Fatal(err)
	}
}

// Free gives that space back, and reports whether the pool was full.
func (p Pool) Free() bool { return os.Remove(p.filler) == nil }

func needLoops(t testing.TB) {
	t.Helper()
	if why := loopdisk.Missing(); why != "" {
		t.Skip("a disk on a loop device:", why)
	}
}

func mount(t testing.TB, format loopdisk.Format, folder, name string, bytes int64) *loopdisk.Disk {
	t.Helper()
	needLoops(t)
	d, err := format(filepath.Join(folder, name+".img"), filepath.Join(folder, name), bytes)
	if err != nil {
		t.Fatal(err)
	}
	mountForTest(t, d)
	return d
}

type mountable interface {
	Mount() error
	Unmount() error
}

func mountForTest(t testing.TB, d mountable) {
	t.Helper()
	t.Cleanup(func() {
		if err := d.Unmount(); err != nil {
			t.Error(err)
		}
	})
	if err := d.Mount(); err != nil {
		t.Skip("this machine can't mount the file system:", err)
	}
}
