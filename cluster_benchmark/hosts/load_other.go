//go:build !unix

package hosts

import "time"

func ownTime() (all time.Duration, known bool) { return 0, false }
