package wal

import (
	"bytes"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// filled writes frames until the disk, which has the given room, is full and the log has stopped.
func filled(t *testing.T, backend Backend, room int64, size int) (w *world, disk *fullDisk) {
	t.Helper()
	w = newWorldOf(1)
	w.cfg.Backend = backend
	disk = &fullDisk{w.mem, []string{w.cfg.Dir, segmentFolderOf(&w.cfg)}, room}
	w.fault = vfstest.NewFault(disk)
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	w.pump()
	for g := w.groups[0]; g.err == nil; w.pump() {
		if disk.used()+20_000 < room {
			g.append(1, 10_000)
		} else {
			g.append(1, size)
		}
	}
	if err := w.log.Close(); !errors.Is(err, syscall.ENOSPC) {
		t.Fatalf("the log ended with %v, want a full disk", err)
	}
	return w, disk
}

// A log that filled its disk can be opened without more space, has all acknowledged writes, and can
// free space.
func TestLogThatFilledItsDiskOpens(t *testing.T) {
	t.Parallel()
	for _, backend := range []Backend{BackendDirect, BackendTidwall} {
		for size := 10; size < 9000; size += testenv.Sample(5*size, 1+size/3) {
			w, disk := filled(t, backend, 5*reserveBytes, size)
			if err := w.open(); err != nil {
				t.Fatalf("%s, frames of %d bytes: %v", backend, size, err)
			}
			g := w.groups[0]
			g.purge(1)
			for range 100 {
				w.pump()
			}
			g.append(1, 20_000)
			if w.pump(); g.err != nil {
				t.Fatalf("%s, frames of %d bytes: %v, of %d bytes %d are used", backend, size, g.err, disk.bytes, disk.used())
			}
			if err := w.close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// This works any number of times, even if each run fills the remaining space.
func TestLogOnAFullDiskOpensEveryTime(t *testing.T) {
	t.Parallel()
	for _, backend := range []Backend{BackendDirect, BackendTidwall} {
		for _, size := range testenv.Sample([]int{700}, []int{10, 700, 9000}) {
			w, disk := filled(t, backend, 8*reserveBytes, size)
			g := w.groups[0]
			for life := range 24 {
				if err := w.open(); err != nil {
					t.Fatalf("%s, frames of %d bytes, run %d: %v, of %d bytes %d are used", backend, size, life, err, disk.bytes, disk.used())
				}
				for life%3 > 0 && g.err == nil {
					g.append(1, 10)
					w.pump()
				}
				if life%4 > 0 {
					w.mem.Kill()
				} else if err := w.close(); err != nil && !errors.Is(err, syscall.ENOSPC) {
					t.Fatal(err)
				}
			}
			disk.bytes += 4 * reserveBytes
			if err := w.open(); err != nil {
				t.Fatal(err)
			}
			g.append(1, 10)
			if w.pump(); g.err != nil {
				t.Fatalf("%s, frames of %d bytes: %v with room again", backend, size, g.err)
			}
			if err := w.close(); err != nil {
				t.Fatal(err)
			}
		}
	}
}

// Without room for .broken files, a repair deletes data and logs it, starting with the last
// segment.
func TestRepairOnAFullDisk(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		name       string
		room       int64 // free space
		kept, gone int
	}{{"all is kept", 1 << 20, 4, 0}, {"two segments go, the rest stays", 2*reserveBytes - openingBytes - 6000, 2, 2}, {"nothing is", 0, 0, 4}} {
		t.Run(c.name, func(t *testing.T) {
			w := newWorldOf(1)
			w.cfg.SpareBytes, w.cfg.Backend = -1, BackendTidwall
			if err := w.open(); err != nil {
				t.Fatal(err)
			}
			g := w.groups[0]
			g.append(1, 10)
			w.pump()
			tail := segmentName(segmentFolderOf(&w.cfg), 1)
			end := w.log.catalog.tail().bytes
			for range 7 {
				g.append(1, 2500) // one batch, so that nothing proves it durable
			}
			w.pump()
			w.mem.Kill()
			if err := errors.Join(w.mem.Remove(filepath.Join(w.cfg.Dir, hintName)), vfstest.Flip(w.mem, tail, end, 1)); err != nil {
				t.Fatal(err)
			}
			disk := &fullDisk{w.mem, []string{w.cfg.Dir, segmentFolderOf(&w.cfg)}, 0}
			disk.bytes = disk.used() + c.room
			var said bytes.Buffer
			w.cfg.Logger = slog.New(slog.NewTextHandler(&said, nil))
			l, err := w.openLog(disk)
			if err != nil {
				t.Fatal(err)
			}
			if _, state, err := l.Group(0, func(uint64, error) {}); err != nil || len(state.Frames) != 1 {
				t.Errorf("%d frames held, want the one that was reported (%v)", len(state.Frames), err)
			}
			if kept := len(w.broken()); kept != c.kept {
				t.Errorf("%d .broken files, want %d", kept, c.kept)
			}
			if gone := strings.Count(said.String(), "because the disk is full"); gone != c.gone {
				t.Errorf("%d files said to be gone, want %d:\n%s", gone, c.gone, &said)
			}
			mustClose(t, l)
		})
	}
}
