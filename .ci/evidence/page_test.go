package main

import (
	"os"
	"os/exec"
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
