package result

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// TestHistogramInTheLine: a histogram survives the round trip value by value, and any HdrHistogram
// reader can read it.
func TestHistogramInTheLine(t *testing.T) {
	h := hdrhistogram.New(1, int64(time.Hour), 3)
	for i := range int64(10_000) {
		_ = h.RecordValues(i*i*7, i%5+1)
	}
	_ = h.RecordValue(int64(time.Hour))
	r := sample()
	r.Histogram = Encode(h)
	name := filepath.Join(t.TempDir(), "r.jsonl")
	f, err := os.Create(name)
	if err != nil {
		t.Fatal(err)
	}
	empty, none := sample(), sample()
	empty.Histogram = Encode(hdrhistogram.New(1, int64(time.Hour), 3))
	for _, one := range []*Result{&r, &empty, &none} {
		if err := WriteLine(f, one); err != nil {
			t.Fatal(err)
		}
	}
	if err := f.Close(); err != nil {
		t.Fatal(err)
	}
	read, err := ReadFile(name)
	if err != nil || len(read) != 3 {
		t.Fatalf("%d results, %v", len(read), err)
	}
	if got := Decode(read[0].Histogram); !got.Equals(h) || NewLatency(got) != NewLatency(h) {
		t.Errorf("read %+v\nwrote %+v", NewLatency(got), NewLatency(h))
	}
	if got := Decode(read[1].Histogram); got == nil || got.TotalCount() != 0 || Decode(read[2].Histogram) != nil {
		t.Errorf("an empty histogram and none are read as %v and %v", read[1].Histogram, read[2].Histogram)
	}
	line, err := json.Marshal(r) // a value must encode like a pointer
	if err != nil {
		t.Fatal(err)
	}
	var fields struct{ Histogram string }
	if err := json.Unmarshal(line, &fields); err != nil {
		t.Fatal(err)
	}
	// The base64 of the V2 compressed encoding's cookie, as in HdrHistogram's log files.
	if !strings.HasPrefix(fields.Histogram, "HISTFAAA") {
		t.Errorf("histogram begins with %.20q", fields.Histogram)
	}
}

// TestBrokenHistogram: the figures of its result are shown without it.
func TestBrokenHistogram(t *testing.T) {
	for _, text := range []string{"", "!", "HISTFAAA", "AAAAAAAAAAAA"} {
		if Decode(text) != nil || Merged([]Result{{Histogram: text}}, func(r *Result) string { return r.Histogram }) != nil {
			t.Errorf("%q is a histogram", text)
		}
	}
}

// TestStagesInTheLine: the line has the stages' figures by name, and their histograms.
func TestStagesInTheLine(t *testing.T) {
	r := sample()
	histograms := map[string]*hdrhistogram.Histogram{}
	for i, name := range []string{"intake", "wal_sync"} {
		histograms[name] = hdrhistogram.New(1, int64(time.Hour), 3)
		_ = histograms[name].RecordValues(int64(i+1)*1e6, 10)
	}
	r.SetStages(histograms)
	line, err := json.Marshal(&r)
	if err != nil {
		t.Fatal(err)
	}
	var fields struct {
		Stages     map[string]map[string]float64 `json:"stages_us"`
		Histograms map[string]string             `json:"stage_histograms"`
	}
	if err := json.Unmarshal(line, &fields); err != nil {
		t.Fatal(err)
	}
	if p99 := fields.Stages["wal_sync"]["p99"]; len(fields.Stages) != 2 || p99 < 1999 || p99 > 2002 || len(fields.Stages["intake"]) != 7 ||
		!strings.HasPrefix(fields.Histograms["intake"], "HISTFAAA") {
		t.Errorf("the line has %v and %v", fields.Stages, fields.Histograms)
	}
	var read Result
	if err := json.Unmarshal(line, &read); err != nil {
		t.Fatal(err)
	}
	if len(read.StageHistograms) != 2 || !Decode(read.StageHistograms["intake"]).Equals(histograms["intake"]) || read.Stages["intake"] != r.Stages["intake"] {
		t.Errorf("read %+v", read)
	}
	read = Result{}
	r.SetStages(nil)
	if line, err = json.Marshal(&r); err != nil || strings.Contains(string(line), "stage") {
		t.Errorf("without stages the line is %s, %v", line, err)
	}
	if err := json.Unmarshal(line, &read); err != nil || read.StageHistograms != nil {
		t.Errorf("without stages it is read as %v, %v", read.StageHistograms, err)
	}
}

// TestModified: false is reported only if it is known.
func TestModified(t *testing.T) {
	defer func() { commit, modified = "", "" }()
	for _, c := range []struct{ commit, modified, want, json string }{
		{"abc", "false", "false", "false"}, {"abc", "true", "true", "true"}, {"abc", "", "", "null"}, {"", "false", "", "null"},
	} {
		r := sample()
		commit, modified = c.commit, c.modified
		r.Build = ThisBuild()
		line, err := json.Marshal(r)
		if r.Modified() != c.want || err != nil || !strings.Contains(string(line), `"dirty":`+c.json+",") {
			t.Errorf("%q, %q: %q, %v, want %q and %s in %.200s", c.commit, c.modified, r.Modified(), err, c.want, c.json, line)
		}
	}
	older := Build{Commit: unknown, Dirty: new(false)}
	if got := older.Modified(); got != "" {
		t.Errorf("an older result without a commit: %q, want that it is not known", got)
	}
}

// TestThisBuild: the Go version comes from the toolchain, and unknown values are not left empty.
func TestThisBuild(t *testing.T) {
	if b := ThisBuild(); !strings.HasPrefix(b.Go, "go1.") || b.Version == "" || b.Commit == "" {
		t.Errorf("this build is %+v", b)
	}
}

// TestMergedKeepsValuesOfAWiderRange: histograms of other programs may have different ranges.
func TestMergedKeepsValuesOfAWiderRange(t *testing.T) {
	var rounds []Result
	for _, highest := range []int64{1e4, 1e9} {
		h := hdrhistogram.New(1, highest, 3)
		if err := h.RecordValue(highest); err != nil {
			t.Fatal(err)
		}
		rounds = append(rounds, Result{Histogram: Encode(h)})
	}
	if all := Merged(rounds, func(r *Result) string { return r.Histogram }); all.TotalCount() != 2 {
		t.Errorf("%d values, want 2", all.TotalCount())
	}
}
