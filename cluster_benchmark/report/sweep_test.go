package report

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

func sweepOfClients(n int) (s Source) {
	for i := range n {
		s.Results = append(s.Results, measured("millrace", i+1, 1, 1000, 10))
	}
	return s
}

func TestShortSweepIsDrawnLikeRows(t *testing.T) {
	t.Parallel()
	for _, n := range []int{2, featuredMax} {
		p := newPage([]Source{sweepOfClients(n)})
		for i, r := range p.Data.Runs {
			if !slices.Contains(p.Data.Featured, i) || r.RowColor == nil || *r.RowColor != i {
				t.Errorf("run %d of %d is hidden, or has no color of its own", i, n)
			}
		}
		if panels, bars := len(p.histograms().Panels), len(p.Rates()); panels != 1 || bars != n {
			t.Errorf("%d runs have %d panels and %d bars", n, panels, bars)
		}
	}
	if p := newPage([]Source{sweepOfClients(featuredMax + 1)}); len(p.Data.Featured) != scatteredMax {
		t.Errorf("a long sweep draws the runs %v", p.Data.Featured)
	}
}

func TestSweptSettingIsNamedWhereItIsOff(t *testing.T) {
	for want, on := range map[string]result.Key{
		"no map": {Keys: 1}, "no delay": {Delay: 1}, "the real disk": {SyncTime: 1}, "one process": {Processes: true},
		"no sessions": {Sessions: true}, "GOGC 400": {GCPercent: 100}, "random content": {Content: "json"},
		"no compression": {Compression: "s2"}, "no fixed rate": {Rate: 1, Arrivals: "constant"}, "no reads": {ReadRatio: 0.5, Read: "index"},
		"no capacity limit": {Capacity: 1}, "no deadline": {Deadline: 1, Attempts: 1}, "no calls-max": {CallsMax: 1},
		"no event": {Event: setting.EventStall}, "GOMAXPROCS by default": {Procs: 1}, "wal-writes auto": {WALWrites: "direct"},
		"no computing": {Compute: 1}, "cores not kept awake": {Awake: true},
	} {
		five := on
		five.Nodes, on.Nodes = 5, 3
		results := []result.Result{{Key: result.Key{Nodes: 3}}, {Key: on}, {Key: result.Key{Nodes: 5}}, {Key: five}}
		// With three results, the setting belongs to one extra scenario and is not swept.
		for n, want := range map[int]string{2: want, 3: "3 nodes", 4: "3 nodes, " + want} {
			if got := settings(result.Groups(results[:n]))[0]; got != want {
				t.Errorf("the first of %d rows is named %q, want %q", n, got, want)
			}
		}
	}
	plain := measured("millrace", 1, 1, 1000, 10)
	other := plain
	other.Keys, other.Sessions = 10, true
	wantTexts(t, written(t, Source{Results: []result.Result{plain, other}}), "no sessions, no map", `"text":"no map"`)
}

func TestLongNamesFitAPhone(t *testing.T) {
	const name = "durable, batches of 16-byte writes, tidwall/wal and gnet, with a map of 100,000 keys"
	picture := newPage([]Source{{Results: namedRows(name, "b")}}).histograms()
	var lines []string
	for _, m := range regexp.MustCompile(`"start">([^<]*)<`).FindAllStringSubmatch(picture.svg(phoneLayout), -1) {
		if lines = append(lines, m[1]); pictureMargin+narrowLetter*len(m[1]) > phoneWidth {
			t.Errorf("%q is clipped", m[1])
		}
	}
	wantTexts(t, strings.Join(lines, " "), name)
}

func TestRatesOfHistogramFilesAreShown(t *testing.T) {
	run := measured("millrace", 1, 1, 2000, 10)
	file := func(perS float64) Source {
		return Source{"f", []result.Result{{Schema: -1, Ops: run.Ops, Latency: run.Latency, Histogram: run.Histogram, ImportedPerS: perS}}}
	}
	for _, base := range []Source{file(2000), {"run", []result.Result{run}}} {
		wantTexts(t, comparisonText(t, base, file(20_000), file(0)), "op/s", "20,000", ratioText(10))
		wantTexts(t, written(t, base, file(20_000), file(0)), " at 2,000 op/s", " at 20,000 op/s", "<b>20,000</b>", "<b>"+ratioText(10))
	}
	if text := comparisonText(t, file(0), file(0)); strings.Contains(text, "op/s") {
		t.Errorf("files without rates have a row for them:\n%s", text)
	}
}
