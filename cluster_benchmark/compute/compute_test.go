package compute

import (
	"runtime"
	"strings"
	"testing"
	"time"
)

func TestBurstsFollowTheWallClock(t *testing.T) {
	const ms = time.Millisecond
	for since, want := range map[time.Duration]time.Duration{0: 0, 49 * ms: 0, 50 * ms: 50 * ms, 99 * ms: ms, 100 * ms: 0, 170 * ms: 30 * ms} {
		if got := restAt(time.Unix(1_800_000_000, 0).Add(since), 50*ms); got != want {
			t.Errorf("%v into a second: rests for %v, want %v", since, got, want)
		}
	}
}

// TestOneGoroutineForEachProcessor also shows that stop waits for neither a burst nor a rest.
func TestOneGoroutineForEachProcessor(t *testing.T) {
	for burst, want := range map[time.Duration]int{0: 0, time.Hour: runtime.GOMAXPROCS(0)} {
		stop := Start(burst)
		stacks := make([]byte, 1<<22)
		stacks = stacks[:runtime.Stack(stacks, true)]
		stop()
		stop()
		if got := strings.Count(string(stacks), "created by sync.(*WaitGroup).Go"); got < want || (burst == 0 && runs(stacks)) {
			t.Errorf("bursts of %v: %d goroutines, want %d", burst, got, want)
		}
	}
}

func runs(stacks []byte) bool { return strings.Contains(string(stacks), "compute.run(") }
