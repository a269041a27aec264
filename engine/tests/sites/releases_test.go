package sites

import (
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/release"
)

var (
	baseFlag    = flag.String("sites.base", "", `the commits to compare with, separated by commas, or "released" for all since 0.11`)
	subjectFlag = flag.String("sites.subject", "", "the `commit` to judge instead of the checkout")
	countFlag   = flag.Uint64("sites.count", 16, "the number of sites to compare with the bases")
)

// oldestBase is 0.11. With only the newest release, each regression that was released would become
// the baseline.
const oldestBase = "9efe6f7fcae303e8e3e1bd0e10b103e0e8f52ad6"

// TestAgainstReleases fails for each random service that is clearly worse than with a base.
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
			processors <- struct{}{}
			defer func() { <-processors }()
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
	t.Logf("%s: %+v", kind, c)
	play := func(name, program string, run int) (f figures) {
		text, err := json.Marshal(c.withArrivals(run))
		if err != nil {
			t.Fatal(err)
		}
		release.Play(t, program, "-sites.play="+string(text), &f)
		if testing.Verbose() {
			t.Logf("%.8s: %+v", name, f)
		}
		return f
	}
	var runs []figures // the subject's, which serve for all bases
	for _, commit := range slices.Sorted(maps.Keys(bases)) {
		for _, line := range confirmed(func(run int) findings {
			if run == len(runs) {
				runs = append(runs, play("subject", subject, run))
			}
			return runs[run].worseThan(play(commit, bases[commit], run))
		}) {
			t.Errorf("seed %d (%s, %s at %s) is worse than with %.8s: %s", seed, kind, c.Call, c.At, commit, line)
		}
	}
	// A mistake in the calls would fail with all versions alike, and so pass the comparison.
	if runs[0].Writes.Done == 0 {
		t.Errorf("seed %d: no write succeeds", seed)
	}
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

func TestOnlyRepeatedFindingsAreConfirmed(t *testing.T) {
	got := confirmed(func(run int) findings {
		found := findings{"mostly clear": {"a", run >= 2}, "half clear": {"b", run < 3}}
		if run < confirmingRuns-1 {
			found["not every time"] = finding{"c", true}
		}
		return found
	})
	if want := []string{"mostly clear: a, a, a, a, a, a"}; !slices.Equal(got, want) {
		t.Errorf("%q, want %q", got, want)
	}
}
