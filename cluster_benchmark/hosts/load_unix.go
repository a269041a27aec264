//go:build unix

package hosts

import (
	"syscall"
	"time"
)

// ownTime returns the processor time of this process and of its descendants that have ended.
func ownTime() (all time.Duration, known bool) {
	for _, who := range []int{syscall.RUSAGE_SELF, syscall.RUSAGE_CHILDREN} {
		var usage syscall.Rusage
		if syscall.Getrusage(who, &usage) != nil {
			return 0, false
		}
		all += time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
	}
	return all, true
}
