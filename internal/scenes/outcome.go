package scenes

import (
	"fmt"
	"maps"
	"slices"
	"time"
)

// version names a release by its commit.
type version string

const (
	v06  version = "7310e123"
	v09  version = "9facb61b"
	v010 version = "5f002f6d"
	v011 version = "9efe6f7f"
	v012 version = "91351bea"
	v013 version = "d7112318"
	v014 version = "cce348cb"
	v015 version = "9139bc97"
	v016 version = "bde986e4"
	v017 version = "c5936584"
)

// bases are the releases that the checkout is compared with. With only the newest, each regression
// that was released would become the baseline.
var bases = []version{v06, v09, v010, v011, v012, v013, v014, v015, v016, v017}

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
	// Reason explains a deliberate difference from the releases in From.
	Reason string
	From   []version
}

// differs declares that the outcome deliberately differs from that of some releases, or is worse.
func (o *outcome) differs(reason string, from ...version) { o.Reason, o.From = reason, from }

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

// problem returns what is wrong with an outcome beside that of a base, or "". Any declaration
// counts for a commit that is not one of the [bases].
func (o outcome) problem(base version, value int64) string {
	declared, isBase := slices.Contains(o.From, base), slices.Contains(bases, base)
	switch differs := !o.matches(value); {
	case differs && !declared && (isBase || len(o.From) == 0):
		return fmt.Sprintf("changes what programs of %s see; undo that, or declare it with differs", base)
	case !differs && declared:
		return fmt.Sprintf("does not differ from %s; remove it from the call of differs", base)
	}
	return ""
}

// problems returns what is wrong with an outcome, given its value in each base that has one.
func (o outcome) problems(before map[version]int64) (found []string) {
	if !o.keepsPromise() {
		found = append(found, fmt.Sprintf("breaks the promise of %s", o.format(o.Promise)))
	}
	for _, base := range slices.Sorted(maps.Keys(before)) {
		if problem := o.problem(base, before[base]); problem != "" {
			found = append(found, problem)
		}
	}
	return found
}

func (o outcome) format(value int64) string {
	if o.Kind == exact || o.Kind == mistake {
		return fmt.Sprint(value)
	}
	return fmt.Sprint(value, " ", o.Kind)
}
