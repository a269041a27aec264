package main

import (
	"flag"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

// TestMain turns on -short in the default form, so that TestStore makes 100 runs instead of 1,000.
// The guide shows that test as a reader would write it, so it can't choose a sample itself.
func TestMain(m *testing.M) {
	testenv.Prepare()
	if !testenv.Full() {
		if err := flag.Set("test.short", "true"); err != nil {
			panic("BUG: " + err.Error())
		}
	}
	m.Run()
}

// The cache of go test notices only the variables that a running test reads. Without this test, it
// would answer for the full form with the result of the default one.
func TestDefaultFormIsShort(t *testing.T) {
	if !testenv.Full() && !testing.Short() {
		t.Error("the default form runs without -short")
	}
}
