package report

import (
	"errors"
	"fmt"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Limit is a fixed limit for a figure.
type Limit struct {
	Figure Figure
	least  bool // value is a lower bound instead of an upper bound
	value  float64
	text   string
	// implied is set for a limit that [WithFailures] has added.
	implied bool
}

// String returns the limit as it was written.
func (l *Limit) String() string { return l.text }

func limitName(f *Figure) string { return strings.ReplaceAll(f.Name, " ", "-") }

// WantsLimit describes valid limits.
func WantsLimit() string {
	var names []string
	for _, f := range Figures() {
		if f.Better != Neither {
			names = append(names, limitName(&f))
		}
	}
	return fmt.Sprintf("a figure with an upper or lower limit, as p99<20ms, failed<5%% or put/s>100k, no dots between thousands (one of %s)", strings.Join(names, ", "))
}

// errNoLimit is returned by [ParseLimit]; the caller says which values are valid.
var errNoLimit = errors.New("no limit")

var limitForm = regexp.MustCompile(`^\s*([a-z0-9./-]+)\s*([<>])\s*([0-9][0-9._]*)\s*([a-zµμ]*|[kM%])\s*$`)

// thousands matches ambiguous numbers such as 100.000. A user who means 100,000 would get a limit
// of 100, and the gate would never fail.
var thousands = regexp.MustCompile(`^[1-9][0-9]{0,2}(\.[0-9]{3})+$`)

// ParseLimit parses a limit: "p99<20ms" or "put/s>100k". Latencies need a unit.
func ParseLimit(text string) (Limit, error) {
	l := Limit{text: strings.Join(strings.Fields(text), "")}
	parts := limitForm.FindStringSubmatch(text)
	if parts == nil {
		return l, errNoLimit
	}
	l.least = parts[2] == ">"
	i := slices.IndexFunc(Figures(), func(f Figure) bool {
		// Reject limits in the wrong direction, such as p99>20ms.
		return limitName(&f) == parts[1] && (f.Better == More && l.least || f.Better == Less && !l.least)
	})
	if i < 0 {
		return l, errNoLimit
	}
	l.Figure = Figures()[i]
	digits, unit := strings.ReplaceAll(parts[3], "_", ""), parts[4]
	var err error
	if l.Figure.share {
		if l.value, err = strconv.ParseFloat(digits, 64); unit != "%" {
			return l, errNoLimit
		}
		l.value /= 100
	} else if l.least {
		factor, ok := map[string]float64{"": 1, "k": 1e3, "M": 1e6}[unit]
		l.value, err = strconv.ParseFloat(digits, 64)
		if l.value *= factor; !ok || unit == "" && thousands.MatchString(digits) {
			return l, errNoLimit
		}
	} else {
		var d time.Duration
		d, err = time.ParseDuration(digits + unit)
		l.value = float64(d) / 1e3
	}
	if err != nil || l.value <= 0 {
		return l, errNoLimit
	}
	return l, nil
}

// WithFailures adds a default limit on the failure rate of writes or reads, if the sources have
// such failures and no limit covers them. Other figures exclude failed operations, so their limits
// would pass no matter how many failed.
func WithFailures(limits []Limit, sources []Source) []Limit {
	groups := only(result.Groups(slices.Concat(Results(sources)...)), func(g result.Group) bool { return g.Key.Target == setting.Millrace })
	all := slices.Clone(limits)
	for _, f := range Figures() {
		named := slices.ContainsFunc(limits, func(l Limit) bool { return l.Figure.Name == f.Name })
		if f.share && len(limits) > 0 && !named && f.anyPositive(groups) {
			all = append(all, Limit{Figure: f, implied: true, value: failedMany, text: fmt.Sprintf("%s<%g%%", limitName(&f), 100*failedMany)})
		}
	}
	return all
}

// Check checks each scenario of the engine in a source, whose name may be "". Ceilings and other
// libraries have no limits. The limit is undecided if no scenario measures its figure.
func (l *Limit) Check(s Source) (checks []Check) {
	for _, g := range result.Groups(s.Results) {
		if check, bad := unusable(s.Name, &g); bad && g.Key.Target == setting.Millrace {
			checks = append(checks, check)
		} else if l.covers(&g) {
			checks = append(checks, l.check(s.Name, &g))
		}
	}
	if len(checks) == 0 {
		text := fmt.Sprintf("no result of %s has a %s", setting.Millrace, l.Figure.Name)
		return []Check{{Source: s.Name, Figure: l.Figure.Name, Outcome: Undecided, Text: text}}
	}
	return checks
}

// Missing returns a check for each scenario of the first source that the limit covers and another
// source lacks.
func (l *Limit) Missing(sources []Source) (checks []Check) {
	cases, _ := Cases(sources)
	for _, c := range cases {
		for i := 1; i < len(sources) && c.In[0] == 0; i++ {
			if l.covers(&c.Groups[0]) && !slices.Contains(c.In, i) {
				checks = append(checks, missing(sources[i].Name, &c.Groups[0]))
			}
		}
	}
	return checks
}

func (l *Limit) covers(g *result.Group) bool {
	return g.Key.Target == setting.Millrace && l.Figure.in(g)
}

// within reports whether a value satisfies the limit.
func (l *Limit) within(v float64) bool {
	if l.least {
		return v > l.value
	}
	return v < l.value
}

// checkEveryRound compares the worst round with the limit. Such a limit is meant to catch even a
// single slow write or failed recovery.
func (l *Limit) checkEveryRound(source string, g *result.Group) Check {
	f, values := &l.Figure, l.Figure.values(g.Rounds)
	worst := slices.Index(values, slices.Max(values))
	check := Check{Source: source, Scenario: g.Key, Row: rowOf(g), Figure: f.Name, Text: f.Name + " " + f.text(values[worst])}
	if len(values) > 1 {
		check.Text += fmt.Sprintf(" (in round %d)", g.Rounds[worst].Round)
	}
	if check.Text += ", want " + l.text; !l.within(values[worst]) {
		check.Outcome = Failed
	}
	return check
}

// withoutInFlight returns a copy of g with each round's failures reduced by the number of
// operations that can be in flight. Killing the leader fails those in any engine, and in a slow or
// short run they exceed 1 %.
func withoutInFlight(g *result.Group) *result.Group {
	rounds := slices.Clone(g.Rounds)
	for i := range rounds {
		r := &rounds[i]
		inFlight := uint64(r.Clients * r.Inflight * r.Batch)
		r.Errors -= min(r.Errors, inFlight)
		if r.Reads != nil {
			reads := *r.Reads
			reads.Errors -= min(reads.Errors, inFlight)
			r.Reads = &reads
		}
	}
	return &result.Group{Key: g.Key, Rounds: rounds}
}

// check compares the median's confidence interval with the limit. With fewer than [RoundsMin]
// rounds there is no interval, so all rounds must agree. Otherwise a short run could pass where a
// longer one is undecided.
func (l *Limit) check(source string, g *result.Group) Check {
	f := &l.Figure
	if f.everyRound {
		return l.checkEveryRound(source, g)
	}
	if l.implied && g.Key.Event == setting.EventLeaderKill {
		g = withoutInFlight(g)
	}
	undisturbed := f.values(quiet(g.Rounds))
	values := undisturbed
	if len(values) < RoundsMin {
		values = f.values(g.Rounds)
	}
	median := result.Median(values)
	check := Check{Source: source, Scenario: g.Key, Row: rowOf(g), Figure: f.Name, Text: f.Name + " " + f.text(median)}
	interval := Interval{slices.Min(values), slices.Max(values)}
	if len(values) >= RoundsMin {
		interval = medianInterval(values)
		check.Interval = &interval
		check.Text += fmt.Sprintf(" (interval %s to %s)", f.text(interval.Low), f.text(interval.High))
	} else if l.within(interval.Low) != l.within(interval.High) {
		check.Text += fmt.Sprintf(" (rounds from %s to %s)", f.text(interval.Low), f.text(interval.High))
	}
	if f.isBound(g) && g.Value(f.ops) > 0 {
		check.Text += " (the maximum, since there are too few operations for this percentile)"
	}
	check.Text += ", want " + l.text
	check.decide(interval, l.within, evidence{values: values, quiet: undisturbed, rounds: len(g.Rounds)})
	return check
}
