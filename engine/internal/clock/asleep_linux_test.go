package clock

import (
	"testing"
	"time"
)

// TestSlowClockDoesNotStopTheNode: the loop once read the clocks until they were fast enough, which
// they may never be under strace.
func TestSlowClockDoesNotStopTheNode(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		fast, tries int // the reading that is fast, 0 for none, and how many are made
		want        time.Duration
	}{{1, 1, 1}, {3, 3, 3}, {0, accurateTries, accurateTries}} {
		tries := 0
		got := accurately(func() (slept, took time.Duration) {
			if tries++; tries == c.fast {
				return time.Duration(tries), 0
			}
			return time.Duration(tries), time.Second
		})
		if got != c.want || tries != c.tries {
			t.Errorf("reading %d is fast: got %d after %d, want %d after %d", c.fast, got, tries, c.want, c.tries)
		}
	}
}
