package report

import (
	"cmp"
	"errors"
	"fmt"
	"math"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"golang.org/x/perf/benchmath"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// RoundsMin is the number of rounds that each side needs for a verdict. Four find a difference only if the rounds of the two sides do
// not overlap; six still find it if one disturbed round lies among those of the other side.
const RoundsMin = 6

// Side is the rounds of one figure.
type Side struct {
	Median, Low, High float64
	Rounds            int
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
	Old, New Side
	// Word is "noise" where the rounds' own spread would make such a difference, else "better" or "worse", or "higher" or "lower" if neither
	// direction is good. Without a verdict it is "", and Why is the reason.
	Word, Why string
	// P is the probability of such a difference by chance.
	P float64
	// Ratio is new divided by old, by [result.MedianRatio]. It is valid if Compared is true.
	Ratio    float64
	Compared bool
}

// Judge compares a figure of two groups with at least one round each.
func Judge(f *Figure, old, new *result.Group) Verdict {
	before, after := f.Rounds(old), f.Rounds(new)
	v := Verdict{Old: side(before), New: side(after), Why: cmp.Or(baseless(old, new), f.baseless(old, new))}
	v.Ratio, v.Compared = result.MedianRatio(new.Rounds, old.Rounds, f.Of)
	if v.Why != "" {
		return v
	}
	thresholds := benchmath.DefaultThresholds
	c := benchmath.AssumeNothing.Compare(benchmath.NewSample(before, &thresholds), benchmath.NewSample(after, &thresholds))
	v.P = c.P
	lower, higher := v.New.Median < v.Old.Median, v.New.Median > v.Old.Median
	switch {
	// With equal medians, a significant test means that only the spread differs. If the ratio within the rounds contradicts the medians, the
	// difference is not reliable.
	case c.P >= c.Alpha, lower == higher, v.Compared && (lower && v.Ratio >= 1 || higher && v.Ratio <= 1):
		v.Word = "noise"
	case lower:
		v.Word = f.Better.words()[0]
	default:
		v.Word = f.Better.words()[1]
	}
	return v
}

// baseless returns the reason why two groups allow no verdict, "" if they do.
func baseless(groups ...*result.Group) string {
	for _, g := range groups {
		disturbed := 0
		for i := range g.Rounds {
			if g.Rounds[i].Disturbed != "" {
				disturbed++
			}
		}
		switch rounds := len(g.Rounds); {
		case rounds < RoundsMin:
			return fmt.Sprintf("too few rounds to tell a difference from noise: %d, want at least %d", rounds, RoundsMin)
		case 2*disturbed >= rounds:
			return fmt.Sprintf("the machine was disturbed in %d of %d rounds", disturbed, rounds)
		}
	}
	return ""
}

// slowerMin is the number of operations in each round that must be slower than a percentile; otherwise one or two decide it.
const slowerMin = 10

// baseless returns the reason why a figure allows no verdict although the rounds do.
func (f *Figure) baseless(groups ...*result.Group) string {
	if f.ops == "" {
		return ""
	}
	for _, g := range groups {
		for i := range g.Rounds {
			if n := f.slower * g.Rounds[i].Value(f.ops); n > 0 && n < slowerMin {
				return fmt.Sprintf("fewer than %d operations of a round were slower than the percentile; measure longer", slowerMin)
			}
		}
	}
	return ""
}

func side(values []float64) Side {
	return Side{Median: result.Median(slices.Clone(values)), Low: slices.Min(values), High: slices.Max(values), Rounds: len(values)}
}

// Gate returns a line for each figure of another source that is worse than the first one's: put/s or read/s dropped, or a p99 rose, by more
// than percent and by more than noise. It also returns the results that can't be used. It returns an error if a scenario has no verdict, since
// a gate that can't judge must not pass.
func Gate(cases []Case, percent float64) (worse []string, err error) {
	for _, c := range cases {
		for i := range c.Groups {
			if problem := firstProblem(c.Groups[i].Rounds); len(c.In) > 1 && problem != "" {
				worse = append(worse, fmt.Sprintf("%s: %s", Letter(c.In[i]), problem))
			}
		}
		for i := 1; i < len(c.Groups) && c.In[0] == 0; i++ {
			for _, f := range Figures() {
				if !f.gated {
					continue
				}
				v := Judge(&f, &c.Groups[0], &c.Groups[i])
				switch change := 100 * (v.Ratio - 1); {
				case v.Word == "":
					return nil, fmt.Errorf("%v, %s: %s", c.Groups[i].Key, f.Name, v.Why)
				case v.Word == "worse" && v.Compared && math.Abs(change) > percent:
					worse = append(worse, fmt.Sprintf("%s: %s %s, A %s (%+.1f %%, p=%.3f): %v", Letter(c.In[i]), f.Name,
						f.text(v.New.Median), f.text(v.Old.Median), change, v.P, c.Groups[i].Key))
				}
			}
		}
	}
	return worse, nil
}

// Limit is a fixed limit for a figure.
type Limit struct {
	Figure Figure
	least  bool // else at most
	value  float64
	text   string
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
	return fmt.Sprintf("a figure with what it must be below or above, as p99<20ms or put/s>100k, no dots between thousands (one of %s)", strings.Join(names, ", "))
}

// errNoLimit is returned by [ParseLimit]; the caller says which values are valid.
var errNoLimit = errors.New("no limit")

var limitForm = regexp.MustCompile(`^\s*([a-z0-9./-]+)\s*([<>])\s*([0-9][0-9._]*)\s*([a-zµμ]*|[kM])\s*$`)

// thousands matches 100.000, which is 100 to some, who would never see this gate fail, and 100,000 to others.
var thousands = regexp.MustCompile(`^[1-9][0-9]{0,2}(\.[0-9]{3})+$`)

// ParseLimit parses a limit: "p99<20ms" or "put/s>100k". Latencies need a unit.
func ParseLimit(text string) (Limit, error) {
	l := Limit{text: strings.Join(strings.Fields(text), "")}
	parts := limitForm.FindStringSubmatch(text)
	if parts == nil {
		return l, errNoLimit
	}
	l.least = parts[2] == ">"
	i := slices.IndexFunc(Figures(), func(f Figure) bool { // p99>20ms is nothing that a good figure keeps to
		return limitName(&f) == parts[1] && (f.Better == More && l.least || f.Better == Less && !l.least)
	})
	if i < 0 {
		return l, errNoLimit
	}
	l.Figure = Figures()[i]
	digits, unit := strings.ReplaceAll(parts[3], "_", ""), parts[4]
	var err error
	if l.least {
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

// Beyond returns a line for each figure of the engine beyond the limit: medians over the rounds, without disturbed ones if enough others
// remain. Ceilings and other libraries have no limits. letter names the results, "" if there are no others. It returns an error if no result has
// the figure.
func (l *Limit) Beyond(letter string, results []result.Result) (lines []string, err error) {
	if letter != "" {
		letter += ": "
	}
	measured := false
	for _, g := range result.Groups(results) {
		median := result.Median(l.Figure.Rounds(&g))
		collapsed := g.Key.Deadline > 0 && l.Figure.field == "put_per_s" // 0 is then a figure, not a missing one
		if g.Key.Target != setting.Millrace || median == 0 && !collapsed {
			continue
		}
		measured = true
		if l.least && median <= l.value || !l.least && median >= l.value {
			lines = append(lines, fmt.Sprintf("%s%s %s, want %s: %v", letter, l.Figure.Name, l.Figure.text(median), l.text, g.Key))
		}
	}
	if !measured {
		return nil, fmt.Errorf("no result of %s has a %s", setting.Millrace, l.Figure.Name)
	}
	return lines, nil
}
