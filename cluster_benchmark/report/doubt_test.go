package report

import (
	"slices"
	"strings"
	"testing"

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
	if got := limits(failing(50_000), "p99<1s", "failed<40%"); got != Passed {
		t.Errorf("a limit that allows the failures is %v", got)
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
