package wal

import (
	"bytes"
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// holder plays a program that opens the file of the nth rename or deletion, and keeps it for a
// number of operations.
type holder struct {
	nth, operations int
	held, current   string
	seen            int
}

func (h *holder) attach(w *world, each func(vfstest.Op)) {
	w.fault.Before(func(o vfstest.Op, name string) {
		h.current = name
		if h.held != "" {
			h.operations--
		}
		// Without its identity there is no log, so that rename is no housekeeping.
		if (o == vfstest.OpRemove || o == vfstest.OpRename) && filepath.Base(name) != identityName+tempSuffix {
			if h.seen++; h.seen == h.nth {
				h.held = name
			}
		}
		each(o)
	})
	for _, op := range []vfstest.Op{vfstest.OpRemove, vfstest.OpRename} {
		w.fault.InjectIf(op, func() bool { return h.current == h.held && h.operations > 0 }, vfstest.Fail, syscall.EACCES)
	}
}

// Refuse each rename and deletion in turn, briefly or across restarts, and cut the power meanwhile.
// The log goes on, and no kept file comes back as data.
func TestRefusedHousekeeping(t *testing.T) {
	t.Parallel()
	for _, backend := range []Backend{BackendDirect, BackendTidwall} {
		for nth := 1; ; nth += stride(2, 1, 1) {
			w := newWorldOf(4)
			w.cfg.Backend = backend
			h := &holder{nth: nth, operations: []int{3, 60, 1 << 30}[nth%3]}
			cuts := 0
			h.attach(w, func(o vfstest.Op) {
				if h.held == "" || !changes(o) {
					return
				}
				if cuts++; cuts%testenv.Pick(37, 1) != 0 && cuts != 4 {
					return
				}
				clear(w.gone) // a late deletion need not be durable
				if err := w.survives(w.mem.Crash(vfstest.RandomCrash(uint64(nth<<16 + cuts)))); err != nil {
					t.Fatalf("%v, %s held, power cut %d: %v", backend, h.held, cuts, err)
				}
			})
			if err := w.busy(8); err != nil {
				t.Fatalf("%v, %s held: %v", backend, h.held, err)
			}
			if h.held == "" {
				if nth < 15 {
					t.Fatalf("%v: only %d renames and deletions", backend, h.seen)
				}
				break
			}
		}
	}
}

// After a crash during a rename, a temporary name can belong to a file in use. If it can't be
// deleted, it must not be written to.
func TestLeftoverNameIsNotReused(t *testing.T) {
	t.Parallel()
	w := newWorldOf(4)
	if err := w.busy(4); err != nil {
		t.Fatal(err)
	}
	p := place{fs: w.mem, cfg: w.cfg}
	held := map[string]bool{
		filepath.Join(w.cfg.Dir, markName+tempSuffix):         true,
		filepath.Join(p.folder(), sparePrefix+"1"+tempSuffix): true,
	}
	for name := range held {
		if _, err := w.mem.OpenFile(name, os.O_CREATE, filePerm); err != nil {
			t.Fatal(err)
		}
	}
	refused := false
	w.fault.Before(func(o vfstest.Op, name string) {
		if refused = held[name]; refused && o != vfstest.OpRemove {
			t.Fatalf("%v %s", o, name)
		}
	})
	w.fault.InjectIf(vfstest.OpRemove, func() bool { return refused }, vfstest.Fail, syscall.EACCES)
	w.idle = nil
	if err := w.open(); err != nil {
		t.Fatal(err)
	}
	for range 20 {
		w.groups[0].append(1, 900)
		w.groups[0].purge(2)
		w.pump()
	}
	if err := w.close(); err != nil {
		t.Fatal(err)
	}
}

// An idle log catches up by itself once files are released, and has warned only once.
func TestRefusedHousekeepingIsRepeated(t *testing.T) {
	t.Parallel()
	for what, isHeld := range map[string]func(name string) bool{
		"mark":     func(name string) bool { return strings.HasSuffix(name, markName+tempSuffix) },
		"segments": func(name string) bool { return !strings.HasSuffix(name, tempSuffix) },
	} {
		synctest.Test(t, func(t *testing.T) {
			var logged bytes.Buffer
			var released, refused atomic.Bool
			w := newWorld()
			w.cfg.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
			w.fault.Before(func(_ vfstest.Op, name string) { refused.Store(isHeld(name) && !released.Load()) })
			w.fault.InjectIf(vfstest.OpRemove, refused.Load, vfstest.Fail, syscall.EACCES)
			w.fault.InjectIf(vfstest.OpRename, refused.Load, vfstest.Fail, syscall.EACCES)
			l, err := OpenSimulation(w.cfg, Simulation{FS: w.fault, Random: bytes.NewReader(make([]byte, 16))})
			if err != nil {
				t.Fatal(err)
			}
			defer mustClose(t, l)
			g := w.groups[0]
			if _, err := g.openIn(l); err != nil {
				t.Fatal(err)
			}
			for g.term++; g.last() < 30; {
				g.append(1, 900)
				synctest.Wait()
			}
			g.purge(1)
			p := place{fs: w.mem, cfg: w.cfg}
			synctest.Sleep(5 * retryPause)
			before := len(p.segments(t))
			released.Store(true)
			synctest.Sleep(2 * retryPause)
			if after := len(p.segments(t)); before < 6 || after > 2 || g.err != nil {
				t.Errorf("%s held: %d segments, then %d; %v", what, before, after, g.err)
			}
			if strings.Count(logged.String(), "\n") != 1 {
				t.Errorf("%s held: want one warning, got %s", what, &logged)
			}
		})
	}
}

// A dead segment that another program keeps to itself doesn't keep the log from opening.
func TestOpenBesideUnreadableDeadSegment(t *testing.T) {
	t.Parallel()
	var logged bytes.Buffer
	w := newWorldOf(4)
	w.cfg.Logger = slog.New(slog.NewTextHandler(&logged, &slog.HandlerOptions{Level: slog.LevelWarn}))
	first, current := segmentName(segmentFolderOf(&w.cfg), 1), ""
	w.fault.Before(func(_ vfstest.Op, name string) { current = name })
	refused := false
	refuse := func() bool {
		refused = refused || current == first
		return current == first
	}
	w.fault.InjectIf(vfstest.OpRemove, refuse, vfstest.Fail, syscall.EACCES)
	w.fault.InjectIf(vfstest.OpRename, refuse, vfstest.Fail, syscall.EACCES)
	w.fault.InjectIf(vfstest.OpOpen, func() bool { return refused && current == first }, vfstest.Fail, syscall.EACCES)
	if err := w.busy(8); err != nil || !refused {
		t.Fatalf("refused %v, %v", refused, err)
	}
	if !strings.Contains(logged.String(), "could not be read") {
		t.Errorf("no warning says that Open has left the file: %s", &logged)
	}
}

// tidwall/wal lists the directory itself, and finds a kept segment before a gap there.
func TestTidwallBesideAKeptSegment(t *testing.T) {
	t.Parallel()
	w := newWorld()
	w.cfg.Dir, w.cfg.Backend, w.cfg.Writes = t.TempDir(), BackendTidwall, WritesAuto
	first, held := segmentName(segmentFolderOf(&w.cfg), 1), false
	disk := vfstest.NewFault(vfs.OS{})
	disk.Before(func(_ vfstest.Op, name string) { held = name == first })
	disk.InjectIf(vfstest.OpRemove, func() bool { return held }, vfstest.Fail, syscall.EACCES)
	for range 2 {
		on := Simulation{FS: disk, Random: bytes.NewReader(make([]byte, 16)), Manual: true}
		l, err := open(w.cfg, on, openTidwall)
		if err != nil {
			t.Fatal(err)
		}
		g := w.groups[0]
		if _, err := g.openIn(l); err != nil {
			t.Fatal(err)
		}
		g.term++
		for range 20 {
			g.append(1, 900)
			g.purge(2)
			l.Pump()
		}
		mustClose(t, l)
	}
	if missing(disk, first) || disk.Injected() == 0 {
		t.Errorf("the first segment was not kept, after %d refusals", disk.Injected())
	}
}
