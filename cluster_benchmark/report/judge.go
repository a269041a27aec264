package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strconv"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// RoundsMin is the number of rounds that each side needs for a verdict. With fewer, the probability
// that all rounds agree purely by chance is above 5 %.
const RoundsMin = 6

// Side summarizes a figure over the rounds on one side of a comparison.
type Side struct {
	Median, Low, High float64
	Rounds            int
}

func side(values []float64) Side {
	return Side{Median: result.Median(slices.Clone(values)), Low: slices.Min(values), High: slices.Max(values), Rounds: len(values)}
}

// spread returns half the range of the rounds in percent of their median, "" with one round.
func (s Side) spread() string {
	if s.Rounds < 2 || s.Median == 0 || math.IsInf(s.High, 1) {
		return ""
	}
	return fmt.Sprintf("±%.0f %%", 50*(s.High-s.Low)/s.Median)
}

// Verdict is the comparison of a figure.
type Verdict struct {
	// Source and Base are the letters of the new side and of the side that it is divided by.
	// [Case.Judge] sets them.
	Source, Base string
	// Old and New summarize the rounds that the ratio is based on.
	Old, New Side
	// Ratio is new divided by old, by [result.MedianRatio]. It is valid if Compared is true.
	Ratio    float64
	Compared bool
	// Interval is the ratio's confidence interval. It is valid if Word is not empty.
	Interval Interval
	// Word is "noise" if the interval contains 1, else "better" or "worse", or "higher" or "lower"
	// if neither direction is good. Without a verdict it is "", and Why is the reason.
	Word, Why string
	// Paired reports that both sides were measured within the same rounds.
	Paired bool
	// LeftOut is the number of disturbed rounds excluded from the ratio and interval. It counts
	// pairs if Paired is set, and otherwise the rounds of both sides.
	LeftOut int

	evidence evidence
}

// Range returns the interval as text, such as "0.78–0.82", or "" without a verdict.
func (v *Verdict) Range() string {
	if v.Word == "" {
		return ""
	}
	low, high := ratioDigits(v.Interval.Low), ratioDigits(v.Interval.High)
	if v.Word != wordNoise && (low == "1.00" || high == "1.00") {
		// Add a digit, or the rounded interval would seem to contain 1.
		low, high = strconv.FormatFloat(v.Interval.Low, 'f', 3, 64), strconv.FormatFloat(v.Interval.High, 'f', 3, 64)
	}
	return low + "–" + high
}

// disturbedRounds returns the number of disturbed rounds that the interval includes.
func (v *Verdict) disturbedRounds() int { return len(v.evidence.values) - len(v.evidence.quiet) }

// isFloored reports whether [failedFloor] makes the ratio differ from that of the displayed values.
func (v *Verdict) isFloored(f *Figure) bool {
	return f.share && v.Compared && min(v.Old.Median, v.New.Median) < failedFloor
}

const wordNoise = "noise"

// Judge compares a figure of the case's i-th group with that of its first.
func (c *Case) Judge(f *Figure, i int) Verdict {
	v := Judge(f, &c.Groups[0], &c.Groups[i])
	v.Source, v.Base = Letter(c.In[i]), Letter(c.In[0])
	return v
}

// Judge compares a figure of two groups with at least one round each.
func Judge(f *Figure, old, new *result.Group) Verdict {
	v := Verdict{Old: side(f.values(old.Rounds)), New: side(f.values(new.Rounds))}
	if !f.in(old) || !f.in(new) {
		v.Why = "only one side has this figure"
		return v
	}
	oldRounds, newRounds := old.Rounds, new.Rounds
	if f.field == "put_per_s" {
		oldRounds, newRounds = withinCeiling(old.Rounds, new.Rounds), withinCeiling(new.Rounds, old.Rounds)
		if len(oldRounds) == 0 || len(newRounds) == 0 {
			v.Why = "the target was above the ceiling in every round"
			return v
		}
	}
	counted := choose(oldRounds, newRounds)
	counted.why = cmp.Or(whyNoVerdict(new, old), counted.why)
	if v.Paired, v.LeftOut = counted.paired, counted.leftOut; v.LeftOut > 0 {
		v.Old, v.New = side(f.values(counted.old)), side(f.values(counted.new))
	}
	v.Ratio, v.Compared = result.MedianRatio(counted.new, counted.old, f.compared)
	if v.Why = cmp.Or(counted.why, f.tooRare(counted.old, counted.new), f.failedUnequally(counted.old, counted.new)); v.Why != "" {
		return v
	}
	v.evidence = counted.evidence(f)
	if v.Paired {
		v.Interval = medianInterval(v.evidence.values)
	} else {
		v.Interval = shiftInterval(v.evidence.values, len(counted.old), len(counted.new))
	}
	if v.Compared {
		// Widen the interval to include the ratio. A ratio of medians can lie outside it if the two
		// distributions differ in shape.
		v.Interval = Interval{min(v.Interval.Low, v.Ratio), max(v.Interval.High, v.Ratio)}
	}
	switch {
	case v.Interval.High < 1:
		v.Word = f.Better.labels()[0]
	case v.Interval.Low > 1:
		v.Word = f.Better.labels()[1]
	default:
		v.Word = wordNoise
	}
	return v
}

// withinCeiling returns one side's rounds, without those in which one side is a ceiling that the
// other exceeded.
func withinCeiling(rounds, others []result.Result) []result.Result {
	noted := func(r result.Result) bool { return len(r.AboveCeiling) > 0 }
	if !slices.ContainsFunc(rounds, noted) && !slices.ContainsFunc(others, noted) {
		return rounds
	}
	return only(rounds, func(r result.Result) bool {
		return !slices.ContainsFunc(others, func(other result.Result) bool {
			return r.FoundAbove(&other) || other.FoundAbove(&r)
		})
	})
}

// selection has the rounds of two sides that count for a verdict.
type selection struct {
	old, new []result.Result // Invariant: if paired, old[i] and new[i] are of the same round.
	paired   bool
	// measured counts rounds including disturbed ones: the pairs if paired is set, and otherwise
	// the rounds of the side with fewer.
	measured int
	leftOut  int
	why      string // reason why there can be no verdict; "" if there can
}

// choose selects the rounds that count.
func choose(old, new []result.Result) selection {
	s := selection{old: old, new: new, measured: min(len(old), len(new))}
	if of, to := result.Pairs(new, old); len(of) > 0 {
		s = selection{old: to, new: of, paired: true, measured: len(of)}
	}
	switch {
	case s.measured < RoundsMin:
		s.why = fmt.Sprintf("too few rounds to tell a difference from noise: %d, want at least %d", s.measured, RoundsMin)
	case s.paired:
		s.dropDisturbedPairs()
	default:
		s.dropDisturbedRounds()
	}
	return s
}

// dropDisturbedPairs drops the rounds in which either side was disturbed, if enough others remain.
// Otherwise it keeps all rounds, since a disturbance that is equally likely on both sides widens
// the interval without shifting it. It rules out a verdict if the same side alone was disturbed in
// at least half of the rounds. That excludes disturbances caused by a side's own load: they are
// part of its performance on this machine, and more rounds would not remove them.
func (s *selection) dropDisturbedPairs() {
	old, new := make([]result.Result, 0, s.measured), make([]result.Result, 0, s.measured)
	onlyOld, onlyNew := 0, 0
	for i := range s.old {
		switch oldQuiet, newQuiet := s.old[i].Disturbed == "", s.new[i].Disturbed == ""; {
		case oldQuiet && newQuiet:
			old, new = append(old, s.old[i]), append(new, s.new[i])
		case newQuiet && !s.old[i].OverQuota(&s.new[i]):
			onlyOld++
		case oldQuiet && !s.new[i].OverQuota(&s.old[i]):
			onlyNew++
		}
	}
	switch oneSided := max(onlyOld, onlyNew); {
	case len(old) >= RoundsMin:
		s.old, s.new, s.leftOut = old, new, s.measured-len(old)
	case 2*oneSided >= s.measured:
		s.why = fmt.Sprintf("one side alone was disturbed in %d of %d rounds, want at least %d undisturbed rounds",
			oneSided, s.measured, RoundsMin)
	}
}

// dropDisturbedRounds drops the disturbed rounds of separate runs. They never count toward a
// verdict, since the other side was not exposed to the same disturbance.
func (s *selection) dropDisturbedRounds() {
	old, new := quiet(s.old), quiet(s.new)
	left, all := len(old), len(s.old)
	if len(new) < left {
		left, all = len(new), len(s.new)
	}
	if left < unpairedMin {
		s.why = fmt.Sprintf("the machine was disturbed in %d of %d rounds, want at least %d undisturbed rounds",
			all-left, all, unpairedMin)
		return
	}
	s.leftOut = len(s.old) - len(old) + len(s.new) - len(new)
	s.old, s.new = old, new
}

// quiet returns the undisturbed rounds.
func quiet(rounds []result.Result) []result.Result {
	return slices.DeleteFunc(slices.Clone(rounds), func(r result.Result) bool { return r.Disturbed != "" })
}

// evidence returns the ratios of a figure: one for each round or, between separate runs, for each
// pair of rounds.
func (s *selection) evidence(f *Figure) evidence {
	e := evidence{unpaired: !s.paired, rounds: s.measured}
	before, after := each(s.old, f.compared), each(s.new, f.compared)
	if !s.paired {
		for _, old := range before {
			for _, new := range after {
				e.values = append(e.values, quotient(new, old))
			}
		}
		e.quiet, e.quietRounds = e.values, min(len(before), len(after))
		return e
	}
	for i := range before {
		ratio := quotient(after[i], before[i])
		e.values = append(e.values, ratio)
		if s.old[i].Disturbed == "" && s.new[i].Disturbed == "" {
			e.quiet = append(e.quiet, ratio)
		}
	}
	return e
}

// quotient returns a / b, but treats 0 / 0 and Inf / Inf as 1.
func quotient(a, b float64) float64 {
	if a == b {
		return 1
	}
	return a / b
}

// failedUnequally returns a reason to withhold the verdict on a latency if the sides' failure rates
// differ too much, and "" otherwise. A side whose slow operations fail would look faster.
func (f *Figure) failedUnequally(old, new []result.Result) string {
	if f.failed == "" {
		return ""
	}
	share := func(rounds []result.Result) float64 { return (&result.Group{Rounds: rounds}).Value(f.failed) }
	if math.Abs(share(new)-share(old)) < failedMany {
		return ""
	}
	return fmt.Sprintf("%s of the operations failed on one side and %s on the other, and latencies leave them out",
		percentText(share(new)), percentText(share(old)))
}

// counted returns g reduced to the rounds that are used in all of its comparisons with others.
// Tables and sentences show these rounds, so that they agree with the ratios next to them.
func counted(g *result.Group, others []*result.Group) *result.Group {
	rounds := g.Rounds
	if calm := quiet(rounds); len(others) == 0 && len(calm) >= RoundsMin {
		rounds = calm
	}
	for _, other := range others {
		if s := choose(other.Rounds, g.Rounds); s.leftOut > 0 {
			rounds = only(rounds, func(r result.Result) bool {
				return slices.ContainsFunc(s.new, func(kept result.Result) bool {
					return kept.Run == r.Run && kept.Round == r.Round && kept.Started.Equal(r.Started)
				})
			})
		}
	}
	if len(rounds) < min(unpairedMin, len(g.Rounds)) { // the comparisons have few rounds in common
		rounds = quiet(g.Rounds)
	}
	return &result.Group{Key: g.Key, Rounds: rounds}
}

// lapses describes bad rounds that the medians of shown conceal: rounds in which many operations
// failed or the cluster did not recover. all has every round, and name is the run's name.
func lapses(name string, all, shown *result.Group) (said []string) {
	whole := only(all.Rounds, func(r result.Result) bool { return !r.Interrupted })
	in := func(bad []float64) string { return fmt.Sprintf("in %d of %d rounds", len(bad), len(all.Rounds)) }
	for _, of := range failures {
		bad := only(each(whole, func(r *result.Result) float64 { return r.Value(of.field) }), func(v float64) bool { return v >= failedMany })
		if len(bad) > 0 && shown.Value(of.field) < failedMany {
			said = append(said, fmt.Sprintf("up to %s of the %s of %s failed %s", percentText(slices.Max(bad)), of.noun, name, in(bad)))
		}
	}
	never := func(v float64) bool { return math.IsInf(v, 1) }
	if bad := only(recovery.values(whole), never); len(bad) > 0 && !never(side(recovery.values(shown.Rounds)).Median) {
		said = append(said, fmt.Sprintf("%s did not recover %s", name, in(bad)))
	}
	return said
}

// failure pairs the field of a failure rate with the noun for its operations.
type failure struct{ field, noun string }

var failures = []failure{{"failed_share", "writes"}, {"reads.failed_share", "reads"}}

// isDisturbed reports whether at least half of a group's rounds were disturbed, which affects its
// medians.
func isDisturbed(g *result.Group) bool { return 2*len(quiet(g.Rounds)) <= len(g.Rounds) }

// slowerMin is the number of samples above a percentile that each round needs for a verdict. With
// fewer, one or two outliers would determine the percentile.
const slowerMin = 10

// tooRare returns a reason to withhold the verdict if a round has too few samples above the
// percentile, and "" otherwise.
func (f *Figure) tooRare(sides ...[]result.Result) string {
	if f.ops == "" {
		return ""
	}
	for _, rounds := range sides {
		for i := range rounds {
			if n := f.slower * rounds[i].Value(f.ops); n > 0 && n < slowerMin {
				return fmt.Sprintf("fewer than %d operations of a round were slower than the percentile; measure longer", slowerMin)
			}
		}
	}
	return ""
}
