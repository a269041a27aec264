package simulation

import (
	"errors"
	"fmt"
	"strings"
	"testing"
)

// TestShrinkFindsASmallerRun simulates a bug with a trace function that panics at the first power
// cut. Shrink must leave out everything else.
func TestShrinkFindsASmallerRun(t *testing.T) {
	opts := Options{Trace: func(line string) {
		if strings.Contains(line, "crashes, power true") {
			panic("no power")
		}
	}}
	var whole, result Result
	var small Options
	for small.ClientsMax == 0 || small.EventsMax <= 1 { // which seed fails with fewer clients changes with the tested code
		opts.Seed++
		if drawShape(opts.Seed).clients < 4 {
			continue
		}
		if whole = Run(opts); whole.Err != nil {
			small, result = Shrink(opts)
		}
	}
	if !errors.Is(whole.Err, ErrViolation) || !strings.Contains(whole.Err.Error(), "panic: no power\n") || !strings.Contains(whole.Err.Error(), "simulation.Run") {
		t.Fatalf("the whole run ends with %v, want the panic and where it came from", whole.Err)
	}
	if !errors.Is(result.Err, ErrViolation) || !strings.Contains(result.Err.Error(), "panic: no power\n") {
		t.Fatalf("the smaller run ends with %v", result.Err)
	}
	if small.off(ClassPowerCut) && small.off(ClassAllDown) || len(small.Without) == 0 || small.ClientsMax == 0 || small.ClientsMax >= drawShape(opts.Seed).clients {
		t.Errorf("left out: %v, %d clients remain", small.Without, small.ClientsMax)
	}
	command := small.Command()
	for _, part := range []string{fmt.Sprintf(" -first %d ", opts.Seed), " -clients ", " -events ", " -without "} {
		if !strings.Contains(command, part) {
			t.Errorf("%q has no %q", command, part)
		}
	}
	fewer := small
	fewer.EventsMax--
	if r := Run(fewer); r.Err != nil {
		t.Errorf("a run of %d events fails too: %v", fewer.EventsMax, r.Err)
	}
}

// A run without a violation is not shrunk.
func TestShrinkOfASoundRun(t *testing.T) {
	opts := Options{Seed: 3, EventsMax: 500}
	if same, result := Shrink(opts); result.Err != nil || same.EventsMax != 500 || same.Without != nil || same.ClientsMax != 0 {
		t.Errorf("%+v, %v", same, result.Err)
	}
}
