package report

import (
	"encoding/xml"
	"io"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

// tableFile returns a percentile table of 1,000 latencies from 1 to 100 ms, with a summary below
// it.
func tableFile(t *testing.T, name, summary string) Source {
	t.Helper()
	file := filepath.Join(t.TempDir(), "table")
	const table = "Value Percentile TotalCount\n1.0 0.0 1\n10.0 0.99 990\n100.0 1.0 1000\n"
	if err := os.WriteFile(file, []byte(table+summary), 0o644); err != nil {
		t.Fatal(err)
	}
	histograms, err := result.ReadHistograms(file)
	if err != nil {
		t.Fatal(err)
	}
	r, err := histograms[0].Result(result.Unit(time.Millisecond))
	if err != nil {
		t.Fatal(err)
	}
	return Source{Name: name, Results: []result.Result{r}}
}

// pictureText returns the texts of a picture, separated by spaces.
func pictureText(t *testing.T, draw func(io.Writer, []Source) error, sources ...Source) string {
	t.Helper()
	var svg strings.Builder
	if err := draw(&svg, sources); err != nil {
		t.Fatal(err)
	}
	var picture struct {
		Texts []string `xml:"text"`
	}
	if err := xml.Unmarshal([]byte(svg.String()), &picture); err != nil || strings.Contains(svg.String(), "NaN") {
		t.Fatalf("%v in\n%s", err, &svg)
	}
	return strings.Join(picture.Texts, " ")
}

func wantTexts(t *testing.T, text string, all ...string) {
	t.Helper()
	for _, want := range all {
		if !strings.Contains(text, want) {
			t.Errorf("no %q in %.1500s", want, text)
		}
	}
}

// histogramOf encodes the numbers of writes by their latencies in microseconds.
func histogramOf(t *testing.T, writes map[int64]int64) string {
	t.Helper()
	h := hdrhistogram.New(1, 1e11, 3)
	for us, count := range writes {
		if err := h.RecordValues(1e3*us, count); err != nil {
			t.Fatal(err)
		}
	}
	return result.Encode(h)
}

func TestMarkIsThePercentileOfWhatIsDrawn(t *testing.T) {
	rounds := edited(judgeable("millrace", 1, 2000, 500), func(r *result.Result) { r.Histogram = histogramOf(t, map[int64]int64{500: 2000}) })
	rounds[0].Histogram = histogramOf(t, map[int64]int64{9000: 2000})
	source := Source{Results: rounds}
	wantTexts(t, pictureText(t, WriteHistograms, source), "9.00 ms", "all its rounds together")
	wantTexts(t, written(t, source), "Latency histograms", `<path class="p99"`, ">9.00 ms pooled<")
}

func TestP99OfBinsLeavesAHundredthBeyondIt(t *testing.T) {
	bins := Bins{10: 980, 31: 20}
	if got := binPosition(bins.P99()); math.Abs(got-31.5) > 1e-6 {
		t.Errorf("p99 is at bin %v, want the middle of the last 2 %%", got)
	}
}

func TestHistogramsOfResultsAndFiles(t *testing.T) {
	fill := func(r *result.Result) { r.Histogram = histogramOf(t, map[int64]int64{int64(r.Latency.P99): 2000}) }
	results := Source{Name: "all", Results: slices.Concat(
		edited(judgeable("millrace", 1, 2000, 500), fill), edited(judgeable("millrace", 2, 2000, 700), fill),
		judgeable("millrace", 3, 2000, 500),
		edited(judgeable("etcd", 4, 2000, 500), func(r *result.Result) { r.Invalid = "no leader" }),
	)}
	wantTexts(t, pictureText(t, WriteHistograms, results),
		"1 client 2 clients 3 clients Millrace", "500 µs", "700 µs", "no histogram 4 clients etcd/raft 1 3 can't be used", "3 nodes")
	text := pictureText(t, WriteHistograms, results, tableFile(t, "<a&b>", ""))
	if strings.Count(text, "<a&b>") != 2 || strings.Count(text, "10.0 ms") != 4 {
		t.Errorf("want the file in two bands and four panels: %s", text)
	}
}

func TestRowsOfATableAreNotPeaks(t *testing.T) {
	p := newPicturePage([]Source{tableFile(t, "table", "")})
	sum := 0.0
	for bin, count := range p.histogramRow(p.Runs[0]).Bins {
		sum += count
		if bin/BinsPerDecade == 3 && math.Abs(count-990.0/BinsPerDecade) > 1 {
			t.Errorf("bin %d has %v of the 990 latencies from 1 to 10 ms", bin, count)
		}
	}
	if math.Round(sum) != 1000 {
		t.Errorf("the bins have %v latencies, want 1000", sum)
	}
}

func TestEveryAxisCanBeRead(t *testing.T) {
	for last := range len(Bins{}) {
		row := HistogramRow{P99: 20}
		row.Bins[last] = 1
		axis := newLatencyAxis([]HistogramRow{row}, 0, 200)
		if ticks := axis.ticks(); len(ticks) < 2 || axis.at(ticks[1])-axis.at(ticks[0]) < 24 {
			t.Errorf("%+v has the ticks %v", axis, ticks)
		}
	}
}

func TestStatedFailuresAreShownEverywhere(t *testing.T) {
	sources := []Source{tableFile(t, "old", ""), tableFile(t, "new", "Non-2xx or 3xx responses: 980\n")}
	const warning = "98.0 % of the operations of B failed: 980 HTTP error responses, which the latencies include"
	text := strings.Join(strings.Fields(comparisonText(t, sources...)), " ")
	wantTexts(t, text, "1,000 values", "p99 10.0 ms 10.0 ms", "failed – 98.0 %", warning)
	wantTexts(t, written(t, sources...), "98.0 % of the operations of new failed", "98.0 % failed", "980 HTTP error responses")
	wantTexts(t, pictureText(t, WriteHistograms, sources...), "98.0 % failed")
	verdicts := &Verdicts{Sources: sources}
	for want, write := range map[string]func(io.Writer) error{warning: verdicts.WriteMarkdown, "98.0 % of its operations failed": verdicts.WriteJSON} {
		var out strings.Builder
		if err := write(&out); err != nil {
			t.Fatal(err)
		}
		wantTexts(t, out.String(), want)
	}
}

func TestPicturesShowFailedWrites(t *testing.T) {
	s := Source{Results: edited(judgeable("millrace", 1, 2000, 500), func(r *result.Result) { r.Errors = r.Ops })}
	wantTexts(t, pictureText(t, WritePicture, s), "50.0 % failed")
	wantTexts(t, pictureText(t, WriteHistograms, s), "50.0 % failed")
}
