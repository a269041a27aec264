//go:build root

package snapshot

import (
	"errors"
	"os"
	"path/filepath"
	"testing"

	"github.com/millrace/millrace/internal/loopdisk/disktest"
	"github.com/millrace/millrace/wal/vfs"
)

// A part of a transfer fails to reach a thin volume whose pool is full. The transfer continues once
// there is room, and its snapshot survives a reboot. Newer kernels than Linux 6.12 forgive more
// here.
func TestFailedSyncOnAThinVolume(t *testing.T) {
	disk, pool := disktest.NewThin(t, t.TempDir(), 32<<20)
	p := newPlay(t, vfs.OS{})
	p.cfg.Dir, p.offer = filepath.Join(disk.Dir, "snapshots"), offer(t, 40, 300_000)
	if err := errors.Join(p.open(), p.store.MakeDir()); err != nil {
		t.Fatal(err)
	}
	pool.Fill(t)
	if err := p.receive(p.offer.info.Size / 2)(); err != nil {
		t.Fatal(err)
	}
	part, err := os.Open(p.store.path(partName(p.offer.info.ID())))
	if err != nil {
		t.Fatal(err)
	}
	synced := part.Sync()
	if err := part.Close(); err != nil || synced == nil {
		t.Fatalf("the sync returns %v, want an error; close: %v", synced, err)
	}
	pool.Free()
	for _, step := range []func() error{p.open, p.receive(p.offer.info.Size), func() error { return p.store.Close() }, disk.Unmount, disk.Mount} {
		if err := step(); err != nil {
			t.Fatal(err)
		}
	}
	if err := p.check(vfs.OS{}); err != nil {
		t.Error(err)
	}
}
