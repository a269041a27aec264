package report

import (
	"cmp"
	"io"
	"math"
	"slices"
	"strings"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Write writes the report on all results of the sources, of which there is at least one. Errors are those of w.
func Write(w io.Writer, sources []Source) error {
	p := newPage(sources)
	p.Page.Results = p
	return p.Page.Write(w)
}

// page is the report on results.
type page struct {
	Page
	Files       []Saying // their names
	Differences []unlike
	Same        []result.Condition
	Notes       []Note
	Compared    *Table
	Measured    map[string]*Table // by ID
	Runs        []*run
	Data        data
}

// run has the rounds of a scenario on a target, from one file.
type run struct {
	ID             int
	file           int
	Letter         string // of the file, where there are several
	Name, Settings string // the target, and what else tells it from the others
	Problem        string // why it can't be used, "" if it can
	group          *result.Group
}

func newPage(sources []Source) *page {
	p := &page{Page: Page{Wrong: "Results that can't be used"}, Measured: map[string]*Table{}}
	compared := sources
	if len(sources) == 1 {
		compared = Targets(sources[0].Results)
	}
	cases, _ := Cases(compared)
	for _, c := range cases {
		for i := range c.Groups {
			g := &c.Groups[i]
			r := &run{Name: cmp.Or(g.Key.Target, "unnamed"), group: g, Problem: firstProblem(g.Rounds)}
			if len(sources) > 1 {
				r.file, r.Letter = c.In[i], Letter(c.In[i])
			}
			p.Runs = append(p.Runs, r)
		}
	}
	slices.SortStableFunc(p.Runs, func(a, b *run) int { return a.file - b.file })
	var groups []result.Group
	for i, r := range p.Runs {
		r.ID, groups = i, append(groups, *r.group)
	}
	same, _ := common(groups)
	for i, words := range settings(groups) {
		p.Runs[i].Settings = words
	}
	for i, s := range sources {
		letter := letterOf(sources, i)
		p.Files = append(p.Files, Saying{Letter: letter, Text: s.Name})
		for j := range s.Results {
			if text := s.Results[j].Problem(); text != "" {
				p.Problems = append(p.Problems, Saying{Letter: letter, Text: text})
			}
		}
	}
	p.Notes = Notes(sources...)
	p.head(sources, same)
	for _, t := range append(tables(groups), overloadTable(groups)) {
		for i := range t.Rows {
			t.Rows[i].Run = p.Runs[t.Rows[i].group]
		}
		p.Measured[t.ID] = t
	}
	p.compare(groups, cases)
	p.Data = p.charts(groups)
	return p
}

// head fills in what is said of all runs.
func (p *page) head(sources []Source, same []string) {
	var profiles, targets, machines, builds distinct
	all := slices.Concat(Results(sources)...)
	first := all[0].Started
	for i := range all {
		r := &all[i]
		profiles, targets = profiles.add(r.Profile), targets.add(r.Target)
		machines, builds = machines.add(Machine(&r.Machine)), builds.add(builtWith(r))
		if r.Started.Before(first) {
			first = r.Started
		}
	}
	p.Title = cmp.Or(strings.Join(profiles, ", "), "Results")
	p.Lead = strings.Join(targets, ", ") + " on " + strings.Join(machines, " and ")
	p.About = []string{strings.Join(same, ", "), builds.String(), first.UTC().Format("2006-01-02 15:04 UTC")}
	if safe := Safe(all); len(safe) > 0 {
		p.Proven, p.Safe = safe[0], safe[1:]
	}
	p.Differences, p.Same = differences(sources)
}

// comparedBy are the figures of the comparison.
var comparedBy = []string{"put/s", "p50", "p99", "read/s", "read p99"}

// compare fills in the table that compares runs with those of the first file or, within one, of the first target.
func (p *page) compare(groups []result.Group, cases []Case) {
	t := &Table{ID: "compared", Title: "Compared with A"}
	within := len(p.Files) == 1
	if within {
		t.Title = "Compared with " + p.Runs[0].Name
	}
	figures := slices.DeleteFunc(Figures(), func(f Figure) bool { return !slices.Contains(comparedBy, f.Name) || !f.told(groups) })
	for _, f := range figures {
		t.Columns = append(t.Columns, Column{Title: f.Name})
	}
	judged, why := false, ""
	for _, c := range cases {
		for i := 1; i < len(c.Groups); i++ {
			if within && setting.IsCeiling(c.Groups[i].Key.Target) {
				continue
			}
			at := slices.IndexFunc(p.Runs, func(r *run) bool { return r.group == &c.Groups[i] })
			r := Row{Run: p.Runs[at]}
			for _, f := range figures {
				v := Judge(&f, &c.Groups[0], &c.Groups[i])
				one := Cell{Text: "–", Strong: true, Word: v.Word, Small: f.text(v.Old.Median) + " → " + f.text(v.New.Median)}
				if v.Compared {
					one.Text = ratioText(v.Ratio)
				}
				r.Cells, judged, why = append(r.Cells, one), judged || v.Word != "", cmp.Or(why, v.Why)
			}
			t.Rows = append(t.Rows, r)
		}
	}
	if t.About = ratiosAbout; judged {
		t.About += " “Noise” means that the rounds of each side vary by as much as the two sides differ."
	} else {
		t.About += " No verdicts: " + why + "."
	}
	if len(t.Rows) > 0 {
		p.Compared = t
	}
}

// data is what page.js draws charts from. Latencies are microseconds, null where there are none.
type data struct {
	// Axis has 1/(1-q) of each percentile that curves have a value for.
	Axis []float64 `json:"axis"`
	Runs []drawn   `json:"runs"`
	// What there is to draw of any run.
	Curves, Reads, Series, Events, Overload, Stall bool `json:"-"`
}

// drawn is a run with the medians of its rounds, its curves over all of them and, over time, the round whose put/s is in the middle.
type drawn struct {
	Letter   string              `json:"letter"`
	Target   string              `json:"target"`
	Ceiling  bool                `json:"ceiling"`
	Settings []value             `json:"settings"`        // that differ between runs
	Medians  map[string]*float64 `json:"medians"`         // rate, p50 and p99, null where they can't be used
	Curve    []*float64          `json:"curve"`           // null beyond what so many puts can tell
	Reads    []*float64          `json:"reads,omitempty"` // the same of reads, where there were any
	T        []float64           `json:"t"`               // seconds; as what follows, of each interval
	Ops      []float64           `json:"ops"`             // a second
	P50      []*float64          `json:"p50"`
	P99      []*float64          `json:"p99"`
	Max      []*float64          `json:"max"`
	// Events are from when to when something was done to the cluster.
	Events [][2]float64 `json:"events"`
	// Overload is nil without a deadline.
	Overload *overloaded `json:"overload,omitempty"`
}

// value is that of a setting.
type value struct {
	Name   string   `json:"name"`
	Text   string   `json:"text"`
	Number *float64 `json:"number"`
}

// curveSteps is how many points a curve has between one nine and the next; nines, how many nines there are.
const curveSteps, curveNines = 20, 7

// charts returns what charts show.
func (p *page) charts(groups []result.Group) (d data) {
	_, differ := common(groups)
	for i := range curveNines*curveSteps + 1 {
		d.Axis = append(d.Axis, math.Pow(10, float64(i)/curveSteps))
	}
	for _, r := range p.Runs {
		g := r.group
		one := drawn{Letter: r.Letter, Target: r.Name, Ceiling: setting.IsCeiling(r.Name), Events: [][2]float64{}, Settings: []value{}}
		for _, s := range differ {
			v, ok := s.Number(&g.Key)
			text := ""
			if s.Of(&g.Key) != "" {
				text = s.Say(&g.Key)
			}
			one.Settings = append(one.Settings, value{s.Title, text, some(v, ok)})
		}
		answered := g.OK() && g.Value("latency_us.max") > 0
		one.Medians = map[string]*float64{"rate": some(g.Value("put_per_s"), g.OK()), "p50": some(g.Value("latency_us.p50"), answered), "p99": some(g.Value("latency_us.p99"), answered)}
		one.Curve = curve(g.Rounds, d.Axis, func(r *result.Result) string { return r.Histogram })
		one.Reads = curve(g.Rounds, d.Axis, func(r *result.Result) string { return cmp.Or(r.Reads, &result.Reads{}).Histogram })
		one.overTime(g.Rounds)
		if one.Overload = newOverloaded(g); one.Overload != nil {
			d.Overload, d.Stall = d.Overload || g.Key.Event == "", d.Stall || one.Overload.Stall
		}
		d.Curves, d.Reads = d.Curves || one.Curve != nil, d.Reads || one.Reads != nil
		d.Series, d.Events = d.Series || len(one.T) > 0, d.Events || len(one.Events) > 0
		d.Runs = append(d.Runs, one)
	}
	return d
}

// overTime fills in what the round in the middle tells.
func (d *drawn) overTime(rounds []result.Result) {
	rounds = slices.Clone(rounds)
	slices.SortStableFunc(rounds, func(a, b result.Result) int { return cmp.Compare(a.PutPerS, b.PutPerS) })
	shown := &rounds[(len(rounds)-1)/2]
	for i := range shown.Events {
		d.Events = append(d.Events, [2]float64{round(shown.Events[i].At), round(shown.Events[i].End())})
	}
	begin := 0.0
	for _, p := range shown.Series {
		d.T, d.Ops = append(d.T, round(p.End)), append(d.Ops, math.Round(float64(p.Ops)/max(p.End-begin, 1e-9)))
		begin = p.End
		d.P50, d.P99, d.Max = append(d.P50, some(p.P50, p.Ops > 0)), append(d.P99, some(p.P99, p.Ops > 0)), append(d.Max, some(p.Max, p.Ops > 0))
	}
}

// curve returns the latency of all rounds together, by percentile; nil if no round has a histogram.
func curve(rounds []result.Result, axis []float64, of func(*result.Result) string) []*float64 {
	h := result.Merged(rounds, of)
	if h == nil {
		return nil
	}
	points := make([]*float64, len(axis))
	for i, x := range axis {
		// The fastest of all says nothing, and would stretch the axis.
		points[i] = some(float64(result.ValueAt(h, 100*(1-1/x)))/1e3, i > 0 && x <= float64(h.TotalCount()))
	}
	return points
}

func some(v float64, ok bool) *float64 {
	if !ok {
		return nil
	}
	v = round(v)
	return &v
}

func round(v float64) float64 { return math.Round(v*1000) / 1000 }
