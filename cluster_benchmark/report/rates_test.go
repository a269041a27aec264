package report

import (
	"bytes"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// openLoop returns a round in which a part of the offered writes was answered, with a p99 in
// microseconds.
func openLoop(target string, rate, answered, p99 float64, goal *result.Goal) result.Result {
	r := measured(target, 256, 1, rate*answered, 1)
	r.Rate, r.Ops, r.Latency.P99, r.Goal = rate, uint64(1000*answered), p99, goal
	r.Generator = &result.Generator{Offered: 1000}
	return r
}

// search has the probes of two targets in the order of a bisection.
func search() []result.Result {
	goal := &result.Goal{Percentile: 99, Bound: 5000}
	return []result.Result{
		openLoop("etcd", 1000, 1, 900, goal), openLoop("etcd", 2000, 1, 7000, goal),
		openLoop("millrace", 1000, 1, 100, goal), openLoop("millrace", 8000, 0.25, 9e5, goal), openLoop("millrace", 4000, 1, 4000, goal),
	}
}

func TestHighestRate(t *testing.T) {
	t.Parallel()
	unsafe := search()
	unsafe[3].Safety = &result.Safety{Reasons: []string{"a write is lost"}}
	for name, c := range map[string]struct {
		results      []result.Result
		note, answer string
	}{
		"a search": {search(),
			"Highest rate with p99 below 5 ms:\n    etcd: 1,000/s; at 2,000/s p99 was 7 ms\n    millrace: 4,000/s; at 8,000/s 25.0 %",
			"The highest write rate with p99 below 5 ms is 4,000/s for millrace and 1,000/s for etcd."},
		"a stall at the lowest rate": {[]result.Result{openLoop("a", 2000, 1, 38_000, nil), openLoop("a", 100_000, 1, 5000, nil)},
			"Highest rate answered in full:\n    a: at least 100,000/s; no higher rate was tried\n",
			"The highest write rate answered in full is at least 100,000/s for a."},
		"a failed safety check": {unsafe, "millrace: not valid; a safety check did not pass",
			"is 1,000/s for etcd; none was found for millrace (a safety check did not pass)."},
		"no rate is low enough": {search()[1:2], "etcd: none; at 2,000/s",
			"No write rate with p99 below 5 ms was found for etcd (at 2,000/s, the lowest rate, p99 was 7 ms)."},
		"one rate": {[]result.Result{openLoop("a", 2000, 1, 100, nil)}, "", "a answers 2,000 writes a second"},
	} {
		var out bytes.Buffer
		Print(&out, c.results, true)
		if text := out.String(); !strings.Contains(text, c.note) || strings.Contains(text, "Highest") != (c.note != "") {
			t.Errorf("%s: want %q in\n%s", name, c.note, text)
		}
		if got := newPage([]Source{{"f", c.results}}).Answer; !strings.Contains(got, c.answer) {
			t.Errorf("%s: %q, want %q", name, got, c.answer)
		}
	}
}

// TestLatencyOverAchievedThroughput: it is the first chart, and its points are in the order of
// their offered rates.
func TestLatencyOverAchievedThroughput(t *testing.T) {
	sources := []Source{{"f", search()}}
	inOrder(t, written(t, sources...), `id="answer"`, `id="chart-load"`, `id="chart-percentiles"`, `id="highest"`, `id="summary"`)
	p := newPage(sources)
	load := p.Data.Loads[1]
	for i, want := range []struct{ offered, achieved, p99 float64 }{{1000, 1000, 100}, {4000, 4000, 4000}, {8000, 2000, 9e5}} {
		got := load.Points[i]
		if got.Offered != want.offered || got.Achieved != want.achieved || got.Latencies["p99"] != want.p99 || got.Best != (i == 1) {
			t.Errorf("point %d is %+v, want %+v", i, got, want)
		}
		if rate := p.Runs[2+i].group.Key.Rate; rate != want.offered {
			t.Errorf("row %d of millrace is at %g/s, want %g", i, rate, want.offered)
		}
	}
	if load.Bound != 5000 || p.Runs[p.Data.Featured[0]].Settings != "4,000 put/s due" {
		t.Errorf("the bound is %g, and the charts begin with runs %v", load.Bound, p.Data.Featured)
	}
}

// TestInvalidProbeIsNoAlarm: a search that outruns the load generator still begins with its answer.
func TestInvalidProbeIsNoAlarm(t *testing.T) {
	probes := search()
	probes[3].Generator.Behind, probes[3].Invalid = true, "behind"
	if p := newPage([]Source{{"f", probes}}); len(p.Problems) > 0 || len(p.Warnings) != 1 {
		t.Errorf("problems are %+v, warnings %+v", p.Problems, p.Warnings)
	}
	probes[3].Safety = &result.Safety{Reasons: []string{"a write is lost"}}
	if p := newPage([]Source{{"f", probes}}); len(p.Problems) != 1 {
		t.Errorf("with a lost write, problems are %+v", p.Problems)
	}
}
