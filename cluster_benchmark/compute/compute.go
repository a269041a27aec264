package compute

import (
	"crypto/sha256"
	"runtime"
	"sync"
	"time"
)

// Start makes a goroutine for each of Go's processors compute for the time burst, rest for as long,
// and so on. With a burst of 0 it does nothing. stop returns when they have ended, and may be
// called again.
func Start(burst time.Duration) (stop func()) {
	if burst <= 0 {
		return func() {}
	}
	done := make(chan struct{})
	var all sync.WaitGroup
	for range runtime.GOMAXPROCS(0) {
		// Goroutine: computes in bursts; ended and awaited by stop.
		all.Go(func() { run(burst, done) })
	}
	return sync.OnceFunc(func() {
		close(done)
		all.Wait()
	})
}

func run(burst time.Duration, done <-chan struct{}) {
	var data [1024]byte // hashed in a few microseconds
	for {
		select {
		case <-done:
			return
		default:
		}
		if rest := restAt(time.Now(), burst); rest > 0 {
			select {
			case <-done:
			case <-time.After(rest):
			}
			continue
		}
		sum := sha256.Sum256(data[:])
		copy(data[:], sum[:])
	}
}

// restAt returns the time until the next burst, or 0 during one.
func restAt(now time.Time, burst time.Duration) time.Duration {
	period := 2 * burst
	if phase := time.Duration(now.UnixNano()) % period; phase >= burst {
		return period - phase
	}
	return 0
}
