package wal

import (
	"errors"
	"fmt"
	"os"
	"syscall"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Cut the power before each operation of a log that is created, filled, closed and reopened. No
// acknowledged write is lost, and the log can always be opened.
func TestCrashAtEveryOperation(t *testing.T) {
	t.Parallel()
	for _, way := range ways {
		t.Run(way.String(), func(t *testing.T) { crashAtEveryOperation(t, way) })
	}
}

func crashAtEveryOperation(t *testing.T, way way) {
	seeds := testenv.Pick[uint64](4, 12)
	w := newWorld()
	way.set(&w.cfg)
	cuts, op, step := 0, 0, stride(3, 1, 1)
	w.fault.Before(func(o vfstest.Op, name string) {
		if op++; !changes(o) {
			return // nothing changed since the last cut
		}
		if op%step != 0 {
			return
		}
		for seed := range seeds {
			c := vfstest.RandomCrash(uint64(op)*seeds + seed)
			switch seed {
			case 0:
				c = vfstest.LoseAll()
			case 1:
				c = vfstest.KeepAll()
			}
			cuts++
			if err := w.survives(w.mem.Crash(c)); err != nil {
				t.Fatalf("power cut %+v before operation %d, %v %s: %v", c, op, o, name, err)
			}
		}
	})
	if err := w.script(9); err != nil {
		t.Fatal(err)
	}
	if want := 500 / step; cuts < want {
		t.Fatalf("%d power cuts, want %d", cuts, want)
	}
	t.Logf("%d power cuts at %d operations", cuts, op)
}

// Cut the power during the repair after an earlier crash.
func TestCrashDuringRepair(t *testing.T) {
	t.Parallel()
	step := stride(29, 13, 3)
	cuts, repairs := 0, 0
	for n := 1; ; n += step {
		w := newWorld()
		ways[n/step%len(ways)].set(&w.cfg)
		killed, err := w.until(n, func() error { return w.script(3) })
		if err != nil {
			t.Fatal(err)
		}
		if !killed {
			break
		}
		for seed := range uint64(3) {
			second := w.on(w.mem.Crash(tearing(uint64(n)*3 + seed)))
			second.fault.Before(func(o vfstest.Op, name string) {
				if o == vfstest.OpTruncate {
					repairs++
				}
				if !changes(o) {
					return
				}
				for again := range uint64(2) {
					cuts++
					c := vfstest.RandomCrash(uint64(cuts))
					if again == 0 {
						c = tearing(uint64(cuts))
					}
					if err := second.survives(second.mem.Crash(c)); err != nil {
						t.Fatalf("first run cut at %d (seed %d), then %+v before %v %s: %v", n, seed, c, o, name, err)
					}
				}
			})
			if err := second.open(); err != nil {
				t.Fatal(err)
			}
			second.groups[0].append(2, 50)
			second.pump()
			if err := second.close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	if repairs < 5 {
		t.Fatalf("%d torn tails, want 5", repairs)
	}
	t.Logf("%d power cuts, %d torn tails repaired", cuts, repairs)
}

func changes(o vfstest.Op) bool {
	return o != vfstest.OpOpen && o != vfstest.OpRead && o != vfstest.OpReadDir
}

// tearing returns a power failure that tears as many blocks as possible.
func tearing(seed uint64) vfstest.Crash {
	return vfstest.Crash{Seed: seed, KeepBlock: 0.7, TornBlock: 0.3, KeepName: 0.9, Garbage: 0.3}
}

// Make each operation fail in each way, in a new directory and in one that needs repair. The log
// stops and tells each group once. After a restart no acknowledged write is missing.
func TestFaultAtEveryOperation(t *testing.T) {
	t.Parallel()
	step := stride(71, 23, 1)
	fresh := newWorld()
	starts := []*world{fresh, needs(t, vfstest.OpTruncate), needs(t, vfstest.OpRename), needs(t, vfstest.OpTruncate)}
	for _, name := range []string{"IDENTITY.TEMP", "wal/00000000000000000001.9-1.broken.TEMP"} {
		f, err := starts[3].mem.OpenFile(starts[3].cfg.Dir+"/"+name, os.O_CREATE, filePerm)
		if err != nil {
			t.Fatal(err)
		}
		f.Close()
	}
	for op := range vfstest.OpEnd {
		injected := 0
		for _, start := range starts {
			for n := 1; faultsAt(t, start, op, n); n += step {
				injected++
			}
		}
		t.Logf("%v: %d operations failed, 4 ways each", op, injected)
		if injected == 0 {
			t.Errorf("%v: nothing was injected", op)
		}
	}
}

// needs returns a world that uses an operation of the repair when it is opened.
func needs(t *testing.T, op vfstest.Op) *world {
	t.Helper()
	for n := 1; n < 1000; n++ {
		w := newWorld()
		if _, err := w.until(n, func() error { return w.script(4) }); err != nil {
			t.Fatal(err)
		}
		torn := w.mem.Crash(tearing(uint64(n)))
		probe := w.on(torn.Crash(vfstest.KeepAll()))
		if err := probe.open(); err != nil {
			t.Fatal(err)
		}
		if probe.fault.Count(op) > 0 && probe.fault.Count(vfstest.OpMkdir) == 0 {
			return w.on(torn)
		}
	}
	t.Fatalf("no world that needs %v", op)
	return nil
}

// faultsAt makes the nth operation of a kind fail in each way, and reports whether there was one.
func faultsAt(t *testing.T, start *world, op vfstest.Op, n int) (reached bool) {
	t.Helper()
	return faultsIn(t, start, func(w *world) error { return w.script(5) }, op, n)
}

func faultsIn(t *testing.T, start *world, life func(*world) error, op vfstest.Op, n int) (reached bool) {
	t.Helper()
	for _, f := range []struct {
		effect vfstest.Effect
		err    error
	}{{vfstest.Fail, syscall.ENOSPC}, {vfstest.Short, syscall.ENOSPC}, {vfstest.Fail, syscall.EMFILE}, {vfstest.Fail, syscall.EACCES}} {
		w := start.on(start.mem.Crash(vfstest.KeepAll()))
		w.fault.Inject(op, n, f.effect, f.err)
		err := life(w)
		if w.fault.Injected() == 0 {
			return false
		}
		faultHandled(t, w, fmt.Sprintf("%v %d: %v", op, n, f.err), err, f.err)
	}
	return true
}

func faultHandled(t *testing.T, w *world, what string, err, cause error) {
	t.Helper()
	tolerated := err == nil // an unreadable parent directory belongs to another user
	if !tolerated && !errors.Is(err, cause) {
		t.Fatalf("%s: %v", what, err)
	}
	if errors.Is(err, ErrPoisoned) && w.log != nil && w.log.queue.poisoned.Load() {
		for id, p := range w.groups {
			if w.idle[id] || p.shut {
				continue
			}
			if p.told != 1 || !errors.Is(p.err, cause) || !errors.Is(p.err, ErrPoisoned) {
				t.Fatalf("%s: group %d was notified %d times, %v", what, id, p.told, p.err)
			}
		}
	}
	w.mem.Kill()
	if err := w.survives(w.mem.Crash(vfstest.LoseAll())); err != nil {
		t.Fatalf("%s, power cut: %v", what, err)
	}
	if err := w.open(); err != nil {
		t.Fatalf("%s, restart: %v", what, err)
	}
	if err := w.survives(w.mem.Crash(vfstest.LoseAll())); err != nil {
		t.Fatalf("%s, restart, power cut: %v", what, err)
	}
}

// CleanClose means that nothing was lost since the vote was written, not only since the last start.
// Otherwise a leader could resume although only other nodes have entries that it sent before an
// earlier crash.
func TestCleanCloseAfterACrash(t *testing.T) {
	t.Parallel()
	w := newWorld()
	life := func(work func()) {
		t.Helper()
		if err := w.open(); err != nil {
			t.Fatal(err)
		}
		work()
		w.pump()
	}
	clean := func() bool {
		t.Helper()
		l, err := w.openLog(w.mem.Crash(vfstest.KeepAll()))
		if err != nil {
			t.Fatal(err)
		}
		defer l.Close()
		_, state, err := l.Group(0, func(uint64, error) {})
		if err != nil {
			t.Fatal(err)
		}
		return state.CleanClose
	}
	closeLog := func() {
		t.Helper()
		if err := w.close(); err != nil {
			t.Fatal(err)
		}
	}
	life(func() { w.groups[0].elect(0) })
	w = w.on(w.mem.Crash(vfstest.KeepAll()))
	for range 2 {
		life(func() { w.groups[0].append(1, 20) })
		closeLog()
		if clean() {
			t.Fatal("clean, though the run in which the vote was written ended with a crash")
		}
	}
	life(func() { w.groups[0].elect(0) })
	closeLog()
	if !clean() {
		t.Fatal("not clean, though no run since the vote was written ended with a crash")
	}
}
