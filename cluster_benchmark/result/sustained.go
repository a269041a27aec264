package result

import (
	"fmt"
	"maps"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Goal is a bound on a percentile of the latency. The zero Goal has no bound: a rate meets it by
// being answered in full.
type Goal struct {
	// Percentile is above 0 and at most 100, as 99.9.
	Percentile float64 `json:"percentile"`
	// Bound is in microseconds. The percentile must be below it.
	Bound float64 `json:"bound_us"`
}

// Name returns the percentile's name, as "p99".
func (g Goal) Name() string { return "p" + number(g.Percentile) }

// String returns the goal in words, as "p99 below 5 ms".
func (g Goal) String() string {
	switch {
	case g.Bound == 0:
		return "any latency"
	case g.Bound < 1e3:
		return g.Name() + " below " + number(g.Bound) + " µs"
	}
	return g.Name() + " below " + number(g.Bound/1e3) + " ms"
}

// latency returns the goal's percentile of a result, in microseconds; 0 if the result lacks it.
func (g Goal) latency(r *Result) float64 {
	switch g.Percentile {
	case 0:
		return 0
	case 50:
		return r.Latency.P50
	case 90:
		return r.Latency.P90
	case 99:
		return r.Latency.P99
	case 99.9:
		return r.Latency.P999
	case 99.99:
		return r.Latency.P9999
	}
	if h := Decode(r.Histogram); h != nil {
		return float64(ValueAt(h, g.Percentile)) / 1e3
	}
	return 0
}

// Outcome says whether an open loop met a [Goal].
type Outcome int

// Outcomes.
const (
	// Unknown means that the measurement says nothing about the target, as when the load generator
	// fell behind.
	Unknown Outcome = iota
	// Met means that the writes were answered in full, and within the bound.
	Met
	// Missed means that the target answered too few writes, or too slowly.
	Missed
)

// answeredMin is the part of the writes due in the measured time that must be answered within it.
const answeredMin = 0.99

// inFull reports whether the target kept up with an open loop. At any rate, one call may be
// outstanding when the measured time ends.
func (r *Result) inFull() bool {
	g := r.Generator
	return g != nil && !g.Behind && r.Ops > 0 && (r.answered() >= answeredMin || r.Ops+uint64(r.Batch) >= g.Offered)
}

// SpoiledBy reports whether a result missed the goal on a disturbed machine, which proves nothing:
// a disturbance can make any target slow, but none fast. A failed safety check always counts.
func (g Goal) SpoiledBy(r *Result) bool {
	outcome, _, _ := g.judge(r)
	return outcome != Met && r.Disturbed != "" && (r.Safety == nil || r.Safety.OK)
}

// judge returns the outcome of one result and, unless the goal was met, the reason. slow reports
// that this is the latency alone.
func (g Goal) judge(r *Result) (outcome Outcome, why string, slow bool) {
	us := g.latency(r)
	switch {
	case r.Generator == nil:
		return Unknown, "the measurement failed", false
	case r.Interrupted:
		return Unknown, "the measurement was interrupted", false
	case r.Safety != nil && !r.Safety.OK:
		return Missed, "the safety check did not pass", false
	case r.Generator.Behind:
		return Unknown, "the load generator fell behind", false
	case !r.inFull():
		return Missed, fmt.Sprintf("%.1f %% of the writes were answered", 100*r.answered()), false
	case r.Errors > 0: // the latencies cover answered writes only
		return Missed, setting.Plural(r.Errors, "write") + " failed", false
	case r.Invalid != "":
		return Unknown, r.Invalid, false
	case g.Bound == 0:
		return Met, "", false
	case us == 0:
		return Unknown, "the result has no " + g.Name(), false
	case us < g.Bound:
		return Met, "", false
	case g.Percentile >= 99 && r.Generator.Late99 >= g.Bound: // even an instant answer would have missed it
		return Unknown, "the load generator was " + Millis(r.Generator.Late99) + " late", false
	}
	return Missed, g.TooSlow(us), true
}

// TooSlow says that a latency, in microseconds, missed the goal.
func (g Goal) TooSlow(us float64) string { return g.Name() + " was " + Millis(us) }

// Millis formats microseconds as milliseconds, with three significant digits or as a whole number.
func Millis(us float64) string {
	if us >= 999.5e3 {
		return setting.Count(us/1e3) + " ms"
	}
	return fmt.Sprintf("%.3g ms", us/1e3)
}

// ButDisturbed follows the reason of a miss that proves nothing; see [Goal.SpoiledBy].
const ButDisturbed = ", but the machine was disturbed"

// Trial sums up the measurements of one offered rate.
type Trial struct {
	// Rate is the offered rate, in writes per second.
	Rate float64
	// Counts has the number of measurements with each outcome, apart from the Disturbed ones; see
	// [Goal.SpoiledBy].
	Counts    [Missed + 1]int
	Disturbed int
	// Outcome is Met if more measurements met the goal than missed it. Otherwise it is the more
	// frequent of Missed and Unknown, and Unknown if all were disturbed.
	Outcome Outcome
	// InFull reports whether any measurement was answered in full, at whatever latency.
	InFull bool
	// Achieved, in writes per second, and Latency, the goal's percentile in microseconds, are
	// medians of the measurements with that outcome.
	Achieved, Latency float64
	// Why is the reason of the last of these, as "p99 was 7.4 ms"; "" if the goal was met.
	Why string
	// Slow reports that this reason is the latency alone.
	Slow bool
}

func newTrial(rounds []*Result, goal Goal) Trial {
	t := Trial{Rate: rounds[0].Rate}
	var achieved, latencies [len(t.Counts)][]float64
	var reasons [len(t.Counts)]string
	var slow [len(t.Counts)]bool
	for _, r := range rounds {
		outcome, why, tooSlow := goal.judge(r)
		if goal.SpoiledBy(r) {
			t.Disturbed++
			outcome, why = Unknown, why+ButDisturbed
		} else {
			t.Counts[outcome]++
		}
		t.InFull = t.InFull || r.inFull()
		achieved[outcome] = append(achieved[outcome], r.PutPerS)
		latencies[outcome] = append(latencies[outcome], goal.latency(r))
		reasons[outcome], slow[outcome] = why, tooSlow
	}
	switch {
	case t.Counts[Met] > t.Counts[Missed]:
		t.Outcome = Met
	case t.Counts[Missed] >= max(1, t.Counts[Unknown]):
		t.Outcome = Missed
	}
	t.Achieved, t.Latency, t.Why = Median(achieved[t.Outcome]), Median(latencies[t.Outcome]), reasons[t.Outcome]
	t.Slow = slow[t.Outcome]
	return t
}

// Answer is the highest rate that met a goal, with its evidence.
type Answer struct {
	Goal Goal
	// Trials has all offered rates, in ascending order.
	Trials []Trial
	// Best is the highest rate that met the goal, nil if none did.
	Best *Trial
	// Above is the next rate above Best or, without Best, the lowest rate. It is nil if Best is the
	// highest. Best is only a lower bound unless Above has the outcome Missed.
	Above *Trial
	// Unsafe reports that a safety check did not pass, at whatever rate. Best is then no answer.
	Unsafe bool
}

// Sustained returns the highest rate that met a goal. The results are those of one target in
// scenarios that differ only in their rate; closed loops among them are ignored.
//
// A miss at a lower rate does not hide a higher rate that met the goal: one stall can spoil any
// measurement, but no accident makes a target fast.
func Sustained(results []Result, goal Goal) Answer {
	a := Answer{Goal: goal}
	rounds := map[float64][]*Result{}
	for i := range results {
		if r := &results[i]; r.Rate > 0 {
			rounds[r.Rate] = append(rounds[r.Rate], r)
			a.Unsafe = a.Unsafe || (r.Safety != nil && !r.Safety.OK)
		}
	}
	above := 0
	for _, rate := range slices.Sorted(maps.Keys(rounds)) {
		t := newTrial(rounds[rate], goal)
		a.Trials = append(a.Trials, t)
		if t.Outcome == Met {
			above = len(a.Trials)
		}
	}
	if above > 0 {
		a.Best = &a.Trials[above-1]
	}
	if above < len(a.Trials) {
		a.Above = &a.Trials[above]
	}
	return a
}

// Unknown reports whether no rate was shown to meet the goal, and the lowest not to miss it.
func (a Answer) Unknown() bool {
	return !a.Unsafe && a.Best == nil && (a.Above == nil || a.Above.Outcome != Missed)
}

// Rate returns the answer in a few words: "64,000/s", "at least 64,000/s", "none", "unknown" or
// "not valid".
func (a Answer) Rate() string {
	missed := a.Above != nil && a.Above.Outcome == Missed
	switch {
	case a.Unsafe:
		return "not valid"
	case a.Unknown():
		return "unknown"
	case a.Best == nil:
		return "none"
	case missed:
		return setting.Count(a.Best.Rate) + "/s"
	}
	return "at least " + setting.Count(a.Best.Rate) + "/s"
}

// Limit says why the answer is not higher, as "at 67,000/s p99 was 7.4 ms".
func (a Answer) Limit() string {
	if a.Unsafe {
		return "a safety check did not pass"
	}
	if a.Above == nil {
		return "no higher rate was tried"
	}
	lowest := ""
	if a.Best == nil {
		lowest = ", the lowest rate,"
	}
	return fmt.Sprintf("at %s/s%s %s", setting.Count(a.Above.Rate), lowest, a.Above.Why)
}

// String returns the answer and its limit.
func (a Answer) String() string { return a.Rate() + "; " + a.Limit() }
