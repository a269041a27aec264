package result

import (
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// openLoop returns a second of an open loop that was answered in full, with a p99 in milliseconds.
func openLoop(rate, p99 float64, changes ...func(*Result)) Result {
	r := Result{
		Key: Key{Rate: rate, Batch: 1}, Ops: uint64(rate), PutPerS: rate, Duration: 1,
		Latency: Latency{P99: 1e3 * p99}, Generator: &Generator{Offered: uint64(rate)}, Safety: &Safety{OK: true},
	}
	for _, change := range changes {
		change(&r)
	}
	return r
}

func TestSustained(t *testing.T) {
	behind := func(r *Result) { r.Generator.Behind, r.Ops = true, r.Ops/2 }
	good := openLoop(1000, 1)
	for name, c := range map[string]struct {
		results []Result
		want    string
	}{
		"too slow":                {[]Result{openLoop(2000, 5), good}, "1,000/s; at 2,000/s p99 was 5 ms"},
		"all rates meet it":       {[]Result{good, openLoop(2000, 4.9)}, "at least 2,000/s; no higher rate was tried"},
		"a stall at a lower rate": {[]Result{openLoop(500, 38), good, openLoop(2000, 7.44)}, "1,000/s; at 2,000/s p99 was 7.44 ms"},
		"no rate meets it":        {[]Result{openLoop(500, 1200), openLoop(900, 9)}, "none; at 500/s, the lowest rate, p99 was 1,200 ms"},
		"a stall is outvoted":     {[]Result{openLoop(1000, 90), good, good}, "at least 1,000/s; no higher rate was tried"},
		"a tie is no majority":    {[]Result{openLoop(1000, 90), good}, "none; at 1,000/s, the lowest rate, p99 was 90 ms"},
		"a closed loop":           {[]Result{{PutPerS: 1e6}}, "unknown; no higher rate was tried"},
		"fast but not in full": {
			[]Result{good, openLoop(2000, 1, func(r *Result) { r.Ops = 1900 })}, "1,000/s; at 2,000/s 95.0 % of the writes were answered",
		},
		"one write outstanding": {[]Result{openLoop(20, 1, func(r *Result) { r.Ops-- })}, "at least 20/s; no higher rate was tried"},
		"failed writes": {
			[]Result{good, openLoop(2000, 1, func(r *Result) { r.Errors = 3 })}, "1,000/s; at 2,000/s 3 writes failed",
		},
		"lost writes": {
			[]Result{good, openLoop(2000, 1, func(r *Result) { r.Safety.OK = false })}, "not valid; a safety check did not pass",
		},
		"interrupted": {
			[]Result{good, openLoop(2000, 1, func(r *Result) { r.Interrupted = true })},
			"at least 1,000/s; at 2,000/s the measurement was interrupted",
		},
		"generator behind":       {[]Result{good, openLoop(2000, 80, behind)}, "at least 1,000/s; at 2,000/s the load generator fell behind"},
		"generator has no vote":  {[]Result{good, openLoop(1000, 80, behind)}, "at least 1,000/s; no higher rate was tried"},
		"generator never worked": {[]Result{openLoop(1000, 80, behind)}, "unknown; at 1,000/s, the lowest rate, the load generator fell behind"},
		"generator late": {
			[]Result{good, openLoop(2000, 9, func(r *Result) { r.Generator.Late99 = 8000 })},
			"at least 1,000/s; at 2,000/s the load generator was 8 ms late",
		},
	} {
		if got := Sustained(c.results, Goal{Percentile: 99, Bound: 5000}).String(); got != c.want {
			t.Errorf("%s: %q, want %q", name, got, c.want)
		}
	}
}

// TestSustainedFigures: the figures of a rate are those of the measurements that met the goal.
func TestSustainedFigures(t *testing.T) {
	stalled := openLoop(1000, 90, func(r *Result) { r.PutPerS = 10 })
	best := Sustained([]Result{openLoop(1000, 1), stalled, openLoop(1000, 2)}, Goal{99, 5000}).Best
	if best == nil || best.Latency != 1500 || best.Achieved != 1000 || best.Counts[Met] != 2 || best.Counts[Missed] != 1 {
		t.Errorf("best is %+v", best)
	}
}

func TestOtherGoals(t *testing.T) {
	h := hdrhistogram.New(1, 1e9, 3)
	for ms := range int64(100) {
		if err := h.RecordValue((ms + 1) * 1e6); err != nil {
			t.Fatal(err)
		}
	}
	results := []Result{openLoop(1000, 0, func(r *Result) { r.Latency, r.Histogram = NewLatency(h), Encode(h) })}
	for goal, met := range map[Goal]bool{{}: true, {50, 51e3}: true, {50, 49e3}: false, {95, 96e3}: true, {95, 94e3}: false} {
		if a := Sustained(results, goal); (a.Best != nil) != met {
			t.Errorf("%v: %v", goal, a)
		}
	}
}
