package testenv

import (
	"os"
	"testing"
)

// These variables select a form. They are not flags, since go test ./... passes flags to packages
// that don't know them.
const (
	fullVariable = "MILLRACE_FULL"
	longVariable = "MILLRACE_LONG"
)

// Long reports whether the long form of the tests runs. Call it from a test, not from TestMain or
// for a package variable: the cache of go test only notices the variables that a running test
// reads.
func Long() bool { return os.Getenv(longVariable) == "1" }

// Full reports whether the full form runs, or the long one, which includes it. Call it like [Long].
// .ci/plan finds the tests that use Full, [Sample] or [OnlyFull], so call them only in test files.
func Full() bool { return os.Getenv(fullVariable) == "1" || Long() }

// UseFull selects the full form for the processes that a test starts, until the test ends.
func UseFull(t testing.TB) { t.Setenv(fullVariable, "1") }

// Sample returns sample in the default form, and otherwise full.
func Sample[T any](sample, full T) T {
	if Full() {
		return full
	}
	return sample
}

// Pick returns long in the long form, and otherwise usual, which may be a [Sample].
func Pick[T any](usual, long T) T {
	if Long() {
		return long
	}
	return usual
}

// OnlyFull skips a test in the default form. The reason says what makes the test expensive.
func OnlyFull(t testing.TB, reason string) {
	t.Helper()
	if !Full() {
		t.Skipf("only with %s=1: %s", fullVariable, reason)
	}
}

// OnlyLong skips a test unless the long form runs. The reason says what makes the test expensive.
func OnlyLong(t testing.TB, reason string) {
	t.Helper()
	if !Long() {
		t.Skipf("only with %s=1: %s", longVariable, reason)
	}
}
