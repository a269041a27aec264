package report

import (
	"fmt"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

type terminal struct {
	strings.Builder
	columns int
}

func (t *terminal) Columns() int { return t.columns }

// eightRows has long names, some in wide characters, and several settings that differ.
func eightRows() (all []result.Result) {
	for i := range 8 {
		for _, r := range sixRounds("millrace", float64(i+1)) {
			r.Row = fmt.Sprintf("durable, batches of small writes, with a map of many keys, 持久化 %d", i)
			r.Clients, r.Payload, r.Batch = 1<<i, 16<<i, i+1
			all = append(all, r)
		}
	}
	return all
}

func TestOutputFitsAndLosesNothing(t *testing.T) {
	t.Parallel()
	rows := eightRows()
	parts := Parts(rows)
	printed := func(columns int) string {
		out := &terminal{columns: columns}
		Print(out, rows, true)
		if err := Compare(out, parts); err != nil {
			t.Fatal(err)
		}
		return out.String()
	}
	wide := printed(10_000)
	for _, columns := range []int{60, 80, 100} {
		text := printed(columns)
		for line := range strings.SplitSeq(text, "\n") {
			// A broken line of a table would leave a figure at the start of the next one.
			if widthOf(line) > columns || strings.HasPrefix(line, "  better") {
				t.Errorf("does not fit %d columns: %s", columns, line)
			}
		}
		for _, word := range []string{"820,000", "54.3 ms", "better", "8.00x"} {
			if got, want := strings.Count(text, word), strings.Count(wide, word); got != want || want == 0 {
				t.Errorf("%d columns: %d times %q, want %d", columns, got, word, want)
			}
		}
	}
}

func TestWrapKeepsUnitsAndPaths(t *testing.T) {
	for line, want := range map[string]string{
		"it took 12.5 ms, or so":  "it took\n  12.5 ms,\n  or so",
		"  see /a/very/long/path": "  see\n    /a/very/long/path",
	} {
		if got := wrap(line, 12); got != want {
			t.Errorf("got %q, want %q", got, want)
		}
	}
}

func TestAnswerComesFirst(t *testing.T) {
	t.Parallel()
	rows := eightRows()
	for _, text := range []string{printedText(rows), comparisonText(t, Parts(rows)...)} {
		if first, _, _ := strings.Cut(text, "\n"); !strings.Contains(first, "820,000 writes a second") || strings.Contains(text, "differs in") {
			t.Errorf("want the best rate first, and no list of differences:\n%s", text)
		}
	}
	rows[0].Safety = &result.Safety{Reasons: []string{"lost"}}
	if text := printedText(rows); !strings.HasPrefix(text, "Summary: Some results are unusable") {
		t.Errorf("a failed check looks good:\n%s", text)
	}
}

func TestWarningsAreMergedAndTheirCellsMarked(t *testing.T) {
	var rounds []result.Result
	for i, round := range []int{1, 2, 3, 5} {
		r := pausedRound(t, round)
		r.Disturbed, r.Disturbance = fmt.Sprint("load ", i), &result.Disturbance{Stolen: float64(i % 3)}
		rounds = append(rounds, r)
	}
	calm := Source{Name: "calm", Results: slices.Clone(rounds)}
	for i := range calm.Results {
		calm.Results[i].Disturbed, calm.Results[i].Pauses = "", nil
	}
	text := printedText(rounds)
	inOrder(t, text, " 1* ", "1.00 ms  40.0 ms‡", "\n* disturbed or throttled; ‡ ", "millrace, rounds 1–3, 5: in round 3, load 2\n")
	if strings.Contains(text, "load 1") || strings.ContainsAny(printedText(calm.Results), "*‡") {
		t.Errorf("a line for each round, or marks without a warning:\n%s", text)
	}
	if got := fields(t, comparisonText(t, calm, Source{Results: rounds}), "p99"); got != "p99 40.0 ms ±0 % 40.0 ms ±0 %‡ 1.00x" {
		t.Errorf("want only B marked: %s", got)
	}
	inOrder(t, written(t, Source{Results: rounds}), `</b><sup class="marks">*`, "round 2: load 1")
}

func TestWorkloadNamesTitlesAndRows(t *testing.T) {
	s := Source{Name: "file", Results: changed(sixRounds("millrace", 1), func(r *result.Result) { r.Workload, r.Disturbed = "orders", "busy" })}
	table, compared := printedText(s.Results), comparisonText(t, s, s)
	inOrder(t, table, "orders answers", "\norders: 3 nodes", "\norders  103,000* ", "GOGC is 400; Go's default is 100.")
	inOrder(t, compared, "\norders, 3 nodes", "GOGC is 400")
	inOrder(t, written(t, s), "<title>orders: orders on", "GOGC is 400", "<p class=\"answer\" id=\"answer\">orders ")
	if all := table + compared; strings.Contains(all, "millrace") || strings.Contains(all, "quick") || strings.Contains(all, "hashes") {
		t.Errorf("speaks of the suite's own workload:\n%s", all)
	}
}

func TestSearchHasOneP99ForEachRate(t *testing.T) {
	goal := result.Goal{Percentile: 99, Bound: 5000}
	var probes []result.Result
	for i, p99 := range []float64{2000, 9000, 4000, 7000, 8000} {
		probes = append(probes, openLoop("millrace", float64(1000+i/3*1000), 1, p99, &goal))
	}
	p, a := newPage([]Source{{Results: probes}}), Sustained(probes, goal)
	_, cell := BestCells(probes, a)
	got := []string{cell.Text, p.Measured["highest"].Rows[0].Cells[2].Text, p.Runs[0].latency("p99"), a.Limit(), p.Runs[1].latency("p99")}
	if want := []string{"4 ms", "4.00 ms", "4.00 ms", "at 2,000/s p99 was 7.5 ms", "7.50 ms"}; !slices.Equal(got, want) {
		t.Errorf("got %q, want %q", got, want)
	}
	if label := p.histogramRow(p.Runs[0]).Label; !strings.HasSuffix(label, " pooled") {
		t.Errorf("the histogram's p99 is labelled %q", label)
	}
}
