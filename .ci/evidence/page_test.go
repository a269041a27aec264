package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestProgressIsNotAddedUp: squeeze keeps a line of progress if another kind of line follows it.
func TestProgressIsNotAddedUp(t *testing.T) {
	o := &output{text: squeeze(`45 seeds, 0 failed: 0.2 virtual hours; 160 entries committed, 80 acknowledged
seed 52 is abandoned: different imports
2000 seeds, 0 failed: 8.0 virtual hours; 5800 entries committed, 2900 acknowledged
injected: kill 1 power-cut 2 all-down 3 reversion 4 set-back 5
`)}
	want := []string{"2,000 seeds", "8 h simulated", "5,800", "2,900", "6", "9"}
	if got := simulated(o); !slices.Equal(got, want) || o.missing != nil {
		t.Errorf("%q, %v; want %q", got, o.missing, want)
	}
}

func TestRunsAreAddedUp(t *testing.T) {
	const run = `=== RUN   TestSeeds
5 seeds, 0 failed: 0.2 virtual hours; 16 entries committed, 8 acknowledged
100 seeds, 0 failed: 4.0 virtual hours; 200 entries committed, 50 acknowledged
injected: kill 1 reversion 2
`
	o := &output{text: run + run}
	want := []string{"200 seeds", "8 h simulated", "400", "100", "2", "4"}
	if got := simulated(o); !slices.Equal(got, want) || o.missing != nil || o.failed() {
		t.Errorf("%q, %v; want %q", got, o.missing, want)
	}
	if o.text = run + "--- FAIL: TestSeeds (1.00s)\n" + run; !o.failed() {
		t.Error("a run that passed hides one that failed")
	}
}

// TestExceptionsKeepTheirColumn: the second ending has reasons that the first one lacks.
func TestExceptionsKeepTheirColumn(t *testing.T) {
	x := &exceptions{counts: map[exceptionCell]float64{}}
	x.add(&step{title: "plain"}, &output{text: "exception: both: 1\nexception: both: 2\n"})
	x.add(&step{title: "lasting"}, &output{text: "exception: second: 4\nexception: both: 0\n"})
	if want := "| both | 3 | 0 |\n| second |  | 4 |\n"; !strings.HasSuffix(x.String(), want) {
		t.Errorf("got\n%swant it to end with\n%s", x, want)
	}
}

func TestRemovedBugsAreNotClaimed(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.MkdirAll(plantedFolder, 0o755); err != nil {
		t.Fatal(err)
	}
	if err := os.WriteFile(filepath.Join(plantedFolder, "kept.txt"), nil, 0o644); err != nil {
		t.Fatal(err)
	}
	o := &output{text: `x: 2 of 2 planted bugs, each looked for in 10 seeds
x: kept in wal/a.go: found by seed 3
x: gone in codec/b.go: found by seed 7
`}
	got := o.bugs()
	if !strings.Contains(got, "1 of the 1 planted") || !strings.Contains(got, "1 bug removed") || strings.Contains(got, "codec") {
		t.Errorf("want only the bug that is kept, got\n%s", got)
	}
}

func TestFailedRunReplacesOneThatPassed(t *testing.T) {
	t.Chdir(t.TempDir())
	for _, args := range []string{"init", "-c user.name=a -c user.email=a@example.org -c commit.gpgsign=false commit --allow-empty -m first"} {
		if out, err := exec.Command("git", strings.Fields(args)...).CombinedOutput(); err != nil {
			t.Skipf("needs git: %v: %s", err, out)
		}
	}
	if err := os.MkdirAll(folder, 0o755); err != nil {
		t.Fatal(err)
	}
	s := step{"trial", "a trial", "git rev-parse --quiet --verify", func(*output) []string { return []string{"passed"} }}
	for _, c := range [][2]string{{"HEAD", "passed"}, {"nothing", "**failed**"}} {
		if err := s.run(c[:1]); err != nil {
			t.Fatal(err)
		}
		o, err := s.output()
		if err != nil {
			t.Fatal(err)
		}
		if line, err := s.show(o); err != nil || !strings.Contains(line, c[1]) {
			t.Errorf("got %q, %v; want %s", line, err, c[1])
		}
	}
}
