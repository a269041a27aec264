package pause

import "time"

// Timer lets one goroutine at a time sleep.
type Timer interface {
	// Pause returns after about d, never before.
	Pause(d time.Duration)
	Close()
}

// Coarse is the runtime's own timer. On an idle machine it may be a millisecond late, since Go
// waits for timers and the network in one system call that takes whole milliseconds.
type Coarse struct{}

// Pause implements [Timer].
func (Coarse) Pause(d time.Duration) { time.Sleep(d) }

// Close implements [Timer].
func (Coarse) Close() {}
