package wal

import (
	"fmt"
	"slices"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// A running log is refused twice whenever it opens or shortens a segment, and the power is cut
// meanwhile.
func TestLogWaitsForHeldSegments(t *testing.T) {
	t.Parallel()
	for _, backend := range []Backend{BackendDirect, BackendTidwall} {
		t.Run(fmt.Sprint(backend), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) { refuseSegments(t, backend) })
		})
	}
}

func refuseSegments(t *testing.T, backend Backend) {
	ops := []vfstest.Op{vfstest.OpOpen, vfstest.OpCreate, vfstest.OpTruncate}
	w := newWorldOf(4)
	w.cfg.Backend = backend
	calls, held := 0, false
	w.fault.Before(func(o vfstest.Op, name string) {
		held = false
		if !slices.Contains(ops, o) || w.phase != opened || !strings.Contains(name, "0000") {
			return
		}
		calls++
		held = calls%3 != 0
		if calls%testenv.Pick(15, 3) == 2 {
			if err := w.survives(w.mem.Crash(vfstest.RandomCrash(uint64(calls)))); err != nil {
				t.Errorf("power cut while %s is held: %v", name, err)
			}
		}
	})
	for _, op := range ops {
		w.fault.InjectIf(op, func() bool { return held }, vfstest.Fail, syscall.EBUSY)
	}
	if err := w.busy(8); err != nil || calls == 0 {
		t.Errorf("after %d calls: %v", calls, err)
	}
}

// Reads share a goroutine with the reclaimer, so it pauses instead of waiting for its file.
func TestReclaimerDoesNotWaitForAHeldMark(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(4)
		held, paused := false, false
		w.fault.Before(func(_ vfstest.Op, name string) {
			paused = paused || (w.log != nil && w.log.reclaimer.paused.Load())
			held = !held && strings.HasSuffix(name, markName+tempSuffix)
		})
		w.fault.InjectIf(vfstest.OpCreate, func() bool { return held }, vfstest.Fail, syscall.EBUSY)
		if err := w.busy(8); err != nil || !paused {
			t.Errorf("paused: %t; %v", paused, err)
		}
	})
}

// Nor does it wait for a segment whose live records it wants to move.
func TestReclaimerDoesNotWaitForAHeldSegment(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := newWorldOf(4)
		if err := w.open(); err != nil {
			t.Fatal(err)
		}
		defer w.close()
		idle, busy := w.groups[0], w.groups[1]
		idle.term++
		busy.term++
		idle.append(1, 60)
		w.pump()

		oldest, held := w.log.catalog.segments[0].name, false
		released := time.Now().Add(time.Minute)
		w.fault.Before(func(_ vfstest.Op, name string) { held = name == oldest && time.Now().Before(released) })
		w.fault.InjectIf(vfstest.OpOpen, func() bool { return held }, vfstest.Fail, syscall.EBUSY)
		for range 40 {
			busy.append(1, 900)
			busy.purge(2)
			for w.log.Pump() {
			}
		}
		if n := w.fault.Injected(); n == 0 || !time.Now().Before(released) {
			t.Errorf("%d refusals, and %v until the release", n, time.Until(released))
		}

		time.Sleep(time.Minute)
		busy.append(1, 900)
		for w.log.Pump() {
		}
		if w.log.catalog.segments[0].name == oldest {
			t.Error("the segment was not reclaimed after its release")
		}
	})
}
