package wal

import (
	"testing"

	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// gatheringWorld has segments in which a batch holds several large frames, and buffered writes, which
// leave gaps for those.
func gatheringWorld() *world {
	w := newWorld()
	w.cfg.Writes, w.cfg.SegmentBytes = WritesBuffered, 5*gapBytesMin
	return w
}

// gathered writes large and small frames in one batch, also across segments.
func (w *world) gathered() error {
	if err := w.open(); err != nil {
		return err
	}
	a, b := w.groups[0], w.groups[1]
	a.term++
	b.term++
	for round := range 3 {
		for range 1 + 3*round {
			a.append(2, gapBytesMin/2)
			b.append(1, 100)
		}
		a.append(1, gapBytesMin)
		w.pump()
	}
	return w.close()
}

func TestPowerCutBetweenGatheredSlices(t *testing.T) {
	t.Parallel()
	w, cuts, writes := gatheringWorld(), 0, 0
	w.fault.Before(func(op vfstest.Op, name string) {
		if op == vfstest.OpWrite {
			writes++
		}
		if !changes(op) {
			return
		}
		cuts++
		for _, c := range []vfstest.Crash{vfstest.LoseAll(), vfstest.KeepAll(), vfstest.RandomCrash(uint64(cuts))} {
			if err := w.survives(w.mem.Crash(c)); err != nil {
				t.Fatalf("power cut %+v before %v %s: %v", c, op, name, err)
			}
		}
	})
	if err := w.gathered(); err != nil {
		t.Fatal(err)
	}
	// In memory, each slice is a write of its own.
	if writes < 2*15 {
		t.Errorf("%d writes, want two for each of the 15 large frames", writes)
	}
	if err := w.survives(w.mem.Crash(vfstest.LoseAll())); err != nil {
		t.Error(err)
	}
}

func TestFullDiskBetweenGatheredSlices(t *testing.T) {
	t.Parallel()
	n := 1
	for faultsIn(t, gatheringWorld(), (*world).gathered, vfstest.OpWrite, n) {
		n++
	}
	if n < 2*15 {
		t.Errorf("%d writes failed, want two for each of the 15 large frames", n-1)
	}
}
