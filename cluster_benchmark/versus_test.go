package main

import (
	"bytes"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

func skipWithoutCheckout(t *testing.T) {
	t.Helper()
	if out, err := exec.Command("git", "rev-parse", "--verify", "HEAD").CombinedOutput(); err != nil {
		t.Skipf("no git checkout: %v %s", err, bytes.TrimSpace(out))
	}
}

// TestVersus compares a commit with this checkout, in interleaved rounds. Building the commit takes
// most of the time.
func TestVersus(t *testing.T) {
	t.Parallel()
	skipWithoutBuilds(t)
	skipWithoutCheckout(t)
	dir, profiles := "", ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir, profiles = t.TempDir(), t.TempDir()
		args := splitArgs("versus HEAD quick --rounds 2 --clients 8 --duration 200ms --warmup 0s --store memory --net inproc --out " + dir)
		return try(append(args, "--cpuprofile", profiles)...)
	})
	if code != exitOK || stderr != "" {
		t.Fatalf("exit code %d: %s\n%s", code, stderr, stdout)
	}
	for _, want := range []string{"A  commit ", ", HEAD\n", "B  this checkout, commit ", "\nA ratio is the median of the ratios within each round", "\nput/s ", "latency by percentile"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
	_, name, _ := strings.Cut(strings.TrimSpace(stdout), "\nReport: ")
	if page, err := os.ReadFile(name); err != nil || !bytes.Contains(page, []byte("Latency histograms")) || os.Remove(name) != nil {
		t.Errorf("the output does not end with a page of histograms: %v", err)
	}
	both := saved(t, dir)
	if len(both) != 4 {
		t.Fatalf("%d results, want two rounds of two builds", len(both))
	}
	// The order alternates: the second round began with the other build.
	other, this := []result.Result{both[0], both[3]}, both[1:3]
	if other[0].Commit != this[0].Commit || other[0].Modified() != "false" || other[0].Profile != "quick" || other[0].Clients != 8 || !other[1].Safety.OK || !this[1].Safety.OK ||
		this[1].Run != other[0].Run || this[1].Round != 2 {
		t.Errorf("results are %+v and %+v", other[0], this[1])
	}
	written, _ := filepath.Glob(filepath.Join(profiles, "*", "*.pprof"))
	if len(written) != 4 || !strings.Contains(written[3], "/this-r2/") ||
		len(other[1].ProfileFiles) != 1 || filepath.Join(dir, filepath.FromSlash(other[1].ProfileFiles[0])) != written[1] {
		t.Errorf("profiles are %q, in a result %q", written, other[1].ProfileFiles)
	}
}

func TestVersusWantsARecentCommit(t *testing.T) {
	t.Parallel()
	c := checkout{".."}
	if _, err := c.git(t.Context(), "rev-parse", "--verify", oldestCommit+"^"); err != nil {
		t.Skipf("no history: %v", err)
	}
	code, _, stderr := try("versus", oldestCommit+"^", "--out", t.TempDir())
	if code != exitUsage || !strings.Contains(stderr, "from before 0.19") {
		t.Errorf("exit code %d, %q, want a refusal that names the oldest release", code, stderr)
	}
	for _, commit := range []string{oldestCommit, "HEAD"} {
		if err := c.checkNotTooOld(t.Context(), &side{commit: commit}); err != nil {
			t.Errorf("%s: %v", commit, err)
		}
	}
}

func TestBadVersus(t *testing.T) {
	t.Parallel()
	skipWithoutCheckout(t)
	dir := filepath.Join(t.TempDir(), "out")
	for args, want := range map[string]string{
		"versus":                           "versus: want a commit and, if not quick, a profile",
		"versus HEAD quick more":           "versus HEAD quick more: want a commit and, if not quick, a profile",
		"versus nonsense":                  "versus nonsense: no commit of ",
		"versus -- --all":                  "versus --all: no commit of ",
		"versus HEAD --clients 0":          "--clients 0: want ",
		"versus HEAD --json no/such":       "--json no/such: no such file or directory, want ",
		"versus HEAD --connect x:1":        `--connect: unknown flag of "versus", want one of `,
		"versus HEAD quick --fail-above x": "--fail-above x: want a number from 0 to 1000",
	} {
		code, stdout, stderr := try(append(splitArgs(args), "--out="+dir)...)
		if strings.Contains(args, "-- ") {
			code, stdout, stderr = try(splitArgs(args)...)
		}
		if code != exitUsage || stdout != "" || !strings.HasPrefix(stderr, want) || strings.Count(stderr, "\n") != 1 {
			t.Errorf("%s: exit code %d, %q, error %q, want %q", args, code, stdout, stderr, want)
		}
	}
	if left, err := os.ReadDir(dir); err == nil && len(left) > 0 {
		t.Errorf("refused comparisons left %v", left)
	}
}

// TestVersusIsCompared: the two sides are compared, and gates judge them.
func TestVersusIsCompared(t *testing.T) {
	t.Parallel()
	var stdout bytes.Buffer
	out := &output{dir: t.TempDir(), stdout: &stdout, stderr: &stdout}
	plan := setting.Defaults()
	if err := out.open(&plannedResults{plan: &plan}); err != nil {
		t.Fatal(err)
	}
	defer out.close()
	var sides []*side
	for i, name := range []string{"commit 1", "this checkout"} {
		sides = append(sides, &side{name: name, results: []result.Result{madeUp("millrace", 1, float64(1000*(i+1)))}})
	}
	if err := compareSides(sides, out, &comparison{}); err != nil || !strings.Contains(stdout.String(), "2.00x") {
		t.Errorf("%v\n%s", err, stdout.String())
	}
	var percent float64
	if err := compareSides(sides, out, &comparison{failAbove: &percent}); exitCode(err) != exitUsage {
		t.Errorf("a gate without a verdict: %v", err)
	}
	// A run that ended early passes no gate. After an interruption, the runner sets the exit code.
	limit, _ := report.ParseLimit("put/s>1")
	for interrupted, want := range map[bool]int{false: exitFailed, true: exitOK} {
		stdout.Reset()
		err := comparePart(sides, out, &comparison{limits: []report.Limit{limit}}, interrupted)
		if exitCode(err) != want || !strings.Contains(stdout.String(), "2.00x") || strings.Contains(stdout.String(), "passed") {
			t.Errorf("interrupted %t: %v\n%s", interrupted, err, stdout.String())
		}
	}
}
