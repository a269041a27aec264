package result

import (
	"bytes"
	"fmt"
	"io"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// hgrmTicks is the number of lines per halving of the distance to 100 %, as in the Java tools.
const hgrmTicks = 5

// WriteHGRM writes the percentile distribution of a result's latency as text, in microseconds.
// Comments follow, which plotters skip: the unit, the usual percentiles that no row has, and the
// conditions.
func WriteHGRM(w io.Writer, r *Result) error {
	var text bytes.Buffer // no error before the end
	h := Decode(r.Histogram)
	_, _ = h.PercentilesPrint(&text, hgrmTicks, float64(time.Microsecond))
	fmt.Fprintf(&text, "# unit: %v\n", Unit(time.Microsecond))
	for _, percentile := range []float64{99, 99.9, 99.99, 99.999} {
		fmt.Fprintf(&text, "# %.3f%% %.3fus\n", percentile, float64(ValueAt(h, percentile))/1e3)
	}
	for _, c := range r.comments() {
		fmt.Fprintf(&text, "# %s: %s\n", c.Name, c.Value)
	}
	_, err := text.WriteTo(w)
	return err
}

// WriteHLog writes the latencies of a result's series as an HdrHistogram log, in nanoseconds, below
// its unit and conditions as comments. The intervals add up to the result's histogram: writes
// answered after the measured time form an extra interval at the end. If no interval has a
// histogram, the log has a single interval.
func WriteHLog(w io.Writer, r *Result) error {
	var text bytes.Buffer
	log := hdrhistogram.NewHistogramLogWriter(&text)
	begin := r.Started.Add(Seconds(r.Warmup))
	base := begin.Truncate(time.Second).UnixMilli() // the log's base time is in whole seconds
	log.SetBaseTime(base)
	_ = log.OutputLogFormatVersion()
	_ = log.OutputComment(fmt.Sprintf(" unit: %v", Unit(time.Nanosecond)))
	for _, c := range r.comments() {
		_ = log.OutputComment(fmt.Sprintf(" %s: %s", c.Name, c.Value))
	}
	_, _, _ = log.OutputBaseTime(base), log.OutputStartTime(base), log.OutputLegend()
	for _, i := range r.logged() {
		i.histogram.SetStartTimeMs(begin.Add(i.from).UnixMilli())
		i.histogram.SetEndTimeMs(begin.Add(i.to).UnixMilli())
		_ = log.OutputIntervalHistogram(i.histogram)
	}
	_, err := text.WriteTo(w)
	return err
}

// comments returns the conditions, the rate and the number of any failed writes.
func (r *Result) comments() []Condition {
	return append(r.Conditions(), r.known("put_per_s errors")...)
}

type loggedInterval struct {
	from, to  time.Duration
	histogram *hdrhistogram.Histogram
}

// logged returns the series' intervals with their histograms, empty if nothing was answered, and
// one more for the remaining writes. If no interval has a histogram, it returns the whole result as
// one interval.
func (r *Result) logged() (list []loggedInterval) {
	any, from, rest := false, time.Duration(0), Decode(r.Histogram).Export()
	for i := range r.Series {
		h, to := Decode(r.Series[i].Histogram), Seconds(r.Series[i].End)
		if any = any || h != nil; h == nil {
			h = hdrhistogram.New(1, int64(time.Hour), 3)
		}
		for at, n := range h.Export().Counts {
			rest.Counts[at] -= min(n, rest.Counts[at])
		}
		list, from = append(list, loggedInterval{from, to, h}), to
	}
	if !any {
		return []loggedInterval{{0, Seconds(r.Duration), Decode(r.Histogram)}}
	}
	if h := hdrhistogram.Import(rest); h.TotalCount() > 0 {
		list = append(list, loggedInterval{from, from + time.Duration(h.Max()), h}) // issued by then, so answered within the longest latency
	}
	return list
}
