package host

import (
	"testing"
	"testing/synctest"
	"time"
)

// TestTimerWithoutADeadlineLeavesTheHeap: a member that has nothing to wait for sets its deadline
// to never. If its entry stayed in the heap, the next deadline would add a second one. That breaks
// the order of the heap, and keeps the member in memory after its end.
func TestTimerWithoutADeadlineLeavesTheHeap(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		timers := startWorkers(t, 0, nil).timers
		calls := make(chan time.Duration, 2)
		timer := timers.New(func() { calls <- timers.now() })
		timer.Set(0, time.Second)
		timer.Set(0, never)
		time.Sleep(2 * time.Second)

		timer.Set(timers.now(), 3*time.Second)
		if got := <-calls; got != 3*time.Second {
			t.Errorf("called after %v, want 3s", got)
		}
		timer.Stop()
		if got := len(timers.heap); got != 0 {
			t.Errorf("the heap has %d entries after Stop, want none", got)
		}
	})
}
