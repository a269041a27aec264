package result

import (
	"math"
	"slices"
	"testing"
)

func putsPerS(r *Result) float64 { return r.PutPerS }

// measured returns one round per rate, all of the same run.
func measured(run, target string, rates ...float64) []Result {
	var list []Result
	for i, v := range rates {
		list = append(list, Result{Run: run, Round: i + 1, Key: Key{Target: target, Store: "memory"}, PutPerS: v})
	}
	return list
}

func TestMedianRatio(t *testing.T) {
	a := measured("x", "a", 10, 100, 1000)
	missing := measured("x", "b", 20, 300, 1000)[1:]
	for name, c := range map[string]struct {
		of   []Result
		want float64
		ok   bool
	}{
		"interleaved":                          {measured("x", "b", 20, 300, 1000), 2, true},
		"a round is missing":                   {missing, 2, true},
		"another run":                          {measured("y", "b", 20, 300, 1000), 3, true},
		"a file of two runs, the second alike": {append(measured("x", "b", 20, 300, 1000), measured("x", "b", 1, 1, 1)...), 2, true},
	} {
		if v, ok := MedianRatio(c.of, a, putsPerS); math.Abs(v-c.want) > 1e-9 || ok != c.ok {
			t.Errorf("%s: %v, %v, want %v", name, v, ok, c.want)
		}
	}
	if v, ok := MedianRatio(a, measured("x", "b", 0, 0, 0), putsPerS); ok || v != 0 {
		t.Errorf("over nothing: %v", v)
	}
	if v, ok := MedianRatio(a, measured("y", "b", 0), putsPerS); ok || v != 0 {
		t.Errorf("over nothing of another run: %v", v)
	}
}

// TestOldResultAboveACeilingIsValid: versions before 0.7 wrote it as invalid.
func TestOldResultAboveACeilingIsValid(t *testing.T) {
	round := slices.Concat(measured("x", "millrace", 1000), measured("x", "ceiling-handoff", 500), measured("x", "ceiling-wake", 2000))
	SetCeilings(round)
	round[0].Invalid = "1000 put/s is above the 500 put/s of ceiling-handoff: the ceiling is built badly, or was disturbed"
	round[0].upgrade()
	if r := &round[0]; !r.OK() || len(r.AboveCeiling) != 1 || len(r.Ratios) != 1 || r.Ratios["ceiling-wake"] != 0.5 {
		t.Errorf("got %q, %q and the ratios %v; want a valid result with a note, and without that ratio alone", r.Invalid, r.AboveCeiling, r.Ratios)
	}
}
