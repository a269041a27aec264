package host

import (
	"runtime"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// No method of the member runs while a turn becomes idle, so only a second processor can place a
// call there. Both sides spin, and the caller varies its delay to sweep the end of the turn.
func TestCallWhileATurnBecomesIdle(t *testing.T) {
	if min(runtime.NumCPU(), runtime.GOMAXPROCS(0)) < 2 {
		t.Skip("SKIPPED: it needs two processors")
	}
	var posted, seen atomic.Int64
	var stop atomic.Bool
	turn := join(NewWorkers(0, nil, NewTimers(func() time.Duration { return 0 }, 1))).turn
	turn.Start()
	var worker sync.WaitGroup
	defer worker.Wait()
	defer stop.Store(true)
	worker.Go(func() {
		pin(t, 0)
		for n := 0; !stop.Load(); {
			if turn.state.Load() == queued {
				turn.begin()
				seen.Store(posted.Load())
				n++
				spin(n % 509)
				turn.end()
			}
		}
	})
	pin(t, 1)

	// A busy machine rarely runs both sides at once. The limit then shortens the test.
	began := time.Now()
	for n := 0; n < 20_000 && time.Since(began) < 15*time.Second; n++ {
		spin(n % 127)
		want := posted.Add(1)
		turn.Call()
		for seen.Load() != want {
			if turn.state.Load() == idle && seen.Load() != want {
				t.Fatalf("the member is idle, but no round has followed call %d", want)
			}
		}
	}
}

//go:noinline
func spin(n int) {
	for range n {
	}
}

// pin keeps the calling goroutine on the nth allowed processor. A busy system may otherwise leave
// two threads on the same one for seconds. The thread ends with the goroutine.
func pin(t *testing.T, nth int) {
	runtime.LockOSThread()
	var allowed, one unix.CPUSet
	err := unix.SchedGetaffinity(0, &allowed)
	var cpus []int
	for cpu := 0; len(cpus) < allowed.Count(); cpu++ {
		if allowed.IsSet(cpu) {
			cpus = append(cpus, cpu)
		}
	}
	if err == nil {
		one.Set(cpus[nth%len(cpus)])
		err = unix.SchedSetaffinity(0, &one)
	}
	if err != nil {
		t.Logf("the system chooses the processor: %v", err)
	}
}
