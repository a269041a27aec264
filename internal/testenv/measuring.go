package testenv

import (
	"flag"
	"slices"
)

// measuringFlags names the flags that turn a test run into a measurement.
var measuringFlags = []string{"test.bench"}

// MeasuringFlag defines a flag that makes a test measure speed or cost, unless it is 0. [Prepare]
// treats such a run like one with -bench. Call it for a package variable.
func MeasuringFlag(name, usage string) *int {
	measuringFlags = append(measuringFlags, name)
	return flag.Int(name, 0, usage)
}

// Measuring reports whether this run has -bench or a [MeasuringFlag]. Call it after flag.Parse.
func Measuring() bool {
	return slices.ContainsFunc(measuringFlags, func(name string) bool {
		f := flag.Lookup(name)
		return f.Value.String() != f.DefValue
	})
}
