package main

import (
	"slices"
	"testing"
)

// TestProgressIsNotAddedUp: squeeze keeps a line of progress if another kind of line follows it.
func TestProgressIsNotAddedUp(t *testing.T) {
	o := &output{text: squeeze(`45 seeds, 0 failed: 0.2 virtual hours; 160 entries committed, 80 acknowledged
seed 52 is abandoned: different imports
2000 seeds, 0 failed: 8.0 virtual hours; 5800 entries committed, 2900 acknowledged
injected: kill 1 power-cut 2 all-down 3 reversion 4 set-back 5
`)}
	want := []string{"2,000 seeds", "8 h simulated", "5,800", "2,900", "6", "9"}
	if got := simulated(o); !slices.Equal(got, want) || o.missing != nil {
		t.Errorf("%q, %v; want %q", got, o.missing, want)
	}
}
