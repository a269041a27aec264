package safety

import (
	"sync"
	"sync/atomic"
	"time"
)

const (
	// sleepMin is the shortest sleep of a machine. Smaller costs add up until they reach it.
	sleepMin = time.Millisecond
	// creditMax bounds how much oversleeping is made up for by sleeping less for later entries.
	creditMax = 100 * time.Millisecond
	// sliceTime is the simulated time of the slices into which a batch is split, so that a stall
	// can interrupt a long batch.
	sliceTime = 5 * time.Millisecond
)

// pace makes a [Machine] slow. It sleeps instead of computing, so that the capacity does not depend
// on the processors.
//
// Owner: only the goroutine that applies entries uses owed. Any goroutine may stall or release the
// machine.
type pace struct {
	cost time.Duration // simulated time per entry; 0 for no limit
	// owed is the cost that has not been slept yet. It is negative after oversleeping. Idle time
	// earns no credit.
	owed     time.Duration
	resumeAt atomic.Pointer[time.Time] // end of a pending stall; nil for none
	released chan struct{}             // closed when throttling is turned off
	release  func()
}

// Throttle limits the machine to capacity entries per second, where 0 means unlimited, and enables
// [Machine.Stall]. Call it before the first entry is applied.
func (m *Machine) Throttle(capacity int) {
	p := &pace{released: make(chan struct{})}
	p.release = sync.OnceFunc(func() { close(p.released) })
	if capacity > 0 {
		p.cost = time.Second / time.Duration(capacity)
	}
	m.pace = p
}

// Throttled reports whether [Machine.Throttle] was called.
func (m *Machine) Throttled() bool { return m.pace != nil }

// Stall makes a throttled machine apply nothing until a time. Any goroutine may call it.
func (m *Machine) Stall(until time.Time) { m.pace.resumeAt.Store(&until) }

// Release ends the limit and any stall for good, even within a batch, so that a backlog of minutes
// is applied at once. Any goroutine may call it.
func (m *Machine) Release() {
	if m.pace != nil {
		m.pace.release()
	}
}

// admit waits until the next slice of a batch may be applied, and returns the number of entries in
// that slice, which is at least one.
func (p *pace) admit(entries int) int {
	if p.cost > 0 {
		entries = min(entries, max(1, int(sliceTime/p.cost)))
	}
	if p.owed += p.cost * time.Duration(entries); p.owed >= sleepMin {
		begun := time.Now()
		p.sleep(p.owed)
		p.owed = min(0, max(p.owed-time.Since(begun), -creditMax))
	}
	if until := p.resumeAt.Swap(nil); until != nil {
		p.sleep(time.Until(*until))
	}
	return entries
}

func (p *pace) sleep(d time.Duration) {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
	case <-p.released:
	}
}
