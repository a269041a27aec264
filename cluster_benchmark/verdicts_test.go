package main

import (
	"encoding/json"
	"math"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
)

func TestVerdictsAsJSON(t *testing.T) {
	t.Parallel()
	never := func(results []result.Result) []result.Result { // a stall without a recovery, which JSON has no number for
		for i := range results {
			results[i].Event = "stall"
			results[i].Events = []result.Event{{Kind: "stall", Recovery: float64(i % 2)}}
		}
		return results
	}
	old, slow := resultFile(t, "old.jsonl", never(sixRounds("millrace", 1000))...), resultFile(t, "slow.jsonl", never(sixRounds("millrace", 900))...)
	code, stdout, stderr := try("compare", old, slow, "--fail-above", "10", "--limit", "put/s>1", "--verdict-json", "-")
	var got struct {
		Outcome string
		Gates   []struct {
			Gate, Outcome string
			Checks        []struct {
				Figure, Outcome string
				Needs           int `json:"rounds_needed"`
			}
		}
		Verdicts []struct {
			Source, Base, Figure, Verdict string
			Scenario                      result.Key
			Median                        *float64
			Ratio                         float64
			Interval                      []float64
		}
	}
	if err := json.Unmarshal([]byte(stdout), &got); err != nil || code != exitFailed || !strings.Contains(stderr, "B / A") {
		t.Fatalf("exit code %d, %v\n%s\n%s", code, err, stdout, stderr)
	}
	if got.Outcome != "failed" || len(got.Gates) != 2 || got.Gates[1].Gate != "--limit put/s>1" || got.Gates[1].Outcome != "passed" {
		t.Fatalf("the gates are %+v", got)
	}
	if checks := got.Gates[0].Checks; len(checks) != 2 || checks[0].Outcome != "undecided" || checks[0].Needs <= 6 || checks[1].Figure != "p99" || checks[1].Outcome != "failed" {
		t.Errorf("the checks are %+v", checks)
	}
	v, recovery := got.Verdicts[0], got.Verdicts[len(got.Verdicts)-1]
	if v.Source != "B" || v.Base != "A" || v.Figure != "put/s" || v.Verdict != "worse" || v.Scenario.Clients != 256 ||
		math.Abs(v.Ratio-0.9) > 1e-9 || len(v.Interval) != 2 || !slices.IsSorted([]float64{0.89, v.Interval[0], v.Ratio, v.Interval[1], 0.91}) {
		t.Errorf("the first verdict is %+v", v)
	}
	if recovery.Figure != "recovery" || recovery.Median != nil {
		t.Errorf("the last verdict is %+v", recovery)
	}
}

func TestVerdictsAsMarkdown(t *testing.T) {
	t.Parallel()
	const odd = "<b>|*x*\n"
	old := resultFile(t, "old.jsonl", append(sixRounds("millrace", 1000), sixRounds(odd, 1000)...)...)
	slow := resultFile(t, "slow.jsonl", sixRounds("millrace", 500)...)
	file := filepath.Join(t.TempDir(), "new", "verdict.md")
	for range 2 { // the second replaces the first
		if code, stdout, stderr := try("compare", old, slow, "--fail-above", "5", "--verdict-markdown", file); code != exitFailed ||
			!strings.Contains(stdout, "\n--fail-above 5: failed (checks: 1 undecided, 2 failed)\nVerdicts: "+file+"\n") {
			t.Fatalf("exit code %d, %s\n%s", code, stderr, stdout)
		}
	}
	text, err := os.ReadFile(file)
	for _, want := range []string{
		"### Benchmark: failed\n", "\nClients ran in the leader's process", "\n- **failed:** B: put/s 502, A 1,005 (-50.0 %, interval ",
		`- **undecided:** B: lacks this scenario of A: \<b\>\|\*x\* , 3 nodes`,
		"\n\n| | A | B | B / A | interval | verdict |\n|---|--:|--:|--:|--:|---|\n| put/s | 1,010 ±0 % | 502 ±0 % | 0.50x | 0.50–0.50 | worse |\n",
	} {
		if err != nil || strings.Count(string(text), want) != 1 {
			t.Errorf("%v, not one %q in\n%s", err, want, text)
		}
	}
	try("compare", old, slow+".missing", "--verdict-markdown", file)
	if text, err := os.ReadFile(file); err != nil || len(text) > 0 {
		t.Errorf("%v, the earlier verdicts outlived a command without any:\n%s", err, text)
	}
}

// TestBadVerdictFiles: they are refused before anything is compared, built or measured.
func TestBadVerdictFiles(t *testing.T) {
	t.Parallel()
	file, dir := resultFile(t, "old.jsonl", sixRounds("millrace", 1000)...), t.TempDir()
	compare := "compare " + file + " " + file
	for args, want := range map[string]string{
		compare + " --verdict-json " + file:                  ": the file has other content and is not overwritten, want ",
		compare + " --verdict-markdown " + dir:               ": is a directory, want ",
		compare + " --verdict-json - --csv -":                "--verdict-json -: --csv writes there, want another file",
		compare + " --verdict-json - --verdict-markdown -":   "--verdict-json -: --verdict-markdown writes there, want another file",
		"versus HEAD --json - --verdict-json - --out " + dir: "--verdict-json -: --json writes there, want another file",
	} {
		if code, stdout, stderr := try(splitArgs(args)...); code != exitUsage || stdout != "" || !strings.Contains(stderr, want) {
			t.Errorf("%s: exit code %d, %q, %q, want %q", args, code, stdout, stderr, want)
		}
	}
}

// TestFailedGateOutranksBadPage: a CI job that tolerates exit code 2 must still see the regression.
func TestFailedGateOutranksBadPage(t *testing.T) {
	t.Parallel()
	old, slow := resultFile(t, "old.jsonl", sixRounds("millrace", 1000)...), resultFile(t, "slow.jsonl", sixRounds("millrace", 500)...)
	page := filepath.Join(t.TempDir(), "missing", "page.html")
	if code, _, stderr := try("compare", old, slow, "--fail-above", "5", "--html", page); code != exitFailed || !strings.Contains(stderr, "--html") {
		t.Errorf("exit code %d, %s", code, stderr)
	}
}
