package report

import (
	"fmt"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// Outcome is the result of a gate or a check. When outcomes are combined, the highest value wins.
type Outcome int

const (
	Passed    Outcome = iota // the whole interval is within the limit
	Undecided                // the limit lies in the interval, or there is no interval
	Failed                   // the whole interval is beyond the limit, or the figures can't be used
)

// String returns the outcome as one word.
func (o Outcome) String() string { return [...]string{"passed", "undecided", "failed"}[o] }

// Check is the finding of a gate on one figure, or on a whole scenario.
type Check struct {
	Source   string // name of the source; "" if there is only one
	Scenario result.Key
	Row      string // the profile's name for the scenario, if any
	Figure   string // "" for the whole scenario
	Outcome  Outcome
	Text     string    // the figures, or the reason why there are none
	Interval *Interval // confidence interval of the ratio, or of the figure for a [Limit]; may be nil
	Needs    int       // estimated rounds needed to decide; 0 if decided or if more would not help
}

// String returns the check on one line.
func (c *Check) String() string {
	line := c.Text
	if c.Source != "" {
		line = c.Source + ": " + line
	}
	if scenario := c.Scenario.String(); hasScenario(&c.Scenario) && !strings.Contains(line, scenario) {
		line += ": " + inRow(c.Row, scenario)
	}
	return line
}

// roundsAdvisedMax is the highest number of rounds to recommend. A figure that needs more is
// reported as too close to the limit.
const roundsAdvisedMax = 500

// decide sets the outcome: passed if both ends of the interval are within the limit, failed if
// neither is, and otherwise undecided, with an estimate of the rounds needed.
func (c *Check) decide(interval Interval, within func(float64) bool, e evidence) {
	switch low, high := within(interval.Low), within(interval.High); {
	case low && high:
		c.Outcome = Passed
	case !low && !high:
		c.Outcome = Failed
	default:
		c.Outcome, c.Needs = Undecided, e.roundsNeeded(within)
		if c.Needs > roundsAdvisedMax {
			c.Text += fmt.Sprintf("; too close to the limit, needs more than %d rounds", roundsAdvisedMax)
		} else {
			c.Text += fmt.Sprintf("; needs about %d rounds", c.Needs)
		}
	}
}

// Gate has the checks of one --fail-above or --limit.
type Gate struct {
	Name   string  // the flag with its value
	Checks []Check // at least one
}

// Outcome returns the worst outcome of the checks.
func (g *Gate) Outcome() Outcome {
	worst := Passed
	for i := range g.Checks {
		worst = max(worst, g.Checks[i].Outcome)
	}
	return worst
}

// Lines returns a line for each check whose outcome is o.
func (g *Gate) Lines(o Outcome) (lines []string) {
	for i := range g.Checks {
		if g.Checks[i].Outcome == o {
			lines = append(lines, g.Checks[i].String())
		}
	}
	return lines
}

// Tally returns the outcome and counts the checks, as in "failed (checks: 3 passed, 1 failed)".
func (g *Gate) Tally() string {
	var counts []string
	for o := Passed; o <= Failed; o++ {
		if n := len(g.Lines(o)); n > 0 {
			counts = append(counts, fmt.Sprint(n, " ", o))
		}
	}
	return fmt.Sprintf("%v (checks: %s)", g.Outcome(), strings.Join(counts, ", "))
}

// FailAbove checks that no source is more than percent worse than the first, in any scenario of the
// first. It checks the throughput, p99 and failure rate of writes and reads. parts means that the
// sources are the [Parts] of one file; only then does a scenario that differs in a setting count as
// a match.
func FailAbove(sources []Source, percent float64, parts bool) Gate {
	gate := Gate{Name: fmt.Sprintf("--fail-above %g", percent)}
	cases, by := sideBySide(sources)
	for _, c := range cases {
		usable := make([]bool, len(c.Groups))
		for i := range c.Groups {
			check, bad := unusable(Letter(c.In[i]), &c.Groups[i])
			if usable[i] = !bad; bad {
				gate.Checks = append(gate.Checks, check)
			}
		}
		for source := 1; source < len(sources) && c.In[0] == 0; source++ {
			i := slices.Index(c.In, source)
			if i < 0 {
				gate.Checks = append(gate.Checks, missing(Letter(source), &c.Groups[0]))
				continue
			}
			if by != nil && !parts {
				check := missing(Letter(source), &c.Groups[0])
				check.Text += " (to gate one setting against another, put both in one file)"
				gate.Checks = append(gate.Checks, check)
			}
			if usable[0] && usable[i] {
				gate.Checks = append(gate.Checks, c.checkLosses(i, percent)...)
			}
		}
	}
	if len(gate.Checks) == 0 {
		gate.Checks = []Check{{Outcome: Undecided, Text: "A has no put/s, read/s or p99"}}
	}
	return gate
}

// checkLosses checks the i-th group for regressions against the first, in each gated figure that
// the first has.
func (c *Case) checkLosses(i int, percent float64) (checks []Check) {
	for _, f := range Figures() {
		// Throughput is checked even if it is 0. Latency is skipped if the baseline answered
		// nothing. Failures are checked if either side has any.
		sides := c.Groups[:1]
		if f.share {
			sides = []result.Group{c.Groups[0], c.Groups[i]}
		}
		if !f.gated || !f.in(&c.Groups[0]) || (f.Better == Less && !f.anyPositive(sides)) {
			continue
		}
		v := c.Judge(&f, i)
		check := Check{Source: v.Source, Scenario: c.Groups[i].Key, Row: rowOf(&c.Groups[i]), Figure: f.Name, Outcome: Undecided}
		switch {
		case v.Word == "":
			check.Text = f.Name + ": " + v.Why
			if min(v.Old.Rounds, v.New.Rounds) < RoundsMin {
				check.Needs = RoundsMin
			}
		case v.Old.Median == 0 && v.New.Median == 0 && !f.share:
			check.Text = f.Name + ": 0 on both sides"
		default:
			check.Interval, check.Text = &v.Interval, f.change(&v)
			check.decide(v.Interval, f.tolerates(percent), v.evidence)
		}
		checks = append(checks, check)
	}
	return checks
}

// tolerates returns a function that reports whether a ratio is at most percent worse than 1.
func (f *Figure) tolerates(percent float64) func(ratio float64) bool {
	if f.Better == More {
		return func(ratio float64) bool { return ratio >= 1-percent/100 }
	}
	return func(ratio float64) bool { return ratio <= 1+percent/100 }
}

// change describes a verdict as a percentage change, the unit of --fail-above. Failure rates are
// shown as absolute values, since a change from zero has no percentage.
func (f *Figure) change(v *Verdict) string {
	percent := func(ratio float64) string {
		if math.IsInf(ratio, 1) {
			return "+∞"
		}
		return fmt.Sprintf("%+.1f %%", 100*(ratio-1))
	}
	if f.share {
		what := failures[slices.IndexFunc(failures, func(of failure) bool { return of.field == f.field })].noun
		return fmt.Sprintf("%s of the %s failed, in %s %s", f.text(v.New.Median), what, v.Base, f.text(v.Old.Median))
	}
	estimate := ""
	if v.Compared {
		estimate = percent(v.Ratio) + ", "
	}
	return fmt.Sprintf("%s %s, %s %s (%sinterval %s to %s)", f.Name, f.text(v.New.Median), v.Base, f.text(v.Old.Median),
		estimate, percent(v.Interval.Low), percent(v.Interval.High))
}

// missing returns the check for a scenario of the baseline that a source lacks.
func missing(source string, g *result.Group) Check {
	return Check{Source: source, Scenario: g.Key, Row: rowOf(g), Outcome: Undecided, Text: "lacks this scenario of A"}
}

// unusable returns a failed check if any round, even a disturbed one, has figures that can't be
// used.
func unusable(source string, g *result.Group) (check Check, bad bool) {
	check = Check{Source: source, Scenario: g.Key, Row: rowOf(g), Outcome: Failed, Text: firstProblem(g.Rounds)}
	// With a deadline, 0 put/s is a valid result: all answers came too late.
	idle := slices.IndexFunc(g.Rounds, func(r result.Result) bool { return r.PutPerS <= 0 && !r.Interrupted })
	if check.Text == "" && idle >= 0 && !g.Rounds[0].Imported() && !g.Key.CountsLate() {
		check.Text = fmt.Sprintf("0 put/s in round %d", g.Rounds[idle].Round)
	}
	return check, check.Text != ""
}
