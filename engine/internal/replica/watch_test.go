package replica

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec/contract"
)

// TestFlushTimes: they outlast a role. A leader that sleeps through its flush must not take the
// wait for its peers for the time of its disk.
func TestFlushTimes(t *testing.T) {
	const sync = 120 * time.Millisecond
	for _, sleeps := range []bool{false, true} {
		d := ledAt(t, 0, 0)
		d.propose(1)
		if d.round(); !d.disk.unwatched {
			t.Fatal("the flush would wake a leader that also waits for its peers")
		}
		d.disk.unwatched = sleeps
		d.g.now = d.g.now.Add(sync)
		d.commit()

		d.admitting.resetWindows()
		w := &d.admitting.window
		alone := w.Target()
		if w.NoteOthers(1<<20, true); (w.Target() == alone) != sleeps {
			t.Errorf("asleep: %v; bulk writes have a target of %v alone, and %v beside others", sleeps, alone, w.Target())
		}
	}
}

// A process that is frozen with a write in flight must not blame its disk, unless that stays silent
// afterwards too.
func TestPauseIsNoDiskStall(t *testing.T) {
	for _, pause := range []time.Duration{timeout + time.Millisecond, 50 * timeout} {
		for _, hangs := range []bool{false, true} {
			g, leader, follower := led(t, 3)
			for _, m := range g.members {
				m.cfg.DiskStallTimeout = 3 * timeout
			}
			follower.syncing = true
			leader.submit(t)
			g.pass(2 * time.Millisecond)
			g.now = g.now.Add(pause)
			g.pass(timeout / 10)
			if !hangs {
				follower.syncing, follower.flushed = false, follower.written
			}
			g.pass(timeout)
			if stalls := eventsOf[contract.DiskStalled](follower); (len(stalls) > 0) != hangs {
				t.Errorf("after a pause of %v, with a disk that hangs: %t, the follower reports %v", pause, hangs, stalls)
			}
		}
	}
}
