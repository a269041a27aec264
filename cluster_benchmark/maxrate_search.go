package main

import (
	"math"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

const (
	// rateStep is the factor between the first rates of a search. A probe far above a target's
	// capacity takes long, since its backlog must drain.
	rateStep = 4
	// ratePrecision is how close the answer and the next rate are when a search ends.
	ratePrecision = 0.05
)

// rateSearch has the parameters of a search for the highest rate that meets a goal.
type rateSearch struct {
	goal            result.Goal
	lowest, highest float64 // writes per second
	// agree is the number of probes that must have the same outcome before it is believed.
	agree int
	// spoiledMax is the number of disturbed misses after which a rate is left undecided.
	spoiledMax int
}

// next returns the rate of the next probe, or false if the search is complete. It depends only on
// the probes so far, and judges them as the report does: by [result.Sustained].
//
// The search first climbs until the target no longer keeps up. A missed latency does not end the
// climb, since a stall may be its cause and the curve should reach saturation. It then bisects
// above the highest rate that met the goal. Before each bisection it repeats the failures above
// that rate, and in the end that rate itself, so that neither a stall nor luck decides.
func (s rateSearch) next(probes []result.Result) (rate float64, ok bool) {
	a := result.Sustained(probes, s.goal)
	if len(a.Trials) == 0 {
		return s.lowest, true
	}
	if top := a.Trials[len(a.Trials)-1]; top.InFull && top.Rate < s.highest {
		return min(rateStep*top.Rate, s.highest), true
	}
	for _, t := range a.Trials {
		if failed := a.Best == nil || t.Rate > a.Best.Rate; failed && !s.settled(&t) {
			return t.Rate, true
		}
	}
	if a.Best == nil {
		return 0, false
	}
	if a.Above != nil && a.Above.Rate > (1+ratePrecision)*a.Best.Rate {
		if middle := threeDigits(math.Sqrt(a.Best.Rate * a.Above.Rate)); a.Best.Rate < middle && middle < a.Above.Rate {
			return middle, true
		}
	}
	return a.Best.Rate, !s.settled(a.Best)
}

// settled reports whether enough probes of a rate agree, or too many were disturbed.
func (s rateSearch) settled(t *result.Trial) bool {
	return slices.Max(t.Counts[:]) >= s.agree || t.Disturbed >= max(1, s.spoiledMax)
}

// usualProbes returns the number of probes for a target that sustains some 100,000 writes a second.
func (s rateSearch) usualProbes() int { return 5 + 6*s.agree }

// threeDigits rounds a rate to a whole number with at most three significant digits.
func threeDigits(rate float64) float64 {
	unit := math.Pow10(max(0, int(math.Log10(rate))-2))
	return math.Round(rate/unit) * unit
}
