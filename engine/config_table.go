package engine

import (
	"cmp"
	"fmt"
	"time"

	"github.com/millrace/millrace/internal/fault"
)

// settingsTable applies the rows of [Config.applyTable], and keeps the first error.
type settingsTable struct{ err error }

// row gives a setting its default if it is zero, and checks it.
func (t *settingsTable) row[T amount](name string, value *T, byDefault T, limits ...limit[T]) {
	*value = cmp.Or(*value, byDefault)
	for _, l := range limits {
		if t.err == nil && !l.allows(*value) {
			t.err = fault.Config(name, *value, l.want)
		}
	}
}

type amount interface{ int | time.Duration }

// limit is a condition for a setting. want describes it in a [ConfigError].
type limit[T amount] struct {
	allows func(T) bool
	want   string
}

func (l limit[T]) saying(want string) limit[T] { return limit[T]{l.allows, want} }

func between[T amount](least, most T) limit[T] {
	return limit[T]{func(v T) bool { return least <= v && v <= most }, fmt.Sprint(least, " to ", most)}
}

func above[T amount](bound T, want string) limit[T] {
	return limit[T]{func(v T) bool { return v > bound }, want}
}

func atLeast[T amount](least T) limit[T] {
	return limit[T]{func(v T) bool { return v >= least }, fmt.Sprint(least, " or more")}
}

func atMost[T amount](most T, remark string) limit[T] {
	return limit[T]{func(v T) bool { return v <= most }, fmt.Sprint("at most ", most, remark)}
}

// offOrAtLeast allows 0 and negative values too, which have their own meanings.
func offOrAtLeast[T amount](least T, want string) limit[T] {
	return limit[T]{func(v T) bool { return v <= 0 || v >= least }, want}
}

var anyDuration = above(time.Duration(0), "a duration above 0")
