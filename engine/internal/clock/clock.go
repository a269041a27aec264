package clock

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

// Clock is a node's time. It begins at 0, never goes back, and counts the time for which the
// machine was suspended, if the system can tell. Go's monotonic clock may not, as on Linux, but a
// lease must end in time: another node can be elected while this machine is suspended.
//
// Asking the system each time would be too slow. The wall clock counts that time, too, so the
// system is asked only when the wall clock has moved against Go's clock, because of a suspension or
// because it was set.
//
// No time passes on a virtual machine while it is paused or migrated, and nothing inside it can
// tell.
type Clock struct {
	start  time.Time
	asleep func() time.Duration // how long the machine was suspended since its start, accurate to sleepLeast
	before time.Duration        // value of asleep when the node was opened
	slept  atomic.Int64         // nanoseconds of suspension since then, as last asked
	ahead  atomic.Int64         // nanoseconds by which the wall clock was ahead of Go's at that time
	other  func() time.Duration // the program's own clock, which replaces all of this; nil for none
	began  time.Duration        // its value when the node was opened
}

// sleepLeast is the shortest time that counts as a suspension and not as an inaccuracy.
const sleepLeast = 200 * time.Microsecond

// New returns a clock that begins now. It uses the program's own clock if that is not nil.
func New(other func() time.Duration) *Clock {
	c := &Clock{start: time.Now(), asleep: asleep, before: asleep(), other: other}
	if other != nil {
		c.began = other()
	}
	return c
}

// Now returns the time. It may be called from any goroutine.
func (c *Clock) Now() consensus.Instant {
	if c.other != nil {
		return consensus.Instant(c.other() - c.began)
	}
	now := time.Now()
	passed := now.Sub(c.start)
	ahead := now.UnixNano() - c.start.UnixNano() - int64(passed)
	if moved := time.Duration(ahead - c.ahead.Load()); moved.Abs() >= sleepLeast {
		c.ask()
		c.ahead.Store(ahead) // after slept, which must be up to date for goroutines that see this value
	}
	return consensus.Instant(passed) + consensus.Instant(c.slept.Load())
}

// Wall returns the time of day in milliseconds since 1970. With the program's own clock, that is
// when the node was opened and what has passed by that clock since then.
func (c *Clock) Wall() int64 {
	if c.other != nil {
		return c.start.Add(c.other() - c.began).UnixMilli()
	}
	return time.Now().UnixMilli()
}

// ask updates slept.
func (c *Clock) ask() {
	slept := int64(c.asleep() - c.before)
	for {
		known := c.slept.Load()
		if slept < known+int64(sleepLeast) || c.slept.CompareAndSwap(known, slept) {
			return
		}
	}
}

// Sleep makes the clock believe that the machine was suspended, for tests. Go's clock doesn't count
// that time, and the wall clock gains as much.
func (c *Clock) Sleep(d time.Duration) {
	before := c.asleep()
	c.asleep = func() time.Duration { return before + d }
	c.ahead.Add(-int64(d))
}
