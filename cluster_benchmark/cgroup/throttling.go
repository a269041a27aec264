package cgroup

import (
	"bytes"
	"strconv"
	"time"
)

// Throttling has the counters of a cgroup's cpu.stat.
type Throttling struct {
	// Periods counts the periods in which the quota ran out.
	Periods int64
	// Time is the sum over all cores.
	Time time.Duration
}

// ParseThrottling reads the text of cpu.stat, and reports whether it has both counters. It does
// not allocate.
func ParseThrottling(stat []byte) (t Throttling, ok bool) {
	found := 0
	for len(stat) > 0 {
		var line []byte
		line, stat, _ = bytes.Cut(stat, []byte("\n"))
		name, digits, _ := bytes.Cut(line, []byte(" "))
		n, err := strconv.ParseInt(string(digits), 10, 64)
		if err != nil {
			continue
		}
		switch string(name) {
		case "nr_throttled":
			t.Periods = n
		case "throttled_time": // version 1
			t.Time = time.Duration(n)
		case "throttled_usec": // version 2
			t.Time = time.Duration(n) * time.Microsecond
		default:
			continue
		}
		found++
	}
	return t, found == 2
}

// Pause estimates how long the cgroup stood still in a period with that much throttled time.
func (l Limit) Pause(throttled time.Duration) time.Duration {
	// The kernel adds up the time of all throttled cores, but does not say how many these were.
	// Each busy core either used the quota or was throttled, which gives their number.
	cores := max(1, float64(throttled+l.Quota)/float64(l.Period))
	return time.Duration(float64(throttled) / cores)
}
