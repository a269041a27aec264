package clock

import (
	"testing"
	"time"
)

// TestClockNeverGoesBack: neither when the wall clock is set, nor when the system's answers are
// inaccurate, which doesn't count as a suspension.
func TestClockNeverGoesBack(t *testing.T) {
	t.Parallel()
	slept := time.Duration(0)
	c := Clock{start: time.Now(), asleep: func() time.Duration { return slept }}
	last := c.Now()
	for _, step := range []struct{ slept, want time.Duration }{
		{0, 0}, {sleepLeast / 2, 0}, {time.Hour, time.Hour}, {time.Hour - sleepLeast/2, time.Hour}, {time.Hour + sleepLeast/2, time.Hour},
		{2 * time.Hour, 2 * time.Hour},
	} {
		slept = step.slept
		c.ahead.Add(int64(time.Minute)) // the wall clock is set back
		now := c.Now()
		if got := time.Duration(c.slept.Load()); got != step.want || now < last {
			t.Errorf("%v of sleep, want %v; the clock goes from %v to %v", got, step.want, time.Duration(last), time.Duration(now))
		}
		last = now
	}
}

// TestMachineThatSleeps checks that the system's own answer is accurate enough.
func TestMachineThatSleeps(t *testing.T) {
	t.Parallel()
	before := asleep()
	if again := asleep(); before < -sleepLeast || (again-before).Abs() > time.Minute {
		t.Errorf("this machine slept for %v, and right after that for %v", before, again)
	}
}
