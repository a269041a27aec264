package wal

import (
	"errors"
	"io/fs"
	"log/slog"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Each sync fails in turn, and the system marks the data as written although it was not. The log
// acknowledges nothing. After a restart the cache still has the data, and the log must not build on
// it.
func TestFailedSyncIsNeverTrusted(t *testing.T) {
	t.Parallel()
	step := testenv.Pick(len(ways), 1) // by default, the ways take turns
	for i, way := range ways {
		for _, effect := range []vfstest.Effect{vfstest.Fail, vfstest.Drop} {
			n := 1 + i%step
			for failSync(t, way, n, effect) {
				n += step
			}
			if n < 20 {
				t.Errorf("%v: the run has fewer than %d syncs", way, n)
			}
		}
	}
}

// failSync makes the nth sync of a run fail, and reports whether there was one.
func failSync(t *testing.T, way way, n int, effect vfstest.Effect) (reached bool) {
	t.Helper()
	w, syncs, spare := newWorld(), 0, false
	way.set(&w.cfg)
	w.fault.Before(func(o vfstest.Op, _ string) {
		if o == vfstest.OpSync {
			syncs++
			spare = spare || (syncs == n && preparing())
		}
	})
	w.fault.Inject(vfstest.OpSync, n, effect, syscall.EIO)
	err := w.script(4)
	w.fault.Before(nil)
	var want error
	if reached = w.fault.Injected() > 0; reached && !spare {
		want = syscall.EIO
	}
	if !errors.Is(err, want) {
		t.Fatalf("%v, sync %d: %v, want %v", way, n, err, want)
	}
	if !reached {
		return false
	}
	if err := w.restartsWhole(); err != nil {
		t.Fatalf("%v, sync %d failed (%v), then: %v", way, n, effect, err)
	}
	return true
}

// restartsWhole restarts the process, writes, and checks that all acknowledged writes survive a
// reboot.
func (w *world) restartsWhole() error {
	w.mem.Kill()
	if err := w.short(); err != nil {
		return err
	}
	return errors.Join(w.groups[0].err, w.survives(w.mem.Crash(vfstest.LoseAll())))
}

// roomyWorld returns an open log whose segment has room for many batches, and counts how often it
// asks for space.
func roomyWorld(t *testing.T, way way) (w *world, asked *int) {
	t.Helper()
	w, asked = newWorldOf(1), new(int)
	way.set(&w.cfg)
	w.cfg.SegmentBytes = 16 * pageBytes
	if err := w.short(); err != nil {
		t.Fatal(err)
	}
	w.log.FreeSpares()
	w.log.OnFullDisk(func() bool {
		*asked++
		return *asked < 10
	})
	return w, asked
}

// A thin volume or NFS takes every write, and reports at the sync that it had no room. Freeing
// space does not bring the data back.
func TestFullDiskAtTheSyncStopsTheLog(t *testing.T) {
	t.Parallel()
	for _, way := range ways {
		for _, size := range []int{100, 20 * pageBytes} { // within a segment, and at its end
			w, asked := roomyWorld(t, way)
			w.fault.Inject(vfstest.OpSync, 1, vfstest.Drop, syscall.ENOSPC)
			g := w.groups[0]
			g.append(1, size)
			w.pump()
			if !errors.Is(g.err, ErrPoisoned) || !errors.Is(g.err, syscall.ENOSPC) || *asked > 0 {
				t.Errorf("%v, %d bytes: %v, after asking for space %d times; want a stop at once", way, size, g.err, *asked)
			}
			if err := w.restartsWhole(); err != nil {
				t.Errorf("%v, %d bytes: %v", way, size, err)
			}
		}
	}
}

// A disk that refuses a write has lost nothing, whether the write is a step of its own or a part of
// the sync.
func TestFullDiskBeforeTheSyncDoesNotStopTheLog(t *testing.T) {
	t.Parallel()
	for _, way := range []way{{BackendDirect, WritesBuffered}, {BackendDirect, WritesDirect}} {
		w, asked := roomyWorld(t, way)
		w.fault.Inject(vfstest.OpWrite, 1, vfstest.Short, syscall.ENOSPC)
		w.groups[0].append(1, 3*pageBytes)
		w.pump()
		if err := errors.Join(w.groups[0].err, w.survives(w.mem.Crash(vfstest.LoseAll()))); err != nil || *asked != 1 {
			t.Fatalf("%v: %v, after asking for space %d times", way, err, *asked)
		}
		w.fault.Inject(vfstest.OpWrite, 1, vfstest.Short, syscall.ENOSPC)
		w.fault.Inject(vfstest.OpTruncate, 1, vfstest.Fail, syscall.ENOSPC)
		if err := errors.Join(w.close(), w.survives(w.mem.Crash(vfstest.LoseAll()))); err != nil || w.fault.Injected() != 3 {
			t.Errorf("%v, at the close: %v, after %d faults", way, err, w.fault.Injected())
		}
	}
}

// The reclaimer frees space to write its mark again, but never to repeat the sync of the mark's
// directory.
func TestFullDiskAtTheDirectorySyncStopsTheLog(t *testing.T) {
	t.Parallel()
	w, asked := roomyWorld(t, ways[0])
	ofMark := false
	w.fault.Before(func(_ vfstest.Op, name string) { ofMark = name == w.cfg.Dir })
	once := true
	w.fault.InjectIf(vfstest.OpSyncDir, func() bool {
		fails := ofMark && once
		once = once && !fails
		return fails
	}, vfstest.Fail, syscall.ENOSPC)
	g := w.groups[0]
	for range 10 {
		g.append(1, 8*pageBytes)
		g.purge(1)
		w.pump()
	}
	if !errors.Is(g.err, syscall.ENOSPC) || *asked > 0 || w.log.Stats().ReclaimedSegments > 0 {
		t.Errorf("%v, after asking for space %d times: %+v", g.err, *asked, w.log.Stats())
	}
}

// wrapped hides the optional methods of a file system, as a program's wrapper may.
type wrapped struct{ vfs.FS }

// afterFailedSync returns a world whose process has ended with records that are only in the cache.
func afterFailedSync(t *testing.T, way way) *world {
	t.Helper()
	w, _ := roomyWorld(t, way)
	w.fault.Inject(vfstest.OpSync, 1, vfstest.Drop, syscall.EIO)
	w.groups[0].append(1, 3*pageBytes)
	w.pump()
	w.mem.Kill()
	w.fault = vfstest.NewFault(wrapped{w.mem})
	return w
}

// The start after a failed sync is interrupted at each step, by a power cut or by a kill and
// another start.
func TestRecoveryFromAFailedSyncIsInterrupted(t *testing.T) {
	t.Parallel()
	copying := func() bool { return within("(*scan).replaceTail") }
	for name, prepare := range map[string]func(*vfstest.Fault){
		"room":      func(*vfstest.Fault) {},
		"full disk": func(f *vfstest.Fault) { f.SetFree(1) },
		"quota":     func(f *vfstest.Fault) { f.InjectIf(vfstest.OpWrite, copying, vfstest.Short, syscall.EDQUOT) },
		"full pool": func(f *vfstest.Fault) { f.InjectIf(vfstest.OpSync, copying, vfstest.Drop, syscall.ENOSPC) },
		"held file": func(f *vfstest.Fault) { f.InjectIf(vfstest.OpRename, copying, vfstest.Fail, fs.ErrPermission) },
	} {
		for _, way := range ways[:testenv.Pick(1, len(ways))] {
			for n, killed := 1, true; killed; n++ {
				w := afterFailedSync(t, way)
				prepare(w.fault)
				var err error
				killed, err = w.until(n, w.short)
				for _, crash := range []vfstest.Crash{vfstest.LoseAll(), {KeepName: 1}, vfstest.RandomCrash(uint64(n))} {
					err = errors.Join(err, w.survives(w.mem.Crash(crash)))
				}
				if err = errors.Join(err, w.restartsWhole()); err != nil {
					t.Fatalf("%s, %v, step %d: %v", name, way, n, err)
				}
			}
		}
	}
}

func TestFailedSyncOfTheCopyFailsOpen(t *testing.T) {
	t.Parallel()
	w := afterFailedSync(t, ways[0])
	w.fault.Inject(vfstest.OpSync, 1, vfstest.Drop, syscall.EIO)
	if err := w.open(); !errors.Is(err, syscall.EIO) {
		t.Errorf("Open: %v, want EIO", err)
	}
	if err := w.restartsWhole(); err != nil {
		t.Error(err)
	}
}

// With neither room for a copy nor direct I/O, Open writes the last batch again through the cache.
func TestFullDiskOpensWithoutDirectIO(t *testing.T) {
	t.Parallel()
	w, _ := roomyWorld(t, ways[0])
	w.mem.Kill()
	w.fault.SetFree(1)
	w.fault.InjectIf(vfstest.OpOpen, func() bool { return within("(*scan).rewritePastCache") }, vfstest.Fail, syscall.EINVAL)
	rewritten := false
	w.fault.Before(func(o vfstest.Op, _ string) {
		rewritten = rewritten || (o == vfstest.OpWrite && within("(*scan).rewriteTail"))
	})
	if err := w.open(); err != nil || !rewritten {
		t.Errorf("Open: %v; the last batch was rewritten: %v", err, rewritten)
	}
}

// A disk destroys the page that it is writing, with many acknowledged batches in it. The log can't
// prevent that, but must warn.
func TestDestroyedLastPageIsAWarning(t *testing.T) {
	t.Parallel()
	for _, garbage := range []float64{0, 1} {
		w, _ := roomyWorld(t, way{BackendDirect, WritesDirect})
		g := w.groups[0]
		for w.log.Stats().BytesWritten < pageBytes*3/2 {
			g.append(1, 20)
			w.pump()
		}
		acknowledged := g.last()
		var left *vfs.Mem
		w.fault.Before(func(o vfstest.Op, _ string) {
			if o == vfstest.OpSync && left == nil {
				left = w.mem.Crash(vfstest.Crash{DestroyPage: 1, Garbage: garbage})
			}
		})
		g.append(1, 20)
		w.pump()

		var warnings strings.Builder
		w.cfg.Logger = slog.New(slog.NewTextHandler(&warnings, &slog.HandlerOptions{Level: slog.LevelWarn}))
		l, err := w.openLog(left)
		if err != nil {
			t.Fatal(err)
		}
		_, state := openGroup(t, l, 0, func(uint64, error) {})
		if len(state.Frames) > int(acknowledged)-5 || !strings.Contains(warnings.String(), "acknowledged entries are lost") {
			t.Errorf("garbage %v: %d of %d entries are left, and the warnings are %q", garbage, len(state.Frames), acknowledged, &warnings)
		}
		mustClose(t, l)
	}
}

// A failed sync leaves records only in the cache, which may lose them at any time. Open makes
// durable what it has verified, also if the disk is too full to write anything that it already
// holds.
func TestOpenKeepsWhatItHasReadFromTheCache(t *testing.T) {
	t.Parallel()
	for _, free := range []int64{0, 1} { // unknown, and nearly none
		w, _ := roomyWorld(t, ways[0])
		w.fault.Inject(vfstest.OpSync, 1, vfstest.Drop, syscall.EIO)
		w.groups[0].append(1, 3*pageBytes)
		w.pump()
		tail := place{fs: w.mem, cfg: w.cfg}.tail(t)
		w.fault.SetFree(free)
		w.fault.Before(func(o vfstest.Op, name string) {
			if o == vfstest.OpSyncDir && name == filepath.Dir(tail) { // after the scan
				if err := w.mem.Reread(tail); err != nil {
					t.Error(err)
				}
			}
		})
		if err := w.restartsWhole(); err != nil {
			t.Errorf("%d bytes free: %v", free, err)
		}
	}
}

// buffering writes from memory of its own, which is not aligned, as a wrapper that encrypts would.
type buffering struct{ vfs.FS }

type bufferingFile struct{ vfs.File }

func (b buffering) OpenFile(name string, flag int, perm fs.FileMode) (vfs.File, error) {
	f, err := b.FS.OpenFile(name, flag, perm)
	if err != nil {
		return nil, err
	}
	return bufferingFile{f}, nil
}

func (f bufferingFile) WriteAt(b []byte, at int64) (int, error) {
	return f.File.WriteAt(append([]byte{0}, b...)[1:], at)
}

func TestFullDiskOpensBelowAWrapperWithItsOwnMemory(t *testing.T) {
	t.Parallel()
	w, _ := roomyWorld(t, way{BackendDirect, WritesBuffered})
	w.fault = vfstest.NewFault(buffering{w.mem})
	w.fault.InjectIf(vfstest.OpWrite, func() bool { return within("(*scan).replaceTail") }, vfstest.Fail, syscall.ENOSPC)
	if err := w.restartsWhole(); err != nil || w.fault.Injected() == 0 {
		t.Errorf("%v, after %d refused copies", err, w.fault.Injected())
	}
}

// The file system doesn't report its free space, and lets no file grow to the end of its last page.
func TestFullDiskOpensWithoutAFreeByte(t *testing.T) {
	t.Parallel()
	w, disk := filled(t, BackendDirect, 5*reserveBytes, 700)
	for life := range 4 {
		if life == 2 { // from now on, opening needs no record
			disk.bytes = 0
		}
		if err := w.open(); err != nil {
			t.Fatalf("run %d: %v", life, err)
		}
		w.mem.Kill()
	}
}
