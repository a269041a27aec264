package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

// TestRunGroupsEndToEnd: each number of groups is a separate scenario, with its own files. Ceilings
// have no groups; they are left out, and the output says so.
func TestRunGroupsEndToEnd(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	dir, histograms := "", ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir, histograms = t.TempDir(), t.TempDir()
		return try(splitArgs("run minimized --groups 1,4 --target millrace,ceiling-handoff --clients 8 --payload 16 --read-ratio 0.3 --duration 400ms --warmup 100ms --out " +
			dir + " --hgrm " + filepath.Join(histograms, "x.hgrm"))...)
	})
	if code != exitOK {
		t.Fatalf("exit code %d: %s\n%s", code, stderr, stdout)
	}
	results := saved(t, dir)
	if len(results) != 2 {
		t.Fatalf("%d results, want 2", len(results))
	}
	for i, groups := range []int{1, 4} {
		if r := results[i]; r.Groups != groups || r.Ops == 0 || r.Reads.Ops == 0 || !r.Safety.OK || len(r.Safety.Applied) != 3 || r.Safety.Applied[0]-r.Safety.Acknowledged > r.Safety.Unknown || troubled(r.Errors, r.FirstError) {
			t.Errorf("%d groups, want %d: %d puts, %+v", r.Groups, groups, r.Ops, r.Safety)
		}
	}
	for _, want := range []string{"groups ", "Not measured:", "ceiling-handoff, 8 clients, round 1: 4 groups: not supported"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
	for _, groups := range []string{"1", "4"} {
		if _, err := os.Stat(filepath.Join(histograms, "x.millrace-3n-8c-1i-1b-16B-groups"+groups+"-r1.hgrm")); err != nil {
			t.Error(err)
		}
	}
}
