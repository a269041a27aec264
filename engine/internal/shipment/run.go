package shipment

import "time"

// Driver runs a sender or receiver. It calls step, one call at a time, after the time that the last
// call returned or when woken, until step returns over. A step may wait for a disk.
type Driver func(step func() (again time.Duration, over bool)) Running

// Running is a running [Driver]. Wake makes it call step soon, and Wait returns after the last
// step. A step must call neither.
type Running struct{ Wake, Wait func() }

// Clock returns the current time.
type Clock func() time.Time

// Go is a [Driver] that runs the steps on a goroutine.
func Go(step func() (again time.Duration, over bool)) Running {
	wake, done := make(chan struct{}, 1), make(chan struct{})
	// Goroutine: runs the steps of one sender or receiver; ends when a step reports that it is
	// over.
	go func() {
		defer close(done)
		timer := time.NewTimer(time.Hour)
		defer timer.Stop()
		for {
			again, over := step()
			if over {
				return
			}
			if again <= 0 {
				continue
			}
			timer.Reset(again)
			select {
			case <-wake:
			case <-timer.C:
			}
		}
	}()
	return Running{
		Wake: func() {
			select {
			case wake <- struct{}{}:
			default:
			}
		},
		Wait: func() { <-done },
	}
}
