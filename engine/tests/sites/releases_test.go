package sites

import (
	"cmp"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/release"
)

var (
	baseFlag    = flag.String("sites.base", "", `the commit to compare with, or "released" for the last release`)
	subjectFlag = flag.String("sites.subject", "", "the `commit` to judge instead of the checkout")
	countFlag   = flag.Uint64("sites.count", 16, "the number of sites to compare with the base")
	runsFlag    = flag.Int("sites.runs", 0, "the runs of each site with each version, if not the usual")
)

// measuredRuns has the number of runs for each of the first seeds. To choose one, take the figure
// whose difference from a base scatters most, and keep its mean over three standard errors within
// the margin. Seed 6 needs fewer, since its runs repeat for the same arrivals. Measure again if the
// sites change.
var measuredRuns = []int{
	0: 1, 1: 4, 2: 1, 3: 24, 4: 1, 5: 8, 6: 3, 7: 1,
	8: 1, 9: 40, 10: 1, 11: 8, 12: 2, 13: 20, 14: 2, 15: 1,
}

// runsOf returns how often each version runs a site. That never depends on the results.
func runsOf(seed uint64) int {
	const unmeasured = 8
	if seed < uint64(len(measuredRuns)) {
		return cmp.Or(*runsFlag, measuredRuns[seed])
	}
	return cmp.Or(*runsFlag, unmeasured)
}

// TestAgainstReleases fails for each random service whose mean is clearly worse than with the base.
func TestAgainstReleases(t *testing.T) {
	if *baseFlag == "" {
		t.Skip("needs -sites.base, and the history of the repository")
	}
	checkout, err := filepath.Abs("../../..")
	if err != nil {
		t.Fatal(err)
	}
	subject, err := os.Executable()
	if err != nil {
		t.Fatal(err)
	}
	if *subjectFlag != "" {
		subject = buildWith(t, checkout, *subjectFlag)
	}
	base := buildWith(t, checkout, release.Commit(t, checkout, *baseFlag))

	for seed := *seedFlag; seed < *seedFlag+*countFlag; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			compareVersions(t, seed, subject, base)
		})
	}
}

// buildWith returns a program that has TestPlay, with the engine of a commit. It has only the files
// that TestPlay needs, so all others may use a newer API than that of the base.
func buildWith(t *testing.T, checkout, commit string) string {
	const folder = "engine/tests/sites"
	overlay := release.Overlay(t, checkout, commit, folder, "internal/release", "internal/site", "internal/testenv")
	return release.BuildTest(t, filepath.Join(checkout, folder), overlay, "main_test.go", "scenario_test.go", "clients_test.go", "figures_test.go")
}

// compareVersions runs a service with the subject's program, and with that of the base.
func compareVersions(t *testing.T, seed uint64, subject, base string) {
	kind, c := drawService(seed)
	runs := runsOf(seed)
	t.Logf("%s, %d runs: %+v", kind, runs, c)
	var now, before figures
	// The versions run in parallel, or the site with the most runs would leave processors idle.
	played := t.Run("play", func(t *testing.T) {
		runParallel(t, "subject", func(t *testing.T) { now = c.playMean(t, subject, runs) })
		runParallel(t, "base", func(t *testing.T) { before = c.playMean(t, base, runs) })
	})
	if !played {
		return
	}
	// A mistake in the calls would fail with all versions alike, and so pass the comparison.
	if now.Writes.Done == 0 {
		t.Errorf("seed %d: no write succeeds", seed)
	}
	for _, line := range regressions(now, before) {
		t.Errorf("seed %d (%s, %s at %s) is worse than with the base: %s", seed, kind, c.Call, c.At, line)
	}
}

// playMean returns the mean figures of a program. All programs get the same series of arrivals,
// which on many sites removes most of the scatter from their differences.
func (c scenario) playMean(t *testing.T, program string, runs int) figures {
	processors <- struct{}{}
	defer func() { <-processors }()
	all := make([]figures, runs)
	for run := range all {
		text, err := json.Marshal(c.withArrivals(run))
		if err != nil {
			t.Fatal(err)
		}
		release.Play(t, program, "-sites.play="+string(text), &all[run])
		if testing.Verbose() {
			t.Logf("%+v", all[run])
		}
	}
	return meanOf(all)
}

// meanOf averages runs. It adds up their tallies, since only the shares in those are compared.
func meanOf(runs []figures) figures {
	add := func(a, b tally) tally {
		return tally{Calls: a.Calls + b.Calls, Done: a.Done + b.Done, Unknown: a.Unknown + b.Unknown}
	}
	mean := figures{WritesAt: map[engine.NodeID]tally{}}
	for _, f := range runs {
		mean.Writes = add(mean.Writes, f.Writes)
		mean.Reads = add(mean.Reads, f.Reads)
		for id, n := range f.WritesAt {
			mean.WritesAt[id] = add(mean.WritesAt[id], n)
		}
		mean.WriteP50 += f.WriteP50
		mean.ReadP90 += f.ReadP90
		mean.BulkBytes += f.BulkBytes
	}
	mean.WriteP50 /= time.Duration(len(runs))
	mean.ReadP90 /= time.Duration(len(runs))
	mean.BulkBytes /= int64(len(runs))
	return mean
}

// regressions returns a line for each mean that is worse than the base's by more than its margin.
func regressions(now, base figures) (lines []string) {
	found := now.worseThan(base)
	for _, name := range slices.Sorted(maps.Keys(found)) {
		if found[name].isClear {
			lines = append(lines, name+": "+found[name].values)
		}
	}
	return lines
}

func TestWorseThan(t *testing.T) {
	of100 := func(done, unknown int) tally { return tally{100, done, unknown} }
	writes := func(done, unknown int) figures { return figures{Writes: of100(done, unknown)} }
	nodes := func(first, second int) figures {
		return figures{WritesAt: map[engine.NodeID]tally{1: of100(first, 0), 2: of100(second, 0)}}
	}
	for _, c := range []struct {
		now, base figures
		want      string
	}{
		{writes(99, 1), writes(100, 0), ""},
		{writes(97, 0), writes(100, 0), "successful writes"},
		{writes(45, 0), writes(50, 0), ""},
		{writes(40, 0), writes(50, 0), "successful writes"},
		{writes(50, 10), writes(50, 1), "unknown writes"},
		{nodes(55, 5), nodes(40, 20), "successful writes at node 2"},
		{figures{Reads: of100(82, 0)}, figures{Reads: of100(100, 0)}, "successful reads"},
		{figures{ReadP90: 300 * ms}, figures{ReadP90: 200 * ms}, "p90 of reads"},
		{figures{BulkBytes: 70}, figures{BulkBytes: 100}, "bulk bytes"},
	} {
		found := c.now.worseThan(c.base)
		maps.DeleteFunc(found, func(_ string, f finding) bool { return !f.isClear })
		if got := strings.Join(slices.Sorted(maps.Keys(found)), ", "); got != c.want {
			t.Errorf("%+v against %+v: %q is worse, want %q", c.now, c.base, got, c.want)
		}
		if got := c.now.worseThan(c.now); len(got) > 0 {
			t.Errorf("%+v against itself: %v, want no finding", c.now, got)
		}
	}
}

func TestMeansAreJudged(t *testing.T) {
	// Each run has the given number of successes in 100 writes at node 3, and 500 in all.
	mean := func(done ...int) figures {
		var runs []figures
		for _, n := range done {
			at := map[engine.NodeID]tally{1: {900, 500 - n, 0}, 3: {100, n, 0}}
			runs = append(runs, figures{Writes: tally{1000, 500, 0}, WritesAt: at})
		}
		return meanOf(runs)
	}
	for name, c := range map[string]struct {
		now, base figures
		want      int
	}{
		"one bad run":  {mean(10, 70, 70), mean(60, 60, 60), 0},
		"one good run": {mean(61, 10, 10), mean(60, 60, 60), 1},
	} {
		if got := regressions(c.now, c.base); len(got) != c.want {
			t.Errorf("%s: %q, want %d regressions", name, got, c.want)
		}
	}
}

func TestMeanOf(t *testing.T) {
	got := meanOf([]figures{
		{Writes: tally{10, 8, 2}, Reads: tally{4, 4, 0}, WriteP50: ms, ReadP90: 4 * ms, BulkBytes: 10},
		{Writes: tally{10, 4, 1}, Reads: tally{4, 2, 0}, WriteP50: 3 * ms, ReadP90: 6 * ms},
	})
	want := figures{
		Writes: tally{20, 12, 3}, Reads: tally{8, 6, 0}, WritesAt: map[engine.NodeID]tally{},
		WriteP50: 2 * ms, ReadP90: 5 * ms, BulkBytes: 5,
	}
	if !reflect.DeepEqual(got, want) {
		t.Errorf("%+v, want %+v", got, want)
	}
}
