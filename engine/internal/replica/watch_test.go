package replica

import (
	"testing"
	"time"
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
