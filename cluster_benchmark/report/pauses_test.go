package report

import (
	"errors"
	"strings"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// pausedRound has CPU steal, a CPU limit, and a tail of 40 ms from one pause.
func pausedRound(t *testing.T, round int) result.Result {
	h := hdrhistogram.New(1, 1e9, 3)
	if err := errors.Join(h.RecordValues(1e6, 960), h.RecordValues(40e6, 40)); err != nil {
		t.Fatal(err)
	}
	r := awakeResult(false, "12 % CPU steal", result.StealAlone)[0]
	r.Round = round
	r.Rate, r.Ops = 1000, 1000
	r.Latency, r.Histogram = result.NewLatency(h), result.Encode(h)
	r.Machine.Cores, r.Machine.CPULimit = 2, 1.5
	r.Pauses = result.NewPauses([]result.Pause{{At: 0.5, Length: 40e3}})
	r.Pauses.Throttled = &result.Throttled{Periods: 1, Total: 40e3}
	return r
}

func TestEveryOutputWarnsOfPauses(t *testing.T) {
	for _, metered := range []bool{true, false} {
		results := []result.Result{pausedRound(t, 1)}
		if !metered {
			results[0].Pauses, results[0].Machine.CPULimit = nil, 0
		}
		var table, compared, page, search strings.Builder
		sources := []Source{{Name: "a", Results: results}, {Name: "b", Results: results}}
		Print(&table, results, false)
		if err := errors.Join(Compare(&compared, sources), Write(&page, sources)); err != nil {
			t.Fatal(err)
		}
		for name, text := range map[string]string{"table": table.String(), "compare": compared.String(), "page": page.String()} {
			for words, want := range map[string]bool{
				"millrace: p99, p99.9 and max (1 pause": metered, throttledWarning: metered,
				"2 cores with a CPU limit of 1.5": metered, "--awake": !metered,
			} {
				if strings.Contains(text, words) != want {
					t.Errorf("%s, metered %v: has %q is %v", name, metered, words, !want)
				}
			}
		}
		if PrintPauses(&search, results, result.Goal{Percentile: 99}); strings.Contains(search.String(), ": p99 (") != metered {
			t.Errorf("a search, metered %v: %s", metered, &search)
		}
	}
}

func TestPausesExplainTheShownRoundsOnTheirHost(t *testing.T) {
	rounds := []result.Result{pausedRound(t, 1), pausedRound(t, 2), pausedRound(t, 3)}
	for i := range rounds {
		rounds[i].NodeDetails = []result.Node{{Host: "a", Pauses: result.NewPauses(nil)}, {Host: "b", Pauses: result.NewPauses(nil)}}
	}
	rounds[1].NodeDetails[1].Pauses = rounds[1].Pauses
	rounds[1].Latency.Max++
	said := collect([]Source{{Results: rounds}}, notePauses(tails()))
	if len(said) == 0 || len(said[0].Of) != 1 || !strings.HasPrefix(said[0].Of[0].Text, "millrace, host b: max (") {
		t.Errorf("%+v, want only the maximum, on host b", said)
	}
}

func TestMachineIsDrawnForFixedRates(t *testing.T) {
	fixed, closed, calm := pausedRound(t, 1), pausedRound(t, 1), pausedRound(t, 1)
	closed.Rate, calm.Pauses = 0, result.NewPauses(nil)
	draw := func(r result.Result) []*float64 {
		return newPage([]Source{{Results: []result.Result{r}}}).Data.Runs[0].Machine
	}
	if c := draw(fixed); c == nil || c[curveSteps] != nil || *c[2*curveSteps] != 30e3 || c[4*curveSteps] != nil {
		t.Error("want no p90, a p99 of 30 ms, and nothing beyond the target's curve")
	}
	if draw(closed) != nil || draw(calm) != nil {
		t.Error("a curve for a closed loop, or without pauses")
	}
}

func TestOnlyPrintedPercentilesAreNamed(t *testing.T) {
	r := pausedRound(t, 1)
	r.Deadline, r.Overload = 1e9, &result.Overload{Offered: r.Ops}
	var text strings.Builder
	if Print(&text, []result.Result{r}, false); !strings.Contains(text.String(), "millrace: p99 (1 pause") {
		t.Errorf("the table of an overload ends at p99:\n%s", &text)
	}
}
