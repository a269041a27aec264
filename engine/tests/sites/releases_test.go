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
	baseFlag    = flag.String("sites.base", "", `the commits to compare with, separated by commas, or "released" for all since 0.11`)
	subjectFlag = flag.String("sites.subject", "", "the `commit` to judge instead of the checkout")
	countFlag   = flag.Uint64("sites.count", 16, "the number of sites to compare with the bases")
	runsFlag    = flag.Int("sites.runs", 0, "the runs of each site with each version, if not the usual")
)

// oldestBase is 0.11. With only the newest release, each regression that was released would become
// the baseline.
const oldestBase = "9efe6f7fcae303e8e3e1bd0e10b103e0e8f52ad6"

const version12 = "91351bea8665222d51586da721a57601dc3281b5"

// likeVersion17 has 0.13 to 0.16. Their means are those of 0.17 within the scatter, so sites that
// need several runs leave them out, which halves the cost of those sites.
var likeVersion17 = []string{
	"d7112318243e3f862cb139ead88b572deb358f8d",
	"cce348cbdaf35999a999324494739bcc7bc92a33",
	"9139bc97d5a9b9197524a2543d7e96ab25188ea2",
	"bde986e43422bc2fe46468393ad235af0143ecf1",
}

// acceptedLoss is a figure of one site that is known to be worse than with a release.
type acceptedLoss struct {
	seed uint64
	base string
	// figure is the name that [figures.worseThan] gives to the result of shareOf.
	figure  string
	shareOf func(figures) float64
	// share and baseShare are the means that were measured.
	share, baseShare float64
	// worst is the mean beyond which the loss has grown. It replaces the comparison with the base's
	// runs, whose scatter would hide a further loss.
	worst float64
}

var acceptedLosses = []acceptedLoss{
	{ // A far follower competes with the other nodes for a full disk.
		seed: 3, base: version12, figure: successesAt(3),
		shareOf: func(f figures) float64 { return f.WritesAt[3].done() },
		share:   0.45, baseShare: 0.60, worst: 0.38,
	},
	{ // A pool at a follower overloads a disk. Every release since 0.12 has this loss.
		seed: 5, base: oldestBase, figure: "unknown writes",
		shareOf: func(f figures) float64 { return f.Writes.unknown() },
		share:   0.035, baseShare: 0.017, worst: 0.06,
	},
}

// judge returns a finding that is clear if the loss has grown.
func (a acceptedLoss) judge(now figures) finding {
	got := a.shareOf(now)
	hasGrown := got < a.worst
	if a.share > a.baseShare { // less is better
		hasGrown = got > a.worst
	}
	values := fmt.Sprintf("%.1f %%; accepted are %.1f against %.1f %%", 100*got, 100*a.share, 100*a.baseShare)
	return finding{values: values, isClear: hasGrown}
}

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

// TestAgainstReleases fails for each random service whose mean is clearly worse than with a base.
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
	commits := strings.Split(*baseFlag, ",")
	if *baseFlag == "released" {
		all := release.List(t, checkout)
		commits = all[slices.Index(all, oldestBase):]
	}
	bases := map[string]string{}
	for _, commit := range commits {
		bases[commit] = buildWith(t, checkout, commit)
	}

	for seed := *seedFlag; seed < *seedFlag+*countFlag; seed++ {
		t.Run(fmt.Sprint(seed), func(t *testing.T) {
			t.Parallel()
			compareVersions(t, seed, subject, bases)
		})
	}
}

// buildWith returns a program that has TestPlay, with the engine of a commit. It has only the files
// that TestPlay needs, so all others may use a newer API than that of [oldestBase].
func buildWith(t *testing.T, checkout, commit string) string {
	const folder = "engine/tests/sites"
	overlay := release.Overlay(t, checkout, commit, folder, "internal/release", "internal/site", "internal/testenv")
	files := []string{"main_test.go", "scenario_test.go", "clients_test.go", "figures_test.go"}
	if release.Command(t, checkout, nil, "git", "rev-list", "-1", commit, "--", "engine/sessionpool.go") != "" {
		files = append(files, "clients_pool_test.go")
	}
	return release.BuildTest(t, filepath.Join(checkout, folder), overlay, files...)
}

// compareVersions runs a service with the subject's program, and with that of each base commit.
func compareVersions(t *testing.T, seed uint64, subject string, bases map[string]string) {
	kind, c := drawService(seed)
	runs := runsOf(seed)
	t.Logf("%s, %d runs: %+v", kind, runs, c)
	commits := slices.Sorted(maps.Keys(bases))
	if runs > 1 && *baseFlag == "released" {
		commits = slices.DeleteFunc(commits, func(id string) bool { return slices.Contains(likeVersion17, id) })
	}
	var now figures
	means := make([]figures, len(commits))
	// The versions run in parallel, or the site with the most runs would leave processors idle.
	played := t.Run("play", func(t *testing.T) {
		runParallel(t, "subject", func(t *testing.T) { now = c.playMean(t, subject, runs) })
		for i, commit := range commits {
			name := fmt.Sprintf("%.8s", commit)
			runParallel(t, name, func(t *testing.T) { means[i] = c.playMean(t, bases[commit], runs) })
		}
	})
	if !played {
		return
	}
	// A mistake in the calls would fail with all versions alike, and so pass the comparison.
	if now.Writes.Done == 0 {
		t.Errorf("seed %d: no write succeeds", seed)
	}
	for i, commit := range commits {
		for _, line := range regressions(seed, commit, now, means[i]) {
			t.Errorf("seed %d (%s, %s at %s) is worse than with %.8s: %s",
				seed, kind, c.Call, c.At, commit, line)
		}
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

// regressions returns a line for each mean that is worse than the base's by more than its margin,
// and for each accepted loss that has grown.
func regressions(seed uint64, commit string, now, base figures) (lines []string) {
	found := now.worseThan(base)
	for _, a := range acceptedLosses {
		if a.seed == seed && a.base == commit {
			found[a.figure] = a.judge(now)
		}
	}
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
		commit    string
		now, base figures
		want      int
	}{
		"one bad run":             {oldestBase, mean(10, 70, 70), mean(60, 60, 60), 0},
		"one good run":            {oldestBase, mean(61, 10, 10), mean(60, 60, 60), 1},
		"accepted loss":           {version12, mean(45), mean(90), 0},
		"accepted loss has grown": {version12, mean(35), mean(60), 1},
		"loss to another base":    {oldestBase, mean(45), mean(90), 1},
	} {
		if got := regressions(3, c.commit, c.now, c.base); len(got) != c.want {
			t.Errorf("%s: %q, want %d regressions", name, got, c.want)
		}
	}
}

func TestAcceptedUnknownWritesMustNotGrow(t *testing.T) {
	unknown := func(n int) figures { return figures{Writes: tally{1000, 500, n}} }
	if got := regressions(5, oldestBase, unknown(40), unknown(17)); len(got) != 0 {
		t.Errorf("%q, want no regression", got)
	}
	if got := regressions(5, oldestBase, unknown(65), unknown(17)); len(got) != 1 {
		t.Errorf("%q, want one regression", got)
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
