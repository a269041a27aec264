package result

import (
	"slices"
	"sort"
)

// backlogOfPause bounds the delay in a backlog, as a multiple of its pause. A backlog delays more
// writes than the pause met, but hardly any of them for longer. The margin is for the wait for a
// free client.
const backlogOfPause = 1.5

// explainsWithBacklog reports whether a percentile of writes at a fixed rate would be lower by
// needed microseconds without the intervals that have a pause of that length, or its backlog.
func (p *Pauses) explainsWithBacklog(r *Result, latency, slower, needed float64) bool {
	// The series lacks the answers after the measured time, and so a stall at its very end.
	if !slices.ContainsFunc(r.Series, func(i Interval) bool { return i.Max >= histogramPrecision*r.Latency.Max }) {
		return false
	}
	lower := latency - needed
	delayed := make([]bool, len(r.Series))
	for _, one := range p.List {
		if one.Length >= needed {
			r.markBacklog(delayed, one, lower)
		}
	}
	var all, others, slow float64
	reached := false
	for i, interval := range r.Series {
		all += float64(interval.Ops)
		if delayed[i] {
			reached = reached || interval.Max >= histogramPrecision*latency
			continue
		}
		others += float64(interval.Ops)
		slow += float64(interval.Ops) * interval.fractionAbove(lower)
	}
	// A few calm intervals would not show that the target has no stalls of its own.
	return reached && others >= all/4 && slow < slower*others
}

// markBacklog marks the intervals from a pause until the latency is back below a level. It stops at
// a latency that the pause can't have caused, which is the target's own.
func (r *Result) markBacklog(delayed []bool, p Pause, level float64) {
	end := p.At + p.Length/1e6
	highest := r.Latency.P50 + backlogOfPause*p.Length
	answered := end + 2*r.Latency.P50/1e6 + clockSlack // when the writes that waited longest return
	first := sort.Search(len(r.Series), func(i int) bool { return r.Series[i].End >= end-clockSlack })
	draining := false
	for i := first; i < len(r.Series) && r.Series[i].Max <= highest; i++ {
		interval := &r.Series[i]
		delayed[i] = interval.Max >= level
		if draining && interval.P50 < level {
			return
		}
		if interval.End >= answered { // from here on, a backlog only shrinks
			draining, highest = true, interval.Max
		}
	}
}

// fractionAbove estimates the part of an interval's writes that took longer than a latency. It
// interpolates linearly, which overestimates a usual tail, so that doubt counts against the target.
func (i Interval) fractionAbove(latency float64) float64 {
	switch {
	case latency >= i.Max:
		return 0
	case latency >= i.P99:
		return 0.01 * (i.Max - latency) / (i.Max - i.P99)
	case latency >= i.P50:
		return 0.01 + 0.49*(i.P99-latency)/(i.P99-i.P50)
	}
	return 1
}
