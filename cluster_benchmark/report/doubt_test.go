package report

import (
	"slices"
	"strings"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestFailedWritesFailGates(t *testing.T) {
	old := Source{"old", judgeable("millrace", 1, 1000, 900)}
	failing := func(errors uint64) Source {
		return Source{"new", edited(judgeable("millrace", 1, 1000, 600), func(r *result.Result) { r.Errors = errors })}
	}
	limits := func(s Source, texts ...string) (worst Outcome) {
		var all []Limit
		for _, text := range texts {
			l, err := ParseLimit(text)
			if err != nil {
				t.Fatal(err)
			}
			all = append(all, l)
		}
		for _, l := range WithFailures(all, []Source{s}) {
			worst = max(worst, (&Gate{Checks: l.Check(s)}).Outcome())
		}
		return worst
	}
	for errors, want := range map[uint64]Outcome{0: Passed, 20: Passed, 50_000: Failed} {
		gate := FailAbove([]Source{old, failing(errors)}, 10, false)
		if byLimit := limits(failing(errors), "p99<1s"); gate.Outcome() != want || byLimit != want {
			t.Errorf("with %d errors --fail-above is %v and --limit %v, want %v", errors, gate.Tally(), byLimit, want)
		}
	}
	gate := FailAbove([]Source{old, failing(50_000)}, 10, false)
	if lines := gate.Lines(Failed); len(lines) != 1 || !strings.HasPrefix(lines[0], "B: 33.3 % of the writes failed, in A 0 %: ") {
		t.Errorf("the gate says %q", lines)
	}
	if got := limits(failing(50_000), "p99<1s", "failed<40%"); got != Passed {
		t.Errorf("a limit that allows the failures is %v", got)
	}
	for errors, want := range map[uint64]Outcome{256: Passed, 512: Failed} {
		killed := edited(judgeable("millrace", 256, 1000, 600), func(r *result.Result) { r.Event, r.Ops, r.Errors = "leader-kill", 10_000, errors })
		if got := limits(Source{Results: killed}, "p99<1s"); got != want {
			t.Errorf("with %d errors of 256 clients at a leader's kill, --limit is %v, want %v", errors, got, want)
		}
	}
	var markdown strings.Builder
	if err := (&Verdicts{Sources: []Source{old, failing(50_000)}}).WriteMarkdown(&markdown); err != nil {
		t.Fatal(err)
	}
	if text := markdown.String(); !strings.Contains(text, "| failed | 0 % | 33.3 %") || strings.Contains(text, "better") {
		t.Errorf("want the failures, and no latency called better, in\n%s", text)
	}
	if answer := newPage([]Source{old, failing(50_000)}).Answer; !strings.Contains(answer, "33.3 % of the writes of B failed") {
		t.Errorf("the page begins with %q", answer)
	}
}

func TestLimitsOnMaxAndRecoveryHoldForEveryRound(t *testing.T) {
	results := edited(judgeable("millrace", 1, 1000, 900), func(r *result.Result) {
		r.Event, r.Events = "leader-kill", []result.Event{{Kind: "leader-kill", Recovery: 200}}
	})
	for _, want := range []Outcome{Passed, Failed} {
		for _, text := range []string{"max<100ms", "recovery<5s"} {
			l, err := ParseLimit(text)
			if err != nil {
				t.Fatal(err)
			}
			if checks := l.Check(Source{Results: results}); checks[0].Outcome != want {
				t.Errorf("%s: %+v, want %v", text, checks, want)
			}
		}
		results[3].Latency.Max, results[3].Events[0].Recovery = 9e6, 0
	}
}

func TestPageShowsTheRoundsThatItCompares(t *testing.T) {
	run := func(name string, putPerS float64, disturbed int) Source {
		var all []result.Result
		for i, r := range slices.Concat(judgeable("millrace", 1, putPerS, 900), judgeable("millrace", 1, putPerS, 900)) {
			if r.Run, r.Round = name, i+1; i < disturbed {
				r.Disturbed, r.PutPerS = "busy", 100
			}
			all = append(all, r)
		}
		return Source{name, all}
	}
	p := newPage([]Source{run("a", 1000, 7), run("b", 900, 0)})
	if a := p.Runs[0].throughput(); a < 950 || !strings.HasPrefix(p.Answer, "B has 0.9") || p.Runs[0].Disturbed {
		t.Errorf("the summary has %v for A below %q", a, p.Answer)
	}
	p = newPage([]Source{run("a", 1000, 12)})
	if !strings.HasSuffix(p.Answer, "disturbed the machine in every round.") || !p.Data.Runs[0].Disturbed {
		t.Errorf("a page without a quiet round begins with %q", p.Answer)
	}
	few := func(s Source) Source {
		return Source{s.Name, edited(s.Results, func(r *result.Result) { r.Ops = 500 })}
	}
	if p = newPage([]Source{few(run("a", 1000, 0)), few(run("b", 900, 0))}); !strings.Contains(p.Answer, "no ratio to its p99") {
		t.Errorf("with five writes beyond p99 the page begins with %q", p.Answer)
	}
}

// comparisonText returns what [Compare] prints.
func comparisonText(t *testing.T, sources ...Source) string {
	t.Helper()
	var text strings.Builder
	if err := Compare(&text, sources); err != nil {
		t.Fatal(err)
	}
	return text.String()
}

func TestMediansHideNoBadRound(t *testing.T) {
	killed := func(name string) Source {
		return Source{name, edited(judgeable("millrace", 1, 1000, 900), func(r *result.Result) {
			r.Event, r.Events = "leader-kill", []result.Event{{Kind: "leader-kill", Recovery: 200}}
		})}
	}
	old, new := killed("old"), killed("new")
	new.Results[2].Errors, new.Results[3].Events[0].Recovery = 100_000, 0
	for _, text := range []string{newPage([]Source{old, new}).Answer, comparisonText(t, old, new)} {
		for _, want := range []string{"50.0 % of the writes of B failed in 1 of 6 rounds", "B did not recover in 1 of 6 rounds"} {
			if !strings.Contains(text, want) {
				t.Errorf("want %q in\n%s", want, text)
			}
		}
	}
	for i := range 3 {
		new.Results[i].Events[0].Recovery = 0
	}
	if got := recovery.of(&result.Groups(new.Results)[0]); got != "never" {
		t.Errorf("tables show a recovery of %s, although most rounds had none", got)
	}
}

func TestPercentilesAreOfTheRoundsThatCount(t *testing.T) {
	run := func(name string, disturbed int) Source {
		all := slices.Concat(judgeable("millrace", 1, 1000, 900), judgeable("millrace", 1, 1000, 900))
		for i := range all {
			r, h, nanos := &all[i], hdrhistogram.New(1, 1e9, 3), int64(1000)
			if r.Run, r.Round = name, i+1; i < disturbed {
				r.Disturbed, nanos = "busy", 77_700_000
			}
			if err := h.RecordValues(nanos, 1000); err != nil {
				t.Fatal(err)
			}
			r.Histogram = result.Encode(h)
		}
		return Source{name, all}
	}
	if text := comparisonText(t, run("a", 2), run("b", 0)); !strings.Contains(text, "99.9 %") || strings.Contains(text, "77.7 ms") {
		t.Errorf("want percentiles without the disturbed rounds in\n%s", text)
	}
}

func TestComparisonNamesAnUncorrectedRelay(t *testing.T) {
	run := func(roundTrip float64) Source {
		return Source{"f", edited(judgeable("millrace", 1, 1000, 900), func(r *result.Result) { r.Delay, r.RelayRoundTrip = 1e6, roundTrip })}
	}
	for old, want := range map[float64]bool{0: true, 990: false} {
		if text := comparisonText(t, run(old), run(1010)); strings.Contains(text, "B differs in the relay's own time") != want {
			t.Errorf("with an old round trip of %v:\n%s", old, text)
		}
	}
}

func TestNoRankingByAP99OfFewSamples(t *testing.T) {
	all := edited(slices.Concat(judgeable("millrace", 1, 20, 900), judgeable("etcd", 1, 20, 2000)), func(r *result.Result) { r.Rate, r.Ops = 20, 40 })
	if answer := newPage([]Source{{"f", all}}).Answer; !strings.Contains(answer, "has the shortest p50") {
		t.Errorf("with 40 writes the page begins with %q", answer)
	}
}

func TestTinyShareHasNoExponent(t *testing.T) {
	if got := percentText(1e-7); got != "< 0.001 %" {
		t.Errorf("one failure in ten million is %s", got)
	}
}

func TestPercentileOfFewSamplesIsABoundWithoutRatio(t *testing.T) {
	few := Source{"f", edited(judgeable("millrace", 1, 20, 900), func(r *result.Result) { r.Ops = 40 })}
	for line := range strings.Lines(comparisonText(t, few, few)) {
		if strings.Join(strings.Fields(line), " ") == "p99 ≤ 1.80 ms ≤ 1.80 ms" {
			return
		}
	}
	t.Errorf("want the maximum as the bound of p99 in\n%s", comparisonText(t, few, few))
}

func TestPageOfASearchLeavesOutSpoiledProbes(t *testing.T) {
	probes := edited(judgeable("millrace", 1, 1000, 900)[:3], func(r *result.Result) {
		r.Rate, r.Goal, r.Generator = 1000, &result.Goal{Percentile: 99, Bound: 5000}, &result.Generator{Offered: r.Ops}
		if r.Round > 1 {
			r.Disturbed, r.Latency.P99 = "busy", 80_000
		}
	})
	if r := newPage([]Source{{"f", probes}}).Runs[0]; r.latency("p99") != "900 µs" || r.Disturbed {
		t.Errorf("the summary has a p99 of %s for a rate that met its goal of 5 ms; disturbed: %v", r.latency("p99"), r.Disturbed)
	}
}

func TestSummaryDoubtsOnlyTheFiguresThatItGives(t *testing.T) {
	const doubt = "some of these figures are from a disturbed machine"
	for disturbed, want := range map[string]bool{"slow": false, "best on disk": true, "best": true} {
		rows := edited(namedRows("slow", "best on disk", "best"), func(r *result.Result) {
			if r.Store = "wal"; r.Row == "best" {
				r.Store = "memory"
			}
			if r.Row == disturbed {
				r.Disturbed = "busy"
			}
		})
		var terminal strings.Builder
		PrintAnswer(&terminal, rows)
		for _, text := range []string{newPage([]Source{{Results: rows}}).Answer, terminal.String()} {
			if strings.Contains(text, doubt) != want {
				t.Errorf("the row %q was disturbed, and the summary is %q", disturbed, text)
			}
		}
	}

	third := disturb(judgeable("c", 1, 100, 900), 1, 2, 3)
	ranked := slices.Concat(judgeable("millrace", 1, 1000, 900), judgeable("b", 1, 500, 900), third)
	if text := newPage([]Source{{"f", ranked}}).Answer; !strings.HasSuffix(text, "and 1 other (1 disturbed).") {
		t.Errorf("the last of three targets was disturbed, and the summary is %q", text)
	}
}
