package report

import (
	"math"
	"slices"

	"github.com/aclements/go-moremath/stats"
)

// Interval is a confidence interval at the level of [confidence]. Its ends may be 0 or infinite.
type Interval struct{ Low, High float64 }

const (
	// confidence is two-sided: the true value lies beyond each end in 2.5 % of all comparisons.
	confidence = 0.95
	// power is the statistical power used to recommend a number of rounds: the probability that
	// they lead to a decision.
	power = 0.8
)

// medianInterval returns the interval of the median of at least [RoundsMin] values, none of them
// negative. It sorts them.
//
// The ends are order statistics, as in the sign test, so they assume no distribution. Few rounds
// offer only a few levels of confidence: 99.2 % or 93.0 % for eight. Each end is therefore
// interpolated between the two nearest values (Hettmansperger and Sheather, 1986).
func medianInterval(values []float64) Interval {
	slices.Sort(values)
	n := len(values)
	below := stats.BinomialDist{N: n, P: 0.5}
	// coverage is the probability that the median lies between the k-th lowest and k-th highest
	// value.
	coverage := func(k int) float64 { return 1 - 2*below.CDF(float64(k-1)) }
	k := 1
	for coverage(k+1) >= confidence {
		k++
	}
	excess := (coverage(k) - confidence) / (coverage(k) - coverage(k+1))
	inward := float64(n-k) * excess / (float64(k) + float64(n-2*k)*excess)
	return Interval{between(values[k-1], values[k], inward), between(values[n-k], values[n-k-1], inward)}
}

// between interpolates geometrically, so that the interval of B / A is the reciprocal of that of A
// / B.
func between(outer, inner, part float64) float64 {
	if step := inner / outer; step > 0 && !math.IsInf(step, 1) {
		return outer * math.Pow(step, part)
	}
	return outer
}

// unpairedMin is the smallest sample size per side for which [shiftInterval] reaches the confidence
// level.
const unpairedMin = 4

// shiftInterval returns the interval of the factor between two independent samples of sizes n and
// m, given the ratios of all their pairs, which it sorts. It holds the factors that the
// Mann-Whitney U test does not reject (Hodges and Lehmann). The critical value of U comes from the
// normal approximation, which errs on the wide side.
func shiftInterval(ratios []float64, n, m int) Interval {
	slices.Sort(ratios)
	pairs := float64(n * m)
	deviation := math.Sqrt(pairs * float64(n+m+1) / 12)
	critical := int(pairs/2 - stats.StdNormal.InvCDF((1+confidence)/2)*deviation - 0.5)
	return Interval{ratios[critical], ratios[len(ratios)-1-critical]}
}

// evidence is the data behind an interval.
type evidence struct {
	values []float64 // the values that the interval was computed from
	quiet  []float64 // the same, from undisturbed rounds alone
	// unpaired says that the values are the ratios of all pairs of two samples, rather than one for
	// each round.
	unpaired bool
	rounds   int // number of measured rounds, including disturbed ones
	// quietRounds is the number of undisturbed rounds if unpaired is set.
	quietRounds int
}

// roundsNeeded estimates how many rounds would put the interval entirely on one side of a limit,
// assuming the same variation and disturbances as so far. It uses Noether's sample sizes for the
// sign test and the U test, which depend only on the fraction of values within the limit.
func (e *evidence) roundsNeeded(within func(float64) bool) int {
	values, rounds, variance := e.quiet, len(e.quiet), 1.0/4
	switch {
	case e.unpaired:
		rounds, variance = e.quietRounds, 1.0/6
	case 2*rounds <= e.rounds && rounds < RoundsMin:
		// At least half of the rounds were disturbed. Expect the same of further rounds, and use
		// all values.
		values, rounds = e.values, e.rounds
	}
	kept := 0
	for _, v := range values {
		if within(v) {
			kept++
		}
	}
	// An exactly even split would need infinitely many rounds. The observed split is only accurate
	// to half a round, so assume at least that much of a lead.
	lead := max(math.Abs(float64(kept)/float64(len(values))-0.5), 0.5/float64(rounds))
	z := stats.StdNormal.InvCDF((1+confidence)/2) + stats.StdNormal.InvCDF(power)
	needed := max(z*z*variance/(lead*lead), RoundsMin) * float64(e.rounds) / float64(rounds)
	return max(int(math.Ceil(needed)), e.rounds+1)
}
