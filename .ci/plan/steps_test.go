package main

import (
	"os/exec"
	"regexp"
	"strings"
	"testing"
)

// TestSteps runs small scripts with the functions that .ci/run uses to follow the plan.
func TestSteps(t *testing.T) {
	const plan = "first\tnote 1\nsecond\tnote 2\nthird\tnote 3\nfourth\tnote 4\n"
	const note = `note() { echo "$1" >>"$work/notes"; }; notes() { sort "$work/notes" | paste -sd ' '; }; `
	for name, c := range map[string]struct {
		script string
		code   int
		want   string // the end of the output
	}{
		"each check runs once, however late": {
			note + `SECONDS=86400; run_plan 2; notes`, 0,
			"1 2 3 4\n==> passed after Ns: no tests run",
		},
		"a check that runs alone waits for the others": {
			`printf 'a\tnote 1\talone\nb\tnote 2\nc\tnote 3\n' >"$work/plan"; ` +
				note + `run_plan 2; notes; tail -n 1 "$work/notes"`, 0,
			"1 2 3\n1\n==> passed after Ns: no tests run",
		},
		"failure of a check that runs alone": {
			`printf 'a\tfalse\talone\nb\ttrue\n' >"$work/plan"; run_plan 2`, 1,
			"FAILED after Ns in step 'a' (exit code 1): no tests run",
		},
		"failure in the middle of a check": {
			`note() { echo "output $1"; [ "$1" != 2 ]; echo "went on"; }; run_plan 1`, 1,
			"second: FAILED\noutput 2\n==> FAILED after Ns in step 'second' (exit code 1): no tests run",
		},
		"a run of all checks goes on after a failure": {
			`everything=yes; note() { [ $(($1 % 2)) = 1 ]; }; run_plan 1`, 1,
			"FAILED after Ns in step 'second,fourth' (exit code 1): no tests run",
		},
		"notes from the background": {
			`f() { left_out a; }; start_background f; join_background; left_out c`, 0,
			"passed after Ns: no tests run; left out: a, c",
		},
		"failure in the background": {
			`f() { step lint; (exit 7); step next; }; start_background f; join_background`, 7,
			"FAILED after Ns in step 'lint' (exit code 7): no tests run",
		},
		"a skipped test has its own reason": {
			`go() { printf '%s\n' "=== CONT  TestA/b" "    a_test.go:1: no disk" "=== NAME  TestC" "    c_test.go:2: a remark" ` +
				`"    --- SKIP: TestA/b (0s)" $'ok  \ta'; }; summarized ./...`, 0,
			"skipped TestA/b: no disk\n0 passed, 0 failed, 1 skipped\n==> passed after Ns: no tests run",
		},
		"cases that don't apply are counted apart": {
			`go() { for why in "LogConfig.Forgets is set" "LogPlace.Fail is nil" "*kv.store is not OnDisk" "Apply blocks"; do ` +
				`printf '%s\n' "=== RUN   TestA/b" "    suite.go:1: $why" "    --- SKIP: TestA/b (0s)"; done; printf 'ok  \ta\n'; }; summarized ./...`, 0,
			"a\nskipped TestA/b: Apply blocks\n0 passed, 0 failed, 1 skipped, 3 not applicable\n==> passed after Ns: no tests run",
		},
		"failure of tests": {
			`go() { echo "--- PASS: TestA (0s)"; echo "--- FAIL: TestB (0s)"; return 1; }; step tests; summarized ./...`, 1,
			"1 passed, 1 failed, 0 skipped\n==> FAILED after Ns in step 'tests' (exit code 1): no tests run",
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			script := `set -euo pipefail; source .ci/lib/steps.sh; printf %s "$1" >"$work/plan"; ` +
				c.script + "; complete=yes"
			bash := exec.Command("bash", "-c", script, "bash", plan)
			bash.Dir = "../.."
			out, err := bash.Output()
			got := regexp.MustCompile(`after \d+s`).ReplaceAllString(string(out), "after Ns")
			if bash.ProcessState.ExitCode() != c.code || !strings.HasSuffix(got, c.want+"\n") {
				t.Errorf("%v:\n%swant exit code %d and at the end:\n%s", err, got, c.code, c.want)
			}
		})
	}
}
