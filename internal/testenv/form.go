package testenv

import (
	"os"
	"testing"
)

// longVariable selects the long form. It is not a flag, since go test ./... passes flags to packages that don't know them.
const longVariable = "MILLRACE_LONG"

// Long reports whether the long form of the tests runs. Call it from a test, not from TestMain or for a package
// variable: the cache of go test only notices the variables that a running test reads.
func Long() bool { return os.Getenv(longVariable) == "1" }

// Pick returns the value for the form that runs.
func Pick[T any](usual, long T) T {
	if Long() {
		return long
	}
	return usual
}

// OnlyLong skips a test in the default form. The reason says what makes the test expensive.
func OnlyLong(t testing.TB, reason string) {
	t.Helper()
	if !Long() {
		t.Skipf("only with %s=1: %s", longVariable, reason)
	}
}
