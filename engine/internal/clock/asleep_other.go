//go:build !linux

package clock

import "time"

// asleep returns 0: whether Go's clock counts the time for which the machine was suspended depends
// on the system.
func asleep() time.Duration { return 0 }
