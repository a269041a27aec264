package report

import (
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// Sustained is [result.Sustained] with the figures to show: medians of all probes that count at a
// rate, as in any other table, and not only of those on the winning side.
func Sustained(probes []result.Result, goal result.Goal) result.Answer {
	a := result.Sustained(probes, goal)
	if goal.Bound == 0 {
		return a
	}
	for i := range a.Trials {
		t := &a.Trials[i]
		g := probesAt(probes, goal, t.Rate)
		t.Achieved = g.Value("put_per_s")
		latencies := each(g.Rounds, func(r *result.Result) float64 { return trialOf(r, goal).Latency })
		if latencies = only(latencies, func(us float64) bool { return us > 0 }); len(latencies) > 0 {
			t.Latency = result.Median(latencies)
		}
		// The reason has the latency of the last probe that missed.
		switch {
		case !t.Slow:
		case t.Latency < goal.Bound:
			t.Why = "one probe's " + t.Why
		case t.Outcome == result.Missed:
			t.Why = goal.TooSlow(t.Latency)
		default:
			t.Why = goal.TooSlow(t.Latency) + result.ButDisturbed
		}
	}
	return a
}

// trialOf judges a single probe.
func trialOf(probe *result.Result, goal result.Goal) result.Trial {
	return append(result.Sustained([]result.Result{*probe}, goal).Trials, result.Trial{})[0]
}

// probesAt returns the probes that count at a rate: those that met or missed the goal, or else
// those that no disturbance has spoiled, or else all.
func probesAt(probes []result.Result, goal result.Goal, rate float64) *result.Group {
	all := only(probes, func(r result.Result) bool { return r.Rate == rate })
	kept := only(all, func(r result.Result) bool { return trialOf(&r, goal).Outcome != result.Unknown })
	if len(kept) == 0 {
		kept = only(all, func(r result.Result) bool { return !goal.SpoiledBy(&r) })
	}
	if len(kept) == 0 {
		kept = all
	}
	return &result.Group{Key: all[0].Key, Rounds: kept}
}

// BestCells returns the achieved rate and the latency of an answer, which has a Best.
func BestCells(probes []result.Result, a result.Answer) (achieved, latency Cell) {
	g := probesAt(probes, a.Goal, a.Best.Rate)
	achieved = Cell{Text: rateText(a.Best.Achieved) + "/s", Marks: figuresNamed("put/s")[0].marks(g)}
	latency = Cell{Text: result.Millis(a.Best.Latency)}
	for _, f := range figuresNamed(a.Goal.Name()) {
		// The goal was met in spite of a late load generator, so a search does not warn of it.
		latency.Marks = strings.ReplaceAll(f.marks(g), markLate, "")
	}
	return achieved, latency
}
