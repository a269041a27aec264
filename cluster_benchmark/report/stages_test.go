package report

import (
	"bytes"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// TestStagesBelowTheTable: the mean of each stage, a median over rounds, for the targets that tell.
func TestStagesBelowTheTable(t *testing.T) {
	of := func(clients, round int, factor float64) result.Result {
		r := sample("millrace", clients, 1000)
		r.Round, r.Stages = round, map[string]result.Latency{}
		for i, name := range append(slices.Clone(result.StagesInSum), "network") {
			r.Stages[name] = result.Latency{Mean: float64(i+1) * factor, P99: float64(i+1) * factor * 1000}
		}
		return r
	}
	last := of(64, 1, 1)
	last.Stages["wal_sync"] = result.Latency{Mean: 3}
	var out bytes.Buffer
	Print(&out, []result.Result{of(1, 1, 10), sample("ceiling-disk", 1, 1000), of(1, 2, 30), of(1, 3, 20), last}, true)
	for _, want := range []string{
		"mean intake quorum apply answer wal_sync network",
		"p99 intake quorum apply answer network",
		"millrace, 1 client 20.0 ms 40.0 ms 60.0 ms 80.0 ms 100 ms",
		"millrace, 1 client 20.0 µs 40.0 µs 60.0 µs 80.0 µs – 100 µs",
		"millrace, 64 clients 1.00 µs 2.00 µs 3.00 µs 4.00 µs 3.00 µs 5.00 µs",
	} {
		found := false
		for line := range strings.Lines(out.String()) {
			found = found || strings.Join(strings.Fields(line), " ") == want
		}
		if !found {
			t.Errorf("no line %q in\n%s", want, out.String())
		}
	}
	if strings.Count(out.String(), "\nceiling-disk") != 3 { // latency, ratios, and use of the machine
		t.Errorf("stages of a ceiling in\n%s", out.String())
	}
	out.Reset()
	Print(&out, []result.Result{sample("millrace", 1, 1000)}, true)
	if strings.Contains(out.String(), "intake") {
		t.Errorf("stages where nothing was told in\n%s", out.String())
	}
}

// TestLoops: rounds and wakes are counted per write.
func TestLoops(t *testing.T) {
	r := sample("millrace", 1, 1000)
	r.Stages, r.Counted, r.PutPerS = map[string]result.Latency{"intake": {Mean: 1}}, 10, 1000
	old := r
	r.LoopRounds, r.LoopWakes = 80_000, 500
	r.Clients = 2
	var out bytes.Buffer
	Print(&out, []result.Result{old, r}, true)
	if want := "1.50 ms 8.00 0.05"; !strings.Contains(strings.Join(strings.Fields(out.String()), " "), want) {
		t.Errorf("no %q in\n%s", want, out.String())
	}
	page := written(t, Source{"a", []result.Result{r}})
	if want := `<td class="n">8.00</td><td class="n">0.05</td>`; !strings.Contains(page, want) {
		t.Errorf("no %s in the page", want)
	}
}
