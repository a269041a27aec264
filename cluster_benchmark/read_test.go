package main

import (
	"strings"
	"testing"

	"github.com/millrace/millrace/internal/testenv"
)

// TestRunReadsEndToEnd: each kind of read is a separate scenario with its own figures. Ceilings
// don't support reads; they are left out, and the output says so.
func TestRunReadsEndToEnd(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	dir := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		return try(splitArgs("run read-mix --target millrace,ceiling-handoff --clients 8 --warmup 100ms --store memory --net inproc --out " + dir +
			" --duration " + testenv.Pick("200ms", "400ms"))...)
	})
	if code != exitOK {
		t.Fatalf("exit code %d: %s\n%s", code, stderr, stdout)
	}
	results := saved(t, dir)
	if len(results) != 3 {
		t.Fatalf("%d results, want 3", len(results))
	}
	for i, way := range []string{"linearizable", "lease", "follower"} {
		r := results[i]
		fewReads := r.Ops+r.Reads.Ops >= 200 && r.Reads.Ops < 2*r.Ops // fewer operations don't show the mix
		if r.Read != way || r.ReadRatio != 0.9 || fewReads || r.Reads.Histogram == "" || r.Ops == 0 || !r.Safety.OK || troubled(r.Reads.Errors, r.Reads.FirstError) {
			t.Errorf("%s: %d puts, %+v, %+v", way, r.Ops, r.Reads, r.Safety)
		}
	}
	for _, want := range []string{"90 % lease", "none missed a write", "Not measured:", "ceiling-handoff, 8 clients, round 1: 90 % follower reads: not supported"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
}

// TestNothingMeasured: a run fails and leaves no file if all its targets are left out.
func TestNothingMeasured(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	code, _, stderr := try(splitArgs("run read-mix --target ceiling-handoff --clients 8 --duration 100ms --warmup 0s --read lease --out " + dir)...)
	if want := "nothing was measured: ceiling-handoff, 8 clients, round 1: 90 % lease reads: not supported\n"; code != exitFailed || stderr != want {
		t.Errorf("exit code %d, %q, want %q", code, stderr, want)
	}
}

// TestEmbeddedReadsAtARate: a read index takes a round trip, and a library without reads is left
// out.
func TestEmbeddedReadsAtARate(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	binary := withPeers(t, "hashicorp")
	for _, flags := range []string{"--read linearizable --groups 2", "--read lease", "--read follower --write-at follower"} {
		out := ""
		_, stdout, stderr := measured(func() (int, string, string) {
			out = t.TempDir()
			return runBinary(t, binary, splitArgs("peers three-zones --peer hashicorp --nodes 2 --store memory --delay 5ms --clients 8 "+
				"--rate 100 --arrivals constant --read-ratio 0.75 --rounds 1 --duration 300ms --warmup 0s --out "+out+" "+flags)...)
		})
		results := saved(t, out)
		if len(results) != 1 || !strings.Contains(stdout, "not supported") {
			t.Fatalf("%s: %d results, %q\n%s", flags, len(results), stderr, stdout)
		}
		r := results[0]
		if !r.Safety.OK || r.Reads.Ops == 0 || r.Reads.Generator.Offered < 2*r.Generator.Offered || (r.Read != "lease" && r.Reads.Latency.P50 < 4500) {
			t.Errorf("%s: %+v, %+v", flags, r.Reads, r.Safety)
		}
	}
}
