package report

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// loggedInterval returns a line of an interval log, in which each value is a millisecond.
func loggedInterval(from, length float64, values int64) string {
	h := hdrhistogram.New(1, 1e6, 2)
	_ = h.RecordValues(1000, values) // it is in range
	return fmt.Sprintf("%.3f,%.3f,0.000,%s\n", from, length, result.Encode(h))
}

func intervalLog(t *testing.T, lines ...string) Source {
	t.Helper()
	file := filepath.Join(t.TempDir(), "a.hlog")
	if err := os.WriteFile(file, []byte(strings.Join(lines, "")), 0o644); err != nil {
		t.Fatal(err)
	}
	all, err := result.ReadHistograms(file)
	if err != nil {
		t.Fatal(err)
	}
	r, err := all[0].Result(result.Unit(time.Microsecond))
	if err != nil {
		t.Fatal(err)
	}
	return Source{Name: "a.hlog", Results: []result.Result{r}}
}

func areKnown(values []*float64) (known []bool) {
	for _, v := range values {
		known = append(known, v != nil)
	}
	return known
}

func TestOutageIsNoSlope(t *testing.T) {
	for name, outage := range map[string]string{"left out": "", "one empty interval": loggedInterval(2, 20, 0)} {
		s := intervalLog(t, loggedInterval(0, 1, 500), loggedInterval(1, 1, 500), outage, loggedInterval(22, 1, 500))
		d := newPage([]Source{s}).Data.Runs[0]
		if got, want := fmt.Sprint(d.T, d.Ops, areKnown(d.Max)), "[1 2 3 22 23] [500 500 0 0 500] [true true false false true]"; got != want {
			t.Errorf("%s: times, rates and latencies are %s, want %s", name, got, want)
		}
	}
}

func TestShortLastIntervalIsNoPeak(t *testing.T) {
	s := intervalLog(t, loggedInterval(0, 1, 500), loggedInterval(1, 1, 500), loggedInterval(2, 0.004, 50))
	if rates := newPage([]Source{s}).Data.Runs[0].Ops; slices.Max(rates) > 550 {
		t.Errorf("rates %v, want about 500", rates)
	}
}

func TestRunOverTimeLeadsWithItsCourse(t *testing.T) {
	const name = `cut </script><b>the & "link"`
	log := intervalLog(t, loggedInterval(0, 1, 500), "# fault: at 0.5 s for 1 s: "+name+"\n", loggedInterval(1, 1, 500))
	text := written(t, log)
	inOrder(t, text, "<title>Rate and latency under faults: a.hlog, 2 s with 1 fault<", "operations at 500 op/s, half",
		"<b>1</b> <bdi>cut &lt;/script&gt;",
		`id="chart-rate"`, `id="chart-latency"`, `id="chart-percentiles"`, `"faults":[{"from":0.5,"to":1.5,"number":1,`)
	if strings.Contains(text, "<b>the") || strings.Count(text, `id="chart-rate"`) != 1 || strings.Contains(text, `id="events"`) {
		t.Error("the fault's name became markup, a chart appears twice, or there is a table of the suite's events")
	}

	short := measured("millrace", 1, 1, 1000, 10)
	killed, long := short, short
	killed.Events, long.Duration = []result.Event{{Kind: "leader-kill", At: 1}}, 600
	inOrder(t, written(t, Source{"a", []result.Result{short}}), `id="chart-percentiles"`, `id="chart-rate"`)
	for _, r := range []result.Result{killed, long} {
		inOrder(t, written(t, Source{"a", []result.Result{r}}), `id="chart-rate"`, `id="chart-percentiles"`)
	}
}

func TestChartsCountRequestsAndNotTheirItems(t *testing.T) {
	log := intervalLog(t, "# values per request: 1000\n", loggedInterval(0, 1, 1000), loggedInterval(1, 1, 99_000), loggedInterval(2, 1, 900_000))
	d := newPage([]Source{log}).Data
	run := d.Runs[0]
	if got, want := fmt.Sprintf("%v %v %s", areKnown(run.P50), areKnown(run.P99), d.Latency), "[false true true] [false false true] max"; got != want {
		t.Errorf("p50, p99 and the first figure over time: %s, want %s", got, want)
	}
	if end := slices.Index(run.Curve[1:], nil); end != 3*curveSteps {
		t.Errorf("the curve of 1,000 requests has %d points, want those up to 99.9 %%", end)
	}
	if text := comparisonText(t, log, log); !strings.Contains(text, "99.9%") || strings.Contains(text, "99.99%") || strings.Contains(text, "99.95 %") {
		t.Errorf("want percentiles up to 99.9 %%:\n%s", text)
	}

	r := measured("millrace", 1, 1, 1000, 10)
	r.Batch = int(r.Ops / 50)
	p := newPage([]Source{{"a", []result.Result{r}}})
	if medians, label := p.Data.Runs[0].Medians, p.histogramRow(p.Runs[0]).Label; medians["p99"] != nil || medians["p50"] == nil || !strings.HasPrefix(label, "≤") {
		t.Errorf("50 batches have the medians %v and the mark %q, want a p50 but no p99", medians, label)
	}
}

func TestIgnoredCommentIsAWarning(t *testing.T) {
	own := measured("millrace", 1, 1, 1000, 10)
	var table strings.Builder
	if err := result.WriteHGRM(&table, &own); err != nil {
		t.Fatal(err)
	}
	file := filepath.Join(t.TempDir(), "a.hgrm")
	if err := os.WriteFile(file, []byte("# fault: soon\n"+table.String()), 0o644); err != nil {
		t.Fatal(err)
	}
	histograms, err := result.ReadHistograms(file)
	if err != nil {
		t.Fatal(err)
	}
	r, err := histograms[0].Result(0)
	if err != nil {
		t.Fatal(err)
	}
	s := Source{"a", []result.Result{r}}
	inOrder(t, written(t, s), "a comment is ignored", "# fault: soon")
	inOrder(t, comparisonText(t, Source{"b", []result.Result{own}}, s), "a comment is ignored", "# fault: soon")
}
