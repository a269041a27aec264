package report

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// moment is a point of a chart over time. It has the figures of the interval that it lies in.
type moment struct {
	at, rate float64
	*result.Interval
}

// moments returns the points that a chart joins to draw a series: the end of each interval.
//
// An interval that is much longer than usual, such as the stretch that a log left out, also gets a
// point near its start. Otherwise the line would cross an outage as a slow decline.
func moments(series []result.Interval) (all []moment) {
	if len(series) == 0 {
		return nil
	}
	lengths, begin := make([]float64, len(series)), 0.0
	for i := range series {
		lengths[i], begin = series[i].End-begin, series[i].End
	}
	usual := slices.Sorted(slices.Values(lengths))[(len(lengths)-1)/2]
	for i, length := range lengths {
		in := &series[i]
		rate := float64(in.Ops) / max(length, 1e-9)
		if i > 0 && i == len(lengths)-1 && length < usual/2 {
			// The last answers of a run can fall into a few milliseconds, whose own rate would look
			// like a peak or an outage.
			rate = float64(series[i-1].Ops+in.Ops) / max(lengths[i-1]+length, 1e-9)
		}
		if length > 1.5*usual {
			all = append(all, moment{in.End - length + usual, rate, in})
		}
		all = append(all, moment{in.End, rate, in})
	}
	return all
}

// overTime fills in the time series and events of the round with the median throughput.
func (d *drawn) overTime(rounds []result.Result) {
	rounds = slices.Clone(rounds)
	slices.SortStableFunc(rounds, func(a, b result.Result) int { return cmp.Compare(a.PutPerS, b.PutPerS) })
	shown := &rounds[(len(rounds)-1)/2]
	if !shown.Imported() { // see [page.addFaults]
		for i := range shown.Events {
			d.Events = append(d.Events, [2]float64{round(shown.Events[i].At), round(shown.Events[i].End())})
		}
	}
	for _, m := range moments(shown.Series) {
		requests := requestsIn(shown, float64(m.Ops))
		d.T = append(d.T, round(m.at))
		d.Ops = append(d.Ops, math.Round(m.rate))
		d.P50 = append(d.P50, some(m.P50, supports(requests, 0.5)))
		d.P99 = append(d.P99, some(m.P99, supports(requests, 0.01)))
		d.Max = append(d.Max, some(m.Max, m.Ops > 0))
	}
}

// lacksManyP99 reports whether over a tenth of the intervals with answers have too few for a p99.
func (d *drawn) lacksManyP99() bool {
	known := func(values []*float64) int { return len(only(values, func(v *float64) bool { return v != nil })) }
	return 10*known(d.P99) < 9*known(d.Max)
}

// firstLatency returns the figure that the chart of latency over time shows initially.
func (d *data) firstLatency() string {
	// A fault delays only the few requests in flight, so the p99 of an interval can hide it.
	if len(d.Faults) > 0 || slices.ContainsFunc(d.Featured, func(id int) bool { return d.Runs[id].lacksManyP99() }) {
		return "max"
	}
	return "p99"
}

// FaultKind is an entry in the legend of a chart with faults.
type FaultKind struct {
	Number int // counted from 1; letters already stand for files
	Name   string
}

// faultMark is a fault in a chart over time. Times are in seconds.
type faultMark struct {
	From   float64 `json:"from"`
	To     float64 `json:"to"`
	Number int     `json:"number"`
	Name   string  `json:"name"`
}

// faultLegend numbers the kinds of faults in the order of their first appearance.
type faultLegend []FaultKind

// mark returns the mark of a fault, and adds its kind if that is new.
func (l *faultLegend) mark(fault *result.Event) faultMark {
	at := slices.IndexFunc(*l, func(k FaultKind) bool { return k.Name == fault.Kind })
	if at < 0 {
		at = len(*l)
		*l = append(*l, FaultKind{at + 1, fault.Kind})
	}
	return faultMark{round(fault.At), round(fault.End()), at + 1, fault.Kind}
}

// addFaults adds the faults that interval logs state to the charts.
func (p *page) addFaults(d *data) {
	for _, r := range only(p.Runs, (*run).imported) {
		for _, fault := range r.group.Rounds[0].Events {
			d.Runs[r.ID].Faults = append(d.Runs[r.ID].Faults, d.Faults.mark(&fault))
		}
	}
}

// longRunSeconds is the duration from which the course of a run says more than its totals.
const longRunSeconds = 60

// isOverTime reports whether a run is a log of several intervals, has events, or is long.
func (r *run) isOverTime() bool {
	first := &r.group.Rounds[0]
	if len(first.Series) < 2 || r.group.Key.CountsLate() { // overload has charts of its own
		return false
	}
	return r.imported() || len(first.Events) > 0 || first.Duration >= longRunSeconds
}

// OverTime reports whether the page leads with rate and latency over time. A log with faults always
// does that, even beside files that have no times.
func (p *page) OverTime() bool {
	hasFaults := func(r *run) bool { return r.imported() && len(r.group.Rounds[0].Events) > 0 }
	if slices.ContainsFunc(p.Runs, hasFaults) {
		return true
	}
	return len(p.ladders) == 0 && len(only(p.Runs, (*run).isOverTime)) == len(p.Runs)
}

// histogramsHead returns the title and the lead of a page that has only histogram files.
func (p *page) histogramsHead() (title, lead string) {
	if !p.OverTime() {
		return "Latency", setting.Plural(len(p.Runs), "histogram")
	}
	var seconds float64
	faults := 0
	for _, r := range p.Runs {
		log := &r.group.Rounds[0]
		seconds, faults = max(seconds, log.Duration), max(faults, len(log.Events))
	}
	lead = p.Runs[0].Name
	if len(p.Runs) > 1 { // the list of files names them
		lead = setting.Plural(len(p.Runs), "histogram")
	}
	lead += ", " + lengthText(seconds)
	if faults == 0 {
		return "Rate and latency over time", lead
	}
	return "Rate and latency under faults", lead + " with " + setting.Plural(faults, "fault")
}

// lengthText formats the length of a run.
func lengthText(seconds float64) string {
	switch {
	case seconds < 10:
		return fmt.Sprintf("%.2g s", seconds)
	case seconds < 120:
		return fmt.Sprintf("%.0f s", seconds)
	}
	return fmt.Sprintf("%.0f min", seconds/60)
}
