package safety

import (
	"sync/atomic"
	"time"
)

// Stopwatch adds up the time in which something is busy. A nil Stopwatch measures nothing.
//
// Owner: calls of Start and Stop must alternate. Any goroutine may call Total.
type Stopwatch struct {
	created time.Time
	// state has the sum of all stop times minus all start times, above a bit that is set while the
	// stopwatch runs. They share a word so that Total needs no lock.
	state atomic.Int64
}

// NewStopwatch returns a stopped stopwatch.
func NewStopwatch() *Stopwatch { return &Stopwatch{created: time.Now()} }

// Start begins a busy period.
func (s *Stopwatch) Start() {
	if s != nil {
		s.state.Add(1 - 2*int64(time.Since(s.created)))
	}
}

// Stop ends a busy period.
func (s *Stopwatch) Stop() {
	if s != nil {
		s.state.Add(2*int64(time.Since(s.created)) - 1)
	}
}

// Total includes the current period, since one slow batch can outlast a whole measurement.
func (s *Stopwatch) Total() time.Duration {
	if s == nil {
		return 0
	}
	state := s.state.Load()
	total := time.Duration(state >> 1)
	if state&1 == 1 {
		total += time.Since(s.created)
	}
	return total
}
