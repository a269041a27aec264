package scenes

import (
	"fmt"
	"time"
)

// kind says how an outcome is compared. For every kind but exact, less is better.
type kind string

const (
	// exact is a count that programs rely on, such as that of callbacks. Any difference matters.
	exact kind = "count"
	// mistake is a count of events that must not happen, such as overtaken writes. It may not grow.
	mistake kind = "mistakes"
	// wait is a time in milliseconds. It may be three times that of the base.
	wait kind = "ms"
	// failures is a percentage of calls. It may be five points above that of the base.
	failures kind = "%"
	// size is an amount of memory or disk in KiB. It may be one and a half times that of the base.
	size kind = "KiB"
)

// waitMin is the least that a wait of the base counts for. In virtual time many calls take no time
// at all, and three times nothing would forbid a single heartbeat interval.
const waitMin = 50 * time.Millisecond

// outcome is a number that a scene has observed.
type outcome struct {
	Name  string
	Kind  kind
	Value int64
	// Promise is the value that the present code must have if Kind is exact, and else its limit.
	Promise int64
}

func (o outcome) keepsPromise() bool {
	if o.Kind == exact {
		return o.Value == o.Promise
	}
	return o.Value <= o.Promise
}

// matches reports whether a program that has seen the base's value is served as well by this one.
func (o outcome) matches(base int64) bool {
	switch o.Kind {
	case mistake:
		return o.Value <= base
	case wait:
		return o.Value <= 3*max(base, waitMin.Milliseconds())
	case failures:
		return o.Value <= base+5
	case size:
		return o.Value <= base+base/2
	default:
		return o.Value == base
	}
}

// problems returns what is wrong with an outcome, given its value in the base.
func (o outcome) problems(base int64) (found []string) {
	if !o.keepsPromise() {
		found = append(found, fmt.Sprintf("breaks the promise of %s", o.format(o.Promise)))
	}
	if !o.matches(base) {
		found = append(found, "changes what programs see")
	}
	return found
}

func (o outcome) format(value int64) string {
	if o.Kind == exact || o.Kind == mistake {
		return fmt.Sprint(value)
	}
	return fmt.Sprint(value, " ", o.Kind)
}
