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
		"a remembered check does not run": {
			`printf 'a\tfalse\tremembered\nb\tnote 2\n' >"$work/plan"; ` + note + `run_plan 2; notes`, 0,
			"2\n==> passed after Ns: no tests run; checks remembered: 1",
		},
		"only a whole check that has passed is remembered": {
			note + `planner() { note "$2"; }; touch "$work/start"; everything=yes; ` +
				`expected() { echo "skipped TestA: only TestScenes runs it"; }; rootless() { expected; echo "skipped TestB: needs root"; }; ` +
				`printf '%s\t%s\n' a true b expected c rootless d 'left_out x' e false >"$work/plan"; (run_plan 1) || notes`, 0,
			"a b\n==> passed after Ns: no tests run; left out: x",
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
			out, code := runSteps(c.script, plan)
			got := regexp.MustCompile(`after \d+s`).ReplaceAllString(times.ReplaceAllString(out, ""), "after Ns")
			if code != c.code || !strings.HasSuffix(got, c.want+"\n") {
				t.Errorf("exit code %d:\n%swant exit code %d and at the end:\n%s", code, got, c.code, c.want)
			}
		})
	}
}

// times matches the table of times.
var times = regexp.MustCompile(`==> steps and checks by time.*\n( *\d+s  .*\n)+`)

// TestTimes moves the clock in steps of thousands of seconds, so that real time changes no order.
func TestTimes(t *testing.T) {
	t.Parallel()
	const script = `SECONDS=1000; step long; SECONDS=9000; step short; lint() { step lint; SECONDS=14000; }; ` +
		`start_background lint; join_background; SECONDS=11000; step checks; run_plan 1`
	out, _ := runSteps(script, "a\tfalse\n")
	want := regexp.MustCompile(`s  check: a \(failed\)\n(.*checks\n)?  1...s  start\n  [12]...s  short\n  [45]...s  lint\n  [78]...s  long\n==> FAILED`)
	if !want.MatchString(out) {
		t.Errorf("got:\n%swant a match of %s", out, want)
	}
}

// runSteps runs a script with the functions of .ci/run and a plan.
func runSteps(script, plan string) (out string, code int) {
	script = `set -euo pipefail; source .ci/lib/steps.sh; source .ci/lib/memory.sh; printf %s "$1" >"$work/plan"; ` +
		script + "; complete=yes"
	bash := exec.Command("bash", "-c", script, "bash", plan)
	bash.Dir = "../.."
	text, _ := bash.Output() // the exit code tells
	return string(text), bash.ProcessState.ExitCode()
}
