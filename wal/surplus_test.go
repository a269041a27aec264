package wal

import (
	"crypto/rand"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// openRunning opens a log with its goroutines, and its first group.
func openRunning(t *testing.T, w *world) (*Log, *promises) {
	l, err := OpenSimulation(w.cfg, Simulation{FS: w.fault, Random: rand.Reader})
	if err != nil {
		t.Fatal(err)
	}
	g := w.groups[0]
	if g.group, _, err = l.Group(g.id, g.flushed); err != nil {
		t.Fatal(err)
	}
	return l, g
}

// Purged segments remain available for reuse. Those that are not needed are deleted gradually,
// because freeing gigabytes at once delays syncs.
func TestSurplusIsDeletedGradually(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w, removed := newWorldOf(1), atomic.Int64{}
		w.cfg.SegmentBytes, w.cfg.SpareBytes = 1<<20, 10<<20
		w.fault.SetFree(10 << 30)
		w.fault.Before(func(o vfstest.Op, name string) {
			if o == vfstest.OpRemove && strings.HasPrefix(filepath.Base(name), sparePrefix) {
				removed.Add(1)
			}
		})
		l, g := openRunning(t, w)
		// Each file takes megabytes of memory in the simulated disk and the model. Eight are
		// deleted per second.
		files := testenv.Pick[int64](60, 300)
		period := time.Duration(files) * time.Second / 15
		for range files {
			g.append(1, 1<<20)
			synctest.Wait()
		}
		g.purge(1)
		synctest.Wait()
		kept := l.Stats().SpareSegments
		if kept < files-5 || removed.Load() > 1 {
			t.Errorf("%d files are kept of %d, and %d were removed", kept, files, removed.Load())
		}
		time.Sleep(period)
		if n := l.Stats().SpareSegments; n > kept-files/3 || n < kept-2*files/3 {
			t.Errorf("after %v %d files are kept, want about %d less than %d", period, n, 8*files/15, kept)
		}
		time.Sleep(3 * period)
		if n := l.Stats().SpareSegments; n < 9 || n > 11 {
			t.Errorf("after %v %d files are kept, want 10", 4*period, n)
		}
		mustClose(t, l)
		if left := spareFiles(t, w.mem, segmentFolderOf(&w.cfg)); len(left) > 0 {
			t.Errorf("%v are still there", left)
		}
	})
}

// Spare files are deleted at once if less than a gigabyte is free. A failed deletion is repeated.
func TestSurplusOnAFullDisk(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(1)
		w.cfg.SegmentBytes, w.cfg.SpareBytes = 1<<20, 10<<20
		l, g := openRunning(t, w)
		fill := func(free int64) int64 {
			for range 60 {
				g.append(1, 1<<20)
				synctest.Wait()
			}
			w.fault.SetFree(free)
			g.purge(1)
			synctest.Wait()
			return l.Stats().SpareSegments
		}
		if n := fill(1<<30 + 1<<20); n < 9 || n > 11 {
			t.Errorf("%d files are kept on a disk without room, want 10", n)
		}
		if n := fill(1<<30 + 100<<20); n < 50 {
			t.Errorf("%d files are kept on a disk with room, want nearly 60", n)
		}
		w.fault.Inject(vfstest.OpRemove, 1, vfstest.Fail, syscall.EIO)
		w.fault.SetFree(1 << 30)
		time.Sleep(3 * time.Second)
		if n := l.Stats().SpareSegments; n < 9 || n > 11 || w.fault.Injected() != 1 {
			t.Errorf("%d files are kept when the disk fills, want 10; %d faults", n, w.fault.Injected())
		}
		mustClose(t, l)
		if left := spareFiles(t, w.mem, segmentFolderOf(&w.cfg)); len(left) > 0 {
			t.Errorf("%v are still there", left)
		}
	})
}

func TestSurplusPause(t *testing.T) {
	t.Parallel()
	for surplus, want := range map[int64]time.Duration{
		1: 500 * time.Millisecond, 800 << 20: 500 * time.Millisecond, 4000 << 20: 100 * time.Millisecond, 1 << 40: 31250 * time.Microsecond,
	} {
		if got := surplusPause(4<<20, surplus); got != want {
			t.Errorf("%v after 4 MiB of %d, want %v", got, surplus, want)
		}
	}
}
