//go:build root

package disktest

import (
	"os/exec"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/loopdisk"
)

// New returns a mounted disk of the given size below folder. It is unmounted at the end of the test. New skips the
// test if this machine can't have such disks.
func New(t testing.TB, folder, name string, bytes int64) *loopdisk.Disk {
	t.Helper()
	return mount(t, loopdisk.Make, folder, name, bytes)
}

// NewXFS is [New] for XFS.
func NewXFS(t testing.TB, folder, name string, bytes int64) *loopdisk.Disk {
	t.Helper()
	if _, err := exec.LookPath("mkfs.xfs"); err != nil {
		t.Skip("a disk with XFS: needs the program mkfs.xfs")
	}
	return mount(t, loopdisk.MakeXFS, folder, name, bytes)
}

func mount(t testing.TB, format func(file, dir string, bytes int64) (*loopdisk.Disk, error), folder, name string, bytes int64) *loopdisk.Disk {
	t.Helper()
	if why := loopdisk.Missing(); why != "" {
		t.Skip("a disk on a loop device:", why)
	}
	d, err := format(filepath.Join(folder, name+".img"), filepath.Join(folder, name), bytes)
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := d.Unmount(); err != nil {
			t.Error(err)
		}
	})
	if err := d.Mount(); err != nil {
		t.Skip("this machine can't mount the file system:", err)
	}
	return d
}
