package meter

import (
	"sync/atomic"
	"syscall"
	"time"
	"unsafe"

	"golang.org/x/sys/unix"
)

const (
	sleepTime = 2 * time.Millisecond
	lateMax   = time.Millisecond // a later wake-up is a pause
)

// sleeper finds pauses by its own late wake-ups.
//
// While it measures, it calls only raw system calls and nosplit functions. Any other call lets
// Go's scheduler park the thread until another one wakes it. On busy cores that takes
// milliseconds, which the kernel would not count as this thread's waiting.
//
// Owner: one goroutine, locked to its thread.
type sleeper struct {
	schedstat uintptr // closed when the process ends
	text      [96]byte
}

// openSleeper returns nil if the kernel has no statistics of this thread.
func openSleeper() *sleeper {
	fd, err := unix.Open("/proc/thread-self/schedstat", unix.O_RDONLY, 0)
	if err != nil {
		return nil
	}
	return &sleeper{schedstat: uintptr(fd)}
}

// run returns the pauses until stopped is set, relative to began on the monotonic clock. It
// returns false if the kernel did not report the thread's waiting.
func (s *sleeper) run(began time.Duration, stopped *atomic.Bool) (pauses []Span, ok bool) {
	sleep := unix.NsecToTimespec(int64(sleepTime))
	before, ok := s.waited()
	for ok && !stopped.Load() {
		// The readings of the waiting time enclose those of the clock. A wait between two readings
		// can then shorten a pause, but never invent one.
		due := clock(unix.CLOCK_MONOTONIC) + sleepTime
		_, _, _ = syscall.RawSyscall(unix.SYS_NANOSLEEP, uintptr(unsafe.Pointer(&sleep)), 0, 0) // waking early is harmless
		woken := clock(unix.CLOCK_MONOTONIC)
		var after time.Duration
		if after, ok = s.waited(); !ok {
			return nil, false
		}
		if pause := pauseOf(woken-due, after-before); pause > 0 {
			pauses = append(pauses, Span{due - began, due - began + pause})
		}
		before = after
	}
	return pauses, ok
}

// pauseOf returns the part of a late wake-up that the machine caused, or 0 if that is negligible.
//
//go:nosplit
func pauseOf(late, waited time.Duration) time.Duration {
	if late-waited <= lateMax {
		return 0
	}
	return late - waited
}

// waited returns the total time that this thread has waited behind others.
//
//go:nosplit
func (s *sleeper) waited() (time.Duration, bool) {
	n, _, failure := syscall.RawSyscall6(unix.SYS_PREAD64, s.schedstat, uintptr(unsafe.Pointer(&s.text)), uintptr(len(s.text)), 0, 0, 0)
	if failure != 0 {
		return 0, false
	}
	return parseWaited(s.text[:n])
}

// parseWaited reads a line of schedstat: the nanoseconds of running and of waiting, and the number
// of time slices. A kernel that keeps no such statistics prints zeros.
//
//go:nosplit
func parseWaited(line []byte) (waited time.Duration, ok bool) {
	field := 0
	for _, c := range line {
		switch {
		case c < '0' || c > '9':
			field++
		case field == 1:
			waited = 10*waited + time.Duration(c-'0')
		case field == 2 && c != '0':
			ok = true
		}
	}
	return waited, ok
}

//go:nosplit
func clock(id uintptr) time.Duration {
	var now unix.Timespec
	_, _, _ = syscall.RawSyscall(unix.SYS_CLOCK_GETTIME, id, uintptr(unsafe.Pointer(&now)), 0) // every kernel has these clocks
	return time.Duration(now.Sec)*time.Second + time.Duration(now.Nsec)
}
