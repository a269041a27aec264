package clock

import (
	"time"

	"golang.org/x/sys/unix"
)

// asleep returns how long the machine was suspended since its start: CLOCK_BOOTTIME counts that
// time, CLOCK_MONOTONIC does not.
func asleep() time.Duration { return accurately(readAsleep) }

// readAsleep also returns how long it took. The time between its two system calls is missing in the
// result.
func readAsleep() (slept, took time.Duration) {
	began := time.Now()
	var boot, monotonic unix.Timespec
	if unix.ClockGettime(unix.CLOCK_BOOTTIME, &boot) != nil || unix.ClockGettime(unix.CLOCK_MONOTONIC, &monotonic) != nil {
		return 0, 0 // Linux before 2.6.39 has no such clock
	}
	return time.Duration(boot.Nano() - monotonic.Nano()), time.Since(began)
}

// accurateTries is how often a slow reading is repeated. One try in thousands is interrupted, but
// system calls of a process that is traced may always be slow, and the node's loop waits.
const accurateTries = 16

// accurately repeats a reading until it took less than half of sleepLeast. If none does, the
// greatest one is the best.
func accurately(read func() (slept, took time.Duration)) (most time.Duration) {
	for range accurateTries {
		slept, took := read()
		if most = max(most, slept); took < sleepLeast/2 {
			break
		}
	}
	return most
}
