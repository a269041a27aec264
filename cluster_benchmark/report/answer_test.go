package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// judgeable returns enough rounds for a verdict. They vary by a few percent, in an order that
// depends on the target.
func judgeable(target string, clients int, putPerS, p99 float64) (all []result.Result) {
	for round := 1; round <= RoundsMin; round++ {
		factor := []float64{0.98, 1, 1.02}[(round+len(target))%3]
		r := sample(target, clients, putPerS*factor)
		r.Round, r.Ops, r.PutPerS, r.Latency = round, 100_000, putPerS*factor, result.Latency{P50: p99 / 2, P99: p99, Max: 2 * p99}
		all = append(all, r)
	}
	return all
}

// edited returns the results after a change to each.
func edited(results []result.Result, change func(*result.Result)) []result.Result {
	for i := range results {
		change(&results[i])
	}
	return results
}

func TestAnswer(t *testing.T) {
	file := func(runs ...[]result.Result) Source { return Source{"f", slices.Concat(runs...)} }
	unsafe := func(r *result.Result) { r.Safety = &result.Safety{Reasons: []string{"a write is lost"}} }
	killed := func(millis float64) func(*result.Result) {
		return func(r *result.Result) {
			r.Event, r.Events = "leader-kill", []result.Event{{Kind: "leader-kill", Recovery: millis}}
		}
	}
	for want, sources := range map[string][]Source{
		"millrace answers 1,000 writes a second, half of them within 450 µs and 99 % within 900 µs.": {
			file(judgeable("ceiling-disk", 1, 9000, 100), judgeable("millrace", 1, 1000, 900))},
		"At its best (64 clients), millrace answers 5,000 writes a second, half of them within 1.00 ms and 99 % within 2.00 ms.": {
			file(judgeable("millrace", 64, 5000, 2000), judgeable("millrace", 256, 4000, 9000))},
		"With 64 clients, millrace answers the most writes a second (9,000 at a p99 of 2.00 ms), followed by " +
			"raft-rs (6,000 at 3.00 ms) and 1 other; etcd leads with 1 client.": {file(
			judgeable("millrace", 1, 100, 900), judgeable("etcd", 1, 200, 900), judgeable("raft-rs", 1, 100, 900),
			judgeable("millrace", 64, 9000, 2000), judgeable("etcd", 64, 3000, 900), judgeable("raft-rs", 64, 6000, 3000))},
		"etcd answers the most writes a second (1,000 at a p99 of 900 µs), followed by millrace (1,000 at 900 µs), " +
			"but its lead is within noise.": {file(judgeable("millrace", 1, 1000, 900), judgeable("etcd", 1, 1001, 900))},
		"etcd has the shortest recovery (300 ms), followed by millrace (never).": {
			file(edited(judgeable("millrace", 1, 9000, 900), killed(0)), edited(judgeable("etcd", 1, 1000, 900), killed(300)))},
		"etcd answers 1,000 writes a second, half of them within 450 µs and 99 % within 900 µs.": {
			file(edited(judgeable("millrace", 1, 9000, 100), unsafe), judgeable("etcd", 1, 1000, 900))},
		"None of the results can be used.": {file(edited(judgeable("millrace", 1, 9000, 100), unsafe), judgeable("ceiling-disk", 1, 9999, 1))},
		"With 1 client, B has 0.90 times the throughput of A (worse) and 1.00 times its p99 (noise); the other comparison is better.": {
			file(judgeable("millrace", 1, 1000, 900), judgeable("millrace", 64, 1000, 900)),
			file(judgeable("millrace", 1, 900, 900), judgeable("millrace", 64, 3000, 900))},
		"B has 2.00 times the throughput of A and 0.50 times its p99, but there is no verdict " +
			"(too few rounds to tell a difference from noise: 1, want at least 6).": {
			file(judgeable("millrace", 1, 1000, 900)[:1]), file(judgeable("millrace", 1, 2000, 450)[:1])},
		"Of 20,000 writes offered a second with a deadline of 1s, millrace answers 1,900 and etcd answers 0 in time.": {file(
			[]result.Result{overloadOf("millrace", 20_000, 1900), overloadOf("etcd", 20_000, 0), overloadOf("millrace", 1000, 1000)})},
	} {
		if got := newPage(sources).Answer; got != want {
			t.Errorf("got  %s\nwant %s", got, want)
		}
	}
}

// TestChartsBeginWithTheAnswer: with its scenario, whatever the order of the results, and a button
// for each other one.
func TestChartsBeginWithTheAnswer(t *testing.T) {
	p := newPage([]Source{{"f", slices.Concat(
		judgeable("millrace", 1, 100, 900), judgeable("millrace", 64, 9000, 900), judgeable("etcd", 1, 50, 900), judgeable("etcd", 64, 900, 900))}})
	if d := p.Data; !slices.Equal(d.Featured, []int{2, 3}) || len(d.Choices) != 2 || d.Choices[0].Name != "1 client" {
		t.Errorf("charts begin with %v, and offer %v", d.Featured, d.Choices)
	}
	rows := p.Measured["summary"].Rows
	if rows[2].Section != "64 clients" || rows[3].Section != "" || rows[3].Run.Name != "etcd" || int(rows[1].Cells[0].Meter+0.5) != 50 {
		t.Errorf("the summary is not by scenario: %+v", rows)
	}
}

// TestHeadOfSeveralLibraries: it says where the clients ran, and does not pass another program's
// version off as ours.
func TestHeadOfSeveralLibraries(t *testing.T) {
	ours := edited(judgeable("millrace", 1, 1000, 900), func(r *result.Result) { r.Build = result.Build{Version: "v1.2.3"} })
	theirs := edited(judgeable("raft-rs", 1, 1000, 900), func(r *result.Result) {
		r.Build, r.Library, r.Processes = result.Build{Version: "0.1.0"}, "raft 0.7.0", true
	})
	about := newPage([]Source{{"f", slices.Concat(ours, theirs)}}).About
	if !strings.HasSuffix(about[0], "in one process unless a scenario says otherwise") || strings.Contains(about[1], "0.1.0") {
		t.Errorf("the head is %q", about)
	}
}

// TestDisturbedRoundsInRatios: a row says if its verdict includes them, and one sentence explains
// missing verdicts.
func TestDisturbedRoundsInRatios(t *testing.T) {
	table := newPage([]Source{{"f", slices.Concat(
		judgeable("millrace", 1, 1000, 900), disturb(judgeable("a", 1, 500, 900), 1, 2),
		disturb(judgeable("b", 1, 500, 900), 1, 2, 3), disturb(judgeable("c", 1, 500, 900), 1, 2, 3, 4),
	)}}).Compared[0]
	if name := table.Rows[0].Name; name != "includes 2 disturbed rounds" || strings.Count(table.About, "Where a verdict is missing") != 1 {
		t.Errorf("the first row is %q, and below the table stands %q", name, table.About)
	}
}

func TestHeadlineExplainsARatioThatOpposesTheBars(t *testing.T) {
	old := Source{"old", rounds("millrace", 1, 1000, 2000, 3000)}
	new := Source{"new", rounds("millrace", 1, 1100, 1900, 3300)}
	const want = "B has 1.10 times the throughput of A (round by round, although its median is 1,900 against 2,000)"
	if got := newPage([]Source{old, new}).Answer; !strings.HasPrefix(got, want) {
		t.Errorf("%q, want %q", got, want)
	}

	// The second target wins all rounds but the middle one, which decides the medians.
	var first, second []float64
	for i := range 11 {
		first, second = append(first, float64(1000+200*i)), append(second, float64(1050+200*i))
	}
	second[5] = 1900
	both := Source{"both", slices.Concat(rounds("millrace", 1, first...), rounds("etcd", 1, second...))}
	inOrder(t, newPage([]Source{both}).Answer, "millrace answers the most", "but round by round it is behind")
}
