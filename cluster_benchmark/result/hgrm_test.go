package result

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// TestHGRM reads the file the way HdrHistogram's plotters do.
func TestHGRM(t *testing.T) {
	h := hdrhistogram.New(1, int64(time.Hour), 3)
	for i := range 1000 {
		_ = h.RecordValue(int64(i+1) * 1000)
	}
	r := sample()
	r.Histogram = Encode(h)
	var out bytes.Buffer
	if err := WriteHGRM(&out, &r); err != nil {
		t.Fatal(err)
	}
	lines := strings.Split(strings.TrimSpace(out.String()), "\n")
	if fields := strings.Fields(lines[0]); !slices.Equal(fields, []string{"Value", "Percentile", "TotalCount", "1/(1-Percentile)"}) {
		t.Errorf("header is %q", lines[0])
	}
	lastValue, lastPart, rows := 0.0, -1.0, 0
	for _, line := range lines[1:] {
		if line == "" || strings.HasPrefix(line, "#") {
			continue
		}
		var value, part float64
		var total int
		var inverse string
		if _, err := fmt.Sscan(line, &value, &part, &total, &inverse); err != nil {
			t.Fatalf("line %q: %v", line, err)
		}
		if value < lastValue || part < lastPart || math.Abs(value-math.Max(1, part*1000)) > 3 || total < int(part*1000) {
			t.Errorf("line %q after value %v at %v", line, lastValue, lastPart)
		}
		lastValue, lastPart = value, part
		rows++
	}
	if rows < 20 || lastPart != 1 || !strings.Contains(out.String(), "#[Max     =     1000.447, Total count    =         1000]") {
		t.Errorf("%d rows up to %v:\n%s", rows, lastPart, out.String())
	}
	for _, want := range []string{"\n# unit: microseconds\n", "\n# commit: abc, modified\n", "\n# clients: 256\n", "\n# cpu: cpu\n"} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

// intervalsOf reads a log with the library's own reader.
func intervalsOf(t *testing.T, text string) []*hdrhistogram.Histogram {
	t.Helper()
	var list []*hdrhistogram.Histogram
	reader := hdrhistogram.NewHistogramLogReader(strings.NewReader(text))
	for {
		h, err := reader.NextIntervalHistogram()
		if err != nil {
			t.Fatal(err)
		}
		if h == nil {
			return list
		}
		list = append(list, h)
	}
}

// TestHLog: intervals survive the round trip with their times and values, below comments.
func TestHLog(t *testing.T) {
	r := sample()
	r.Series, r.Started, r.Warmup, r.Duration = nil, r.Started.Add(250*time.Millisecond), 2, 1.25
	all := hdrhistogram.New(1, int64(time.Hour), 3)
	for i, part := range []struct {
		end   float64
		value int64
	}{{0.5, 1_000_000}, {1, 0}, {1.25, 3_000_000}} {
		p := Interval{End: part.end}
		if part.value > 0 { // nothing is answered in the second interval
			h := hdrhistogram.New(1, int64(time.Hour), 3)
			_ = h.RecordValues(part.value, int64(10+i))
			p.Histogram = Encode(h)
			all.Merge(h)
		}
		r.Series = append(r.Series, p)
	}
	r.Histogram = Encode(all)
	var out bytes.Buffer
	if err := WriteHLog(&out, &r); err != nil {
		t.Fatal(err)
	}
	list := intervalsOf(t, out.String())
	if len(list) != 3 {
		t.Fatalf("%d intervals, want 3, in\n%s", len(list), out.String())
	}
	begin := r.Started.Add(2 * time.Second).UnixMilli()
	for i, want := range []struct{ from, to, count, max int64 }{{0, 500, 10, 1_000_447}, {500, 1000, 0, 0}, {1000, 1250, 12, 3_000_319}} {
		h := list[i]
		if from, to := h.StartTimeMs()-begin, h.EndTimeMs()-begin; max(from-want.from, want.from-from) > 1 || max(to-want.to, want.to-to) > 1 {
			t.Errorf("interval %d is %d to %d ms, want %d to %d", i, from, to, want.from, want.to)
		}
		if h.TotalCount() != want.count || want.count > 0 && math.Abs(float64(h.Max()-want.max)) > 4096 {
			t.Errorf("interval %d holds %d up to %d, want %d up to %d", i, h.TotalCount(), h.Max(), want.count, want.max)
		}
	}
	for _, want := range []string{
		"#[Histogram log format version 1.3]\n", "# commit: abc, modified\n", "# target: millrace\n", "# cpu: cpu\n", "# warmup_s: 2\n",
		"#[StartTime: 1767323047 (seconds since epoch), 2026-01-02T03:04:07Z]\n", "\"StartTimestamp\",\"Interval_Length\"",
		"\n0.250000,0.500000,1.000", // relative start, length, and maximum in milliseconds
	} {
		if !strings.Contains(out.String(), want) {
			t.Errorf("no %q in\n%s", want, out.String())
		}
	}
}

// TestHLogHoldsWhatWasAnsweredLater: writes outstanding at the end of the measured time form an
// extra interval, so that the log shows a stall there just as the whole histogram does.
func TestHLogHoldsWhatWasAnsweredLater(t *testing.T) {
	r := sample()
	r.Duration = 10
	h := hdrhistogram.New(1, int64(time.Hour), 3)
	_ = h.RecordValues(1000, 7)
	r.Series = []Interval{{End: 5, Ops: 7, Histogram: Encode(h)}, {End: 10}}
	_ = h.RecordValues(int64(3*time.Second), 64)
	r.Histogram = Encode(h)
	var out bytes.Buffer
	if err := WriteHLog(&out, &r); err != nil {
		t.Fatal(err)
	}
	list := intervalsOf(t, out.String())
	if len(list) != 3 {
		t.Fatalf("%d intervals, want 3, in\n%s", len(list), out.String())
	}
	all := hdrhistogram.New(1, int64(time.Hour), 3)
	for _, h := range list {
		all.Merge(h)
	}
	if last := list[2]; last.TotalCount() != 64 || last.StartTimeMs() != list[1].EndTimeMs() || last.EndTimeMs()-last.StartTimeMs() < 3000 || !all.Equals(Decode(r.Histogram)) {
		t.Errorf("%d puts in the last interval, %d in all, want 64 answered in 3 s and 71, in\n%s", last.TotalCount(), all.TotalCount(), out.String())
	}
}

// TestHLogOfOneInterval: a result without interval histograms becomes a log of one interval.
func TestHLogOfOneInterval(t *testing.T) {
	r := sample()
	r.Series = []Interval{{End: 5, Ops: 3}, {End: 10, Ops: 4}}
	h := hdrhistogram.New(1, int64(time.Hour), 3)
	_ = h.RecordValues(1000, 7)
	r.Histogram = Encode(h)
	var out bytes.Buffer
	if err := WriteHLog(&out, &r); err != nil {
		t.Fatal(err)
	}
	list := intervalsOf(t, out.String())
	if len(list) != 1 || list[0].TotalCount() != 7 || list[0].EndTimeMs()-list[0].StartTimeMs() != 10_000 {
		t.Errorf("%d intervals, want one of 10 s with 7 puts, in\n%s", len(list), out.String())
	}
}
