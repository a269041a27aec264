package report

import (
	"cmp"
	"math"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// data is the input for the charts in page.js. Latencies are in microseconds, or null if missing.
type data struct {
	// Axis holds the x values of the latency curves: 1/(1-q) for each quantile q.
	Axis []float64 `json:"axis"`
	Runs []drawn   `json:"runs"`
	// Featured lists the runs that the charts show initially. Choices lists the runs of each
	// scenario, if there are at most choicesMax scenarios.
	Featured []int    `json:"featured"`
	Choices  []choice `json:"choices"`
	Loads    []load   `json:"loads"`
	// ShortSweep is set if each RowColor belongs to a single run of a sweep.
	ShortSweep bool `json:"shortSweep,omitempty"`
	// Latency is the figure that the chart of latency over time shows initially.
	Latency string `json:"latency"`
	// Faults is the legend of all runs' faults.
	Faults faultLegend `json:"-"`
	// Each flag tells the template whether any run has that kind of data.
	Curves, Reads, Series, Events, Overload, Stall, Machine, Disturbed bool `json:"-"`
}

// choice is a scenario whose runs a reader can draw with one click.
type choice struct {
	Name string `json:"name"`
	Runs []int  `json:"runs"`
}

// drawn is the chart data of one run: the medians of its rounds, latency curves over all rounds,
// and the time series of the round with the median throughput.
type drawn struct {
	Letter   string `json:"letter"`
	Target   string `json:"target"`
	Row      string `json:"row,omitempty"`      // the profile's name for the scenario, which legends show instead of Settings
	RowName  string `json:"rowName,omitempty"`  // Row without the settings that the row sweeps
	RowColor *int   `json:"rowColor,omitempty"` // nil if colors stand for targets or files
	// Settings holds only the settings that differ between runs.
	Settings []value             `json:"settings"`
	Medians  map[string]*float64 `json:"medians"` // rate, p50 and p99, null where they can't be used
	// Disturbed is set if at least half of the rounds were disturbed.
	Disturbed bool `json:"disturbed,omitempty"`
	// Curve is the write latency at each point of the axis, or null if there are too few samples.
	Curve []*float64 `json:"curve"`
	// Machine is like Curve for the machine's pauses alone; see [machineCurve].
	Machine []*float64 `json:"machine,omitempty"`
	// Reads is like Curve for reads, if there were any.
	Reads []*float64 `json:"reads,omitempty"`
	// T has the times of the [moments] in seconds. Ops, P50, P99 and Max have one value for each.
	T   []float64  `json:"t"`
	Ops []float64  `json:"ops"` // operations per second
	P50 []*float64 `json:"p50"`
	P99 []*float64 `json:"p99"`
	Max []*float64 `json:"max"`
	// Events holds the start and end time of each event, in seconds.
	Events [][2]float64 `json:"events"`
	// Faults are those that an interval log states.
	Faults []faultMark `json:"faults,omitempty"`
	// Overload is nil without a deadline.
	Overload *overloaded `json:"overload,omitempty"`
}

// value is the value of one setting in a run.
type value struct {
	Name   string   `json:"name"`
	Text   string   `json:"text"`
	Number *float64 `json:"number"`
}

// curveSteps is the number of points that a curve has per nine, such as from 99 % to 99.9 %.
// curveNines is the number of nines on the axis.
const curveSteps, curveNines = 20, 7

// Limits that keep a chart readable.
const (
	featuredMax  = 8 // runs of one scenario, as many as there are colors
	scatteredMax = 4 // runs of one target, which differ by their dashes only
	choicesMax   = 8
)

// charts returns the chart data. The featured runs are selected initially, or a subset if there are
// too many.
func (p *page) charts(featured []*run) data {
	d := data{Choices: []choice{}, Loads: p.loads(), ShortSweep: p.isShortSweep()}
	for i := range curveNines*curveSteps + 1 {
		d.Axis = append(d.Axis, math.Pow(10, float64(i)/curveSteps))
	}
	_, differ := common(groupsOf(p.measured()))
	for _, r := range p.Runs {
		one := newDrawn(r, differ, d.Axis)
		if one.Overload != nil {
			d.Overload, d.Stall = d.Overload || r.group.Key.Event == "", d.Stall || one.Overload.Stall
		}
		d.Curves, d.Reads = d.Curves || one.Curve != nil, d.Reads || one.Reads != nil
		d.Series, d.Events = d.Series || len(one.T) > 0, d.Events || len(one.Events) > 0
		d.Machine = d.Machine || one.Machine != nil
		d.Disturbed = d.Disturbed || one.Disturbed
		d.Runs = append(d.Runs, one)
	}
	most := featuredMax
	if len(groupBy(featured, func(r *run) string { return r.Letter + r.Name })) == 1 {
		most = scatteredMax
	}
	d.Featured = ids(evenly(featured, most))
	if colors := p.rowColors(); colors != nil {
		d.showRows(colors)
	}
	p.addFaults(&d)
	d.Latency = d.firstLatency()
	for _, runs := range p.scenarios {
		runs = only(runs, func(r *run) bool { return !r.ceiling() })
		if p.sectioned() && len(p.scenarios) <= choicesMax && len(runs) > 1 {
			d.Choices = append(d.Choices, choice{cmp.Or(runs[0].Settings, "default settings"), ids(evenly(runs, featuredMax))})
		}
	}
	return d
}

// showRows assigns the runs their [page.rowColors], and initially selects runs from every row.
func (d *data) showRows(colors [][]*run) {
	d.Featured = nil
	for color, runs := range colors {
		for _, r := range runs {
			d.Runs[r.ID].RowColor = &color
		}
		if !runs[0].ceiling() {
			d.Featured = append(d.Featured, ids(evenly(runs, scatteredMax))...)
		}
	}
}

// evenly picks up to most evenly spaced runs, including the first and the last.
func evenly(runs []*run, most int) (some []*run) {
	if len(runs) <= most {
		return runs
	}
	for i := range most {
		some = append(some, runs[i*(len(runs)-1)/(most-1)])
	}
	return some
}

func ids(runs []*run) (all []int) {
	for _, r := range runs {
		all = append(all, r.ID)
	}
	return all
}

// newDrawn returns a run for the charts. differ has the settings that vary on the page.
func newDrawn(r *run, differ []setting.Dimension, axis []float64) drawn {
	g := r.group
	d := drawn{Letter: r.Letter, Target: r.Name, Settings: []value{}, Events: [][2]float64{}, Overload: newOverloaded(g)}
	d.Disturbed = r.Disturbed
	if rowOf(g) != "" {
		d.Row, d.RowName = r.Settings, rowOf(g)
	}
	for _, s := range differ {
		one := value{Name: s.Title}
		if (s.Of(&g.Key) != "" || r.isNamedBy(&s)) && !r.imported() {
			one.Text = s.Say(&g.Key)
		}
		if number, ok := s.Number(&g.Key); ok && !r.imported() {
			one.Number = &number
		}
		d.Settings = append(d.Settings, one)
	}
	ok := r.Problem == ""
	answered := ok && g.Value("latency_us.max") > 0
	d.Medians = map[string]*float64{
		"rate": some(g.Value("put_per_s"), ok),
		"p50":  some(g.Value("latency_us.p50"), answered && figuresNamed("p50")[0].isDrawn(g)),
		"p99":  some(g.Value("latency_us.p99"), answered && figuresNamed("p99")[0].isDrawn(g)),
	}
	d.Curve = writeCurve(g.Rounds, axis)
	d.Machine = machineCurve(g, axis, d.Curve)
	if reads := result.Merged(g.Rounds, func(r *result.Result) string { return cmp.Or(r.Reads, &result.Reads{}).Histogram }); reads != nil {
		d.Reads = curve(reads, float64(reads.TotalCount()), axis)
	}
	d.overTime(g.Rounds)
	return d
}

// writeCurve returns the [curve] of the writes of all rounds together; nil if no round has a
// histogram.
func writeCurve(rounds []result.Result, axis []float64) []*float64 {
	h := result.Merged(rounds, func(r *result.Result) string { return r.Histogram })
	if h == nil {
		return nil
	}
	return curve(h, requestsIn(&rounds[0], float64(h.TotalCount())), axis)
}

// curve returns the latency by percentile, as far as the number of requests supports it.
func curve(h *hdrhistogram.Histogram, requests float64, axis []float64) []*float64 {
	points := make([]*float64, len(axis))
	for i, x := range axis {
		// Omit the minimum (i == 0), which is uninformative and would stretch the axis.
		points[i] = some(float64(result.ValueAt(h, 100*(1-1/x)))/1e3, i > 0 && supports(requests, 1/x))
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
