package measure

import (
	"runtime"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// A try of round trips takes a millisecond or two on a quiet machine, and ends early on a busy one.
const (
	trips    = 101
	tripsMax = 50 * time.Millisecond
)

// roundTrip returns the median time, in microseconds, in which two threads wake each other; 0 with
// one core, where they would take turns.
func roundTrip() float64 {
	if runtime.GOMAXPROCS(0) < 2 || runtime.NumCPU() < 2 {
		return 0
	}
	there, back := make(chan struct{}), make(chan struct{})
	// Goroutine: the far end of the round trip; ends when there is closed.
	go func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		for range there {
			back <- struct{}{}
		}
		close(back)
	}()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var times []float64
	for begun := time.Now(); len(times) < trips && time.Since(begun) < tripsMax || len(times) == 0; {
		sent := time.Now()
		there <- struct{}{}
		<-back
		times = append(times, float64(time.Since(sent))/1e3)
	}
	close(there)
	<-back
	return result.Median(times)
}
