package result

import (
	"bytes"
	"errors"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

func TestRatesOfHistogramFiles(t *testing.T) {
	h := hdrhistogram.New(1, int64(time.Hour), 3)
	r := sample()
	err := h.RecordValues(1000, 600)
	r.Series, r.Histogram = nil, Encode(h)
	r.Duration, r.PutPerS = 2, 290
	var table, log bytes.Buffer
	if err := errors.Join(err, WriteHGRM(&table, &r), WriteHLog(&log, &r)); err != nil {
		t.Fatal(err)
	}
	const start, rate = "Running 30s test @ x\n", "Requests/sec:  2000.50\n"
	wrk2 := start + wrk2Table("Recorded", "5.00ms")
	for name, c := range map[string]struct {
		text string
		want []float64
	}{
		"a bare table":         {plainTable, []float64{0}},
		"wrk2 -U":              {wrk2 + wrk2Table("Uncorrected", "5.00ms") + rate, []float64{2000.5, 2000.5}},
		"three runs":           {wrk2 + rate + wrk2 + wrk2 + "Requests/sec: 7,25\n", []float64{2000.5, 0, 7.25}},
		"runs without a table": {start + rate + wrk2 + start + rate, []float64{0}},
		"YCSB's summary":       {"[OVERALL], Throughput(ops/sec), 812.5\n" + plainTable, []float64{812.5}},
		"cassandra-stress's":   {plainTable + "Op rate   :   12,345 op/s  [WRITE: 12,345 op/s]\n", []float64{12345}},
		"one rate, two tables": {plainTable + rate + plainTable, []float64{0, 0}},
		"a log with a gap":     {plainLog + logLine("", 4, 1), []float64{60}},
		"logs of two clients":  {plainLog + plainLog, []float64{200}},
		"a log without times":  {strings.Replace(logLine("", 0, 1), "1.000", "0.000", 1), []float64{0}},
		"our table":            {table.String(), []float64{290}},
		"our log":              {log.String(), []float64{290}},
		"our older table":      {suiteRate.full.ReplaceAllString(table.String(), ""), []float64{300}},
	} {
		histograms, err := histogramsIn(t, c.text)
		var got []float64
		for _, h := range histograms {
			r, failure := h.Result(Unit(time.Millisecond))
			got, err = append(got, r.ImportedPerS), errors.Join(err, failure)
		}
		if err != nil || !slices.Equal(got, c.want) {
			t.Errorf("%s: %v, %v, want %v", name, got, err, c.want)
		}
	}
}

func TestJSONOfAnotherTool(t *testing.T) {
	name := filepath.Join(t.TempDir(), "f.json")
	for _, text := range []string{`{"rps":1}`, `{"rate":5,"errors":[]}`, `[{"started":"noon"}]`, `{"schema":"v2"}`, "{\n}", `[1,2]`} {
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
		if _, err := ReadFile(name); err == nil || !strings.Contains(err.Error(), ".hgrm") {
			t.Errorf("%s: %v, want the formats that are read", text, err)
		}
	}
}
