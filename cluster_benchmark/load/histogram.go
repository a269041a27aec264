package load

import (
	"sync"
	"sync/atomic"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// latencyMax is the longest time that a histogram can hold.
const latencyMax = time.Hour

// NewHistogram returns a histogram of nanoseconds with three significant digits.
func NewHistogram() *hdrhistogram.Histogram { return hdrhistogram.New(1, int64(latencyMax), 3) }

// sample is the latency of operations that were issued and answered together.
type sample struct{ nanoseconds, ops int64 }

// Record adds the latency of some operations to a histogram of [NewHistogram].
func Record(h *hdrhistogram.Histogram, nanoseconds, ops int64) {
	if err := h.RecordValues(min(max(nanoseconds, 0), int64(latencyMax)), ops); err != nil {
		panic("BUG: a latency within the bound does not fit its histogram: " + err.Error())
	}
}

// Numbers of intervals of a series: at least, in a short run, and at most, since a chart can't show
// more points.
const (
	intervalsMin = 20
	intervalsMax = 3600
)

// Interval returns the length of the intervals of a measured time: a second or, for a time with
// less than least of these, a part, but at least 100 ms.
func Interval(duration time.Duration, least int) time.Duration {
	return max(min(time.Second, duration/time.Duration(least)), 100*time.Millisecond, (duration+intervalsMax-1)/intervalsMax)
}

// beyond is the interval of all answers after the measured time.
const beyond = -1

// openMax is the number of intervals that keep their histogram, the latest ones. In a short run all
// do.
const openMax = intervalsMin

// latencies has the histograms of the writes or of the reads of all clients, which deliver samples
// a few dozen at a time.
type latencies struct {
	keep     bool          // each interval's histogram
	answered atomic.Uint64 // writes that clients have told of, more often than they deliver samples

	// mu guards the fields below. There is no single owner: a visit under a lock is cheaper than
	// passing the samples on.
	mu     sync.Mutex
	total  *hdrhistogram.Histogram // without what open ones hold
	points []result.Interval       // by interval; only open ones miss their percentiles
	open   map[int]*hdrhistogram.Histogram
	spare  []*hdrhistogram.Histogram // empty, for the next intervals
}

func newLatencies(keep bool) *latencies {
	return &latencies{keep: keep, total: NewHistogram(), open: map[int]*hdrhistogram.Histogram{}}
}

// prepare allocates the histograms for a number of intervals. During the run their megabytes would
// cause garbage collections, which would count against a target in the same process.
func (l *latencies) prepare(intervals int) {
	for range min(intervals, openMax) {
		l.spare = append(l.spare, NewHistogram())
	}
}

func (l *latencies) takeSpare() *hdrhistogram.Histogram {
	if len(l.spare) == 0 {
		return NewHistogram()
	}
	h := l.spare[len(l.spare)-1]
	l.spare = l.spare[:len(l.spare)-1]
	return h
}

// add takes samples of one interval. A client delivers those of an interval when it is answered in
// a later one, which may be late.
func (l *latencies) add(interval int, samples []sample) {
	if len(samples) == 0 {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	into, p := l.total, &result.Interval{}
	if interval != beyond {
		for len(l.points) <= interval {
			l.close(len(l.points) - openMax)
			l.open[len(l.points)] = l.takeSpare()
			l.points = append(l.points, result.Interval{})
		}
		p = &l.points[interval]
		if h := l.open[interval]; h != nil {
			into = h
		}
	}
	slowest := int64(0)
	for _, v := range samples {
		Record(into, v.nanoseconds, v.ops)
		p.Ops += uint64(v.ops)
		slowest = max(slowest, v.nanoseconds)
	}
	p.Max = max(p.Max, float64(min(slowest, int64(latencyMax)))/1e3)
}

// close reads the percentiles of an open interval and moves its histogram into the total.
func (l *latencies) close(interval int) {
	h := l.open[interval]
	delete(l.open, interval)
	if h == nil {
		return
	}
	l.spare = append(l.spare, h)
	if h.TotalCount() == 0 {
		return
	}
	l.total.Merge(h)
	p := &l.points[interval]
	p.P50, p.P99 = float64(result.ValueAt(h, 50))/1e3, float64(result.ValueAt(h, 99))/1e3
	if l.keep {
		p.Histogram = result.Encode(h)
	}
	h.Reset()
}

// finish returns the histogram of all samples, and the intervals of a measured time, the last of
// which may be shorter.
func (l *latencies) finish(length, duration time.Duration) (*hdrhistogram.Histogram, []result.Interval) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i := range l.points {
		l.close(i)
	}
	var points []result.Interval
	for i := 0; time.Duration(i)*length < duration; i++ {
		p := result.Interval{}
		if i < len(l.points) {
			p = l.points[i]
		}
		p.End = min(time.Duration(i+1)*length, duration).Seconds()
		points = append(points, p)
	}
	return l.total, points
}
