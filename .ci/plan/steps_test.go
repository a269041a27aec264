package main

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestSteps runs small scripts with the functions that .ci/run uses to follow the plan.
func TestSteps(t *testing.T) {
	const plan = "touched\tcrash tests\twal -thorough\n" +
		"later\tfuzzers\tcodec -fuzz A\nturn\tfuzzers\tcodec -fuzz B\nlater\tfuzzers\tcodec -fuzz C\n" +
		"later\tRust\t\nturn\tbrowser\t\n"
	const postponed = "; left for another turn: 2 of 3 fuzzers, Rust"
	for name, c := range map[string]struct {
		script string
		code   int
		want   string // the end of the output
	}{
		"choices": {
			`chosen_tests; for c in Rust browser "crash tests"; do if chosen "$c"; then echo "$c"; fi; done`, 0,
			"wal -thorough\ncodec -fuzz B\nbrowser\ncrash tests\n==> passed after Ns: no tests run" + postponed,
		},
		"unknown check": {
			`if chosen Java; then :; fi`, 2,
			"FAILED after Ns in step 'start' (exit code 2): no tests run" + postponed,
		},
		"notes from the background": {
			`f() { left_out a; postpone b; }; start_background f; join_background; left_out c`, 0,
			"passed after Ns: no tests run; left out: a, c" + postponed + ", b",
		},
		"failure in the background": {
			`f() { step lint; (exit 7); step next; }; start_background f; join_background`, 7,
			"FAILED after Ns in step 'lint' (exit code 7): no tests run" + postponed,
		},
		"failure of tests": {
			`go() { echo "--- PASS: TestA (0s)"; echo "--- FAIL: TestB (0s)"; return 1; }; step tests; summarized ./...`, 1,
			"1 passed, 1 failed, 0 skipped\n==> FAILED after Ns in step 'tests' (exit code 1): no tests run" + postponed,
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script := `set -euo pipefail; source .ci/lib/steps.sh; use_plan "$1"; ` + c.script + "; complete=yes"
			bash := exec.Command("bash", "-c", script, "bash", strings.TrimSuffix(plan, "\n"))
			bash.Dir = "../.."
			out, err := bash.Output()
			got := regexp.MustCompile(`after \d+s`).ReplaceAllString(string(out), "after Ns")
			if bash.ProcessState.ExitCode() != c.code || !strings.HasSuffix(got, c.want+"\n") {
				t.Errorf("%v:\n%swant exit code %d and at the end:\n%s", err, got, c.code, c.want)
			}
		})
	}
}
