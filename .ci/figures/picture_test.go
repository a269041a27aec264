package main

import (
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/report"
)

// tenWrites returns a histogram of ten writes with a latency in microseconds.
func tenWrites(t *testing.T, us int64) *hdrhistogram.Histogram {
	h := hdrhistogram.New(1, 1e11, 3)
	if err := h.RecordValues(1e3*us, 10); err != nil {
		t.Fatal(err)
	}
	return h
}

func TestHistogramHasTheRoundsOfTheTable(t *testing.T) {
	for rounds, wantSlow := range map[int]float64{7: 0, 6: 10} { // six quiet rounds are enough
		s := series{disturbed: {1}}
		for round := 1; round <= rounds; round++ {
			s.put(rate, round, 1)
			s.putHistogram(round, tenWrites(t, map[bool]int64{true: 10_500, false: 1050}[round == 1]))
		}
		d := newData()
		d.add("s", map[string]series{"a": s})
		counts := d.histogram("s", "a")
		if fast, slow := counts[3*report.BinsPerDecade], counts[4*report.BinsPerDecade]; fast != float64(10*(rounds-1)) || slow != wantSlow {
			t.Errorf("%d rounds: %v writes at 1 ms and %v at 10 ms", rounds, fast, slow)
		}
	}
}

func TestPictureIsCheckedLikeThePages(t *testing.T) {
	t.Chdir(t.TempDir())
	write := func(name, text string) {
		if err := os.MkdirAll(filepath.Dir(name), 0o755); err != nil {
			t.Fatal(err)
		}
		if err := os.WriteFile(name, []byte(text), 0o644); err != nil {
			t.Fatal(err)
		}
	}
	for _, page := range pages {
		write(page, "")
	}
	d := newData()
	if text := d.render("histograms"); !strings.Contains(text, "Not measured yet: `go run ./.ci/figures in-flight slow-syncs independent-writes`") {
		t.Errorf("without histograms: %s", text)
	}
	d.Sets = map[string]map[string]series{"in-flight": {}, "slow-syncs": {}, independent: {}}
	for _, load := range pictured {
		for _, target := range targets {
			s := series{rate: {1}, p99: {900}} // the mark follows the bins instead
			s.putHistogram(1, tenWrites(t, 1500))
			d.Sets[load.set][load.series(target)] = s
		}
	}
	write(pictureFile, "outdated")
	for _, want := range [][]string{{pictureFile}, nil} {
		if changed, err := writePages(d); err != nil || !slices.Equal(changed, want) {
			t.Errorf("wrote %q, %v; want %q", changed, err, want)
		}
	}
	if svg, _ := os.ReadFile(pictureFile); strings.Count(string(svg), ">1.5 ms<") != len(pictured)*len(targets) {
		t.Errorf("want a p99 for each histogram:\n%s", svg)
	}
}

func TestBundleHasTheSetsOfTheREADME(t *testing.T) {
	page, err := os.ReadFile("../../README.md")
	if err != nil {
		t.Fatal(err)
	}
	d := newData()
	for _, found := range block.FindAllStringSubmatch(string(page), -1) {
		tables[found[2]](d)
	}
	if got, want := slices.Sorted(slices.Values(bundles["readme"])), slices.Sorted(slices.Values(d.used)); !slices.Equal(got, want) {
		t.Errorf("the bundle has %q, and the README needs %q", got, want)
	}
}
