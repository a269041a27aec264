package report

import (
	"bytes"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// overloadOf returns a result at a capacity of 2,000 writes a second. Of the writes that are not
// answered, a quarter are late.
func overloadOf(target string, rate, answered float64) result.Result {
	r := measured(target, 256, 1, answered, 20)
	r.Rate, r.Capacity, r.Deadline, r.Attempts = rate, 2000, setting.Seconds(time.Second), 1
	r.Ops = uint64(10 * answered)
	lost := uint64(10*rate) - r.Ops
	r.Overload = &result.Overload{
		Offered: r.Ops + lost, Answered: r.Ops, Refused: lost * 3 / 4, Late: lost / 4, Applied: 20_000,
		RefusedAfter: result.Latency{P50: 15}, FirstRefused: "busy",
	}
	if answered == 0 {
		r.Latency, r.Histogram = result.Latency{}, ""
	}
	return r
}

// stallOf returns a round with a stall; a recovery of 0 ms is none.
func stallOf(target string, round int, recoveryMillis float64) result.Result {
	r := overloadOf(target, 1000, 800)
	r.Round, r.Event = round, setting.EventStall
	r.Events = []result.Event{{Kind: setting.EventStall, At: 1, Took: 3000, Recovery: recoveryMillis}}
	return r
}

func TestOverloadIsShown(t *testing.T) {
	t.Parallel()
	results := []result.Result{
		overloadOf("millrace", 1000, 1000), overloadOf("millrace", 4000, 2000), overloadOf("millrace", 20_000, 1900), overloadOf("etcd", 20_000, 0),
		stallOf("millrace", 1, 400), stallOf("etcd", 1, 0),
	}
	var out bytes.Buffer
	Print(&out, results, false)
	text := strings.Join(strings.Fields(out.String()), " ")
	for _, want := range []string{
		"load offered/s answered/s vs capacity refused/s late/s applied/s p50 p99 recovery",
		"millrace, 20,000 put/s due 10.00x 20,000 1,900 0.95x 13,600 4,530 2,000",
		"etcd, 20,000 put/s due 10.00x 20,000 0 0.00x 15,000 5,000 2,000 – –",
		"400 ms etcd, 1,000 put/s due, event stall", " never ", "p50 after 15.0 µs: busy", "No refused write was applied",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
	if strings.Contains(text, "Highest rate") || strings.Contains(text, "p99.9") {
		t.Errorf("a highest rate or the summary in\n%s", out.String())
	}
	page := written(t, Source{Name: "overload.jsonl", Results: results})
	for _, want := range []string{`id="chart-overload"`, `id="chart-stall"`, ">never<", `"overload":{"due":20000,"capacity":2000,"stall":false}`} {
		if !strings.Contains(page, want) {
			t.Errorf("no %q in the page", want)
		}
	}
	inOrder(t, page, `id="answer"`, `id="chart-overload"`, `id="chart-percentiles"`)
	if page := written(t, Source{Name: "quick.jsonl", Results: []result.Result{measured("millrace", 1, 1, 10, 10)}}); strings.Contains(page, `id="overload"`) {
		t.Error("a page without deadlines has the section on overload")
	}
}

// TestNeverIsTheWorstRecovery: it is no missing figure in comparisons and limits, and neither are
// zero answers.
func TestNeverIsTheWorstRecovery(t *testing.T) {
	t.Parallel()
	var never, soon []result.Result
	for round := 1; round <= RoundsMin; round++ {
		never, soon = append(never, stallOf("millrace", round, 0)), append(soon, stallOf("millrace", round, 400))
	}
	var out bytes.Buffer
	if err := Compare(&out, []Source{{"old", never}, {"new", soon}, {"same", never}}); err != nil {
		t.Fatal(err)
	}
	line := fields(t, out.String(), "recovery")
	if !strings.HasPrefix(line, "recovery never 400 ms ±0 % 0.00x 0.00–0.00 better") || strings.Contains(out.String(), "NaN") || strings.Contains(out.String(), "Inf") {
		t.Errorf("%q in\n%s", line, out.String())
	}
	for text, results := range map[string][]result.Result{"recovery<5s": never, "put/s>1800": {overloadOf("millrace", 4000, 0)}} {
		limit, err := ParseLimit(text)
		if err != nil {
			t.Fatal(err)
		}
		if checks := limit.Check(Source{Results: results}); len(checks) != 1 || checks[0].Outcome != Failed {
			t.Errorf("%s: %+v, want one that failed", text, checks)
		}
	}
}
