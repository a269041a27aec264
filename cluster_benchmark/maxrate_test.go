package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// findRates searches made-up targets. It returns the finder, its standard output and its error.
func findRates(t *testing.T, limit time.Duration, targets []string, probe func(q measure.Request) (result.Result, error)) (*rateFinder, string, error) {
	t.Helper()
	plan := setting.Defaults()
	plan.Targets, plan.Rate = targets, []int{rateLowest, rateHighest}
	var stdout strings.Builder
	r := newRunner(plan, &output{dir: t.TempDir(), stdout: &stdout, stderr: io.Discard})
	r.goesOn = true
	r.make = func(_ context.Context, q measure.Request) (*result.Result, error) {
		one, err := probe(q)
		if err != nil {
			return nil, err
		}
		one.Key, one.Round = q.Scenario, q.Round
		return &one, nil
	}
	f := newRateFinder(r, defaultSearch, limit)
	err := f.run(t.Context())
	return f, stdout.String(), err
}

// TestMaxRateOfSeveralTargets: the targets take turns, each gets its answer, and the file gives the
// same answers.
func TestMaxRateOfSeveralTargets(t *testing.T) {
	t.Parallel()
	queues := map[string]queue{"millrace": {400e3}, "etcd": {100e3}, "hashicorp": {500}}
	var order []string
	f, stdout, err := findRates(t, time.Hour, []string{"millrace", "etcd", "hashicorp", "raft-rs"}, func(q measure.Request) (result.Result, error) {
		s := q.Scenario
		order = append(order, s.Target)
		if s.Target == "raft-rs" {
			return result.Result{}, fmt.Errorf("%w: no open loop", measure.ErrUnsupported)
		}
		one := queues[s.Target].probe(s.Rate)
		if s.Target == "millrace" && s.Rate > 256e3 {
			lagging(&one)
			one.Invalid, one.GeneratorAtFault = "behind", true
		}
		if s.Target == "etcd" && s.Rate > 64e3 {
			one.Generator.Waited = 1
		}
		return one, nil
	})
	if want := strings.Fields("millrace etcd hashicorp raft-rs etcd hashicorp millrace millrace etcd"); err != nil || !slices.Equal(order[:len(want)], want) {
		t.Fatalf("%v, probes of %v, want %v first", err, order, want)
	}
	for _, want := range []string{
		`^Summary: .* at least 256,000/s for millrace .*\n\nHighest rate of writes with p99 below 5 ms\n`,
		`\nmillrace +at least 256,000/s +256,000/s +2.78 ms +\d+ +at 267,000/s the load generator fell behind\n`,
		`\netcd +79,500/s +79,500/s +4.88 ms +\d+ +at 83,000/s p99 was 5.88 ms\n`,
		`\nhashicorp +none +2 +at 1,000/s, the lowest rate, 50.0 % of the writes were answered\n`,
		`\n\netcd: all clients were busy .*\nNot measured:\n    raft-rs, .*no open loop\n`,
	} {
		if !regexp.MustCompile(want).MatchString(stdout) {
			t.Errorf("no %s in\n%s", want, stdout)
		}
	}
	etcd := slices.DeleteFunc(saved(t, f.out.dir), func(r result.Result) bool { return r.Target != "etcd" })
	if a := result.Sustained(etcd, *etcd[0].Goal); a.Rate() != "79,500/s" || len(result.Once(etcd)) != len(etcd) {
		t.Errorf("the file says %v, in %d results of which %d are distinct", a, len(etcd), len(result.Once(etcd)))
	}
}

// TestMaxRateFailures: a crash, a lost write and the time limit fail the run, but the answer so far
// is shown.
func TestMaxRateFailures(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		above        func(*result.Result) error // changes probes above 16,000/s
		error, table string
	}{
		"a crash": {func(*result.Result) error { return errors.New("out of memory") }, "at 64,000/s: out of memory", "at least 16,000/s"},
		"a lost write": {func(r *result.Result) error {
			r.Safety = &result.Safety{Reasons: []string{"lost"}}
			return nil
		}, "SAFETY CHECK FAILED", "millrace  not valid"},
	} {
		_, stdout, err := findRates(t, time.Hour, []string{"millrace"}, func(q measure.Request) (result.Result, error) {
			one := queue{1e6}.probe(q.Scenario.Rate)
			if one.Rate <= 16e3 {
				return one, nil
			}
			err := c.above(&one)
			return one, err
		})
		if exitCode(err) != exitFailed || !strings.Contains(err.Error(), c.error) || !strings.Contains(stdout, c.table) {
			t.Errorf("%s: %v\n%s", name, err, stdout)
		}
	}
	_, stdout, err := findRates(t, time.Nanosecond, []string{"millrace", "etcd"}, func(q measure.Request) (result.Result, error) {
		return queue{1e6}.probe(q.Scenario.Rate), nil
	})
	if exitCode(err) != exitFailed || !strings.Contains(err.Error(), "--time-limit") || !strings.Contains(stdout, "millrace: the search did not finish") {
		t.Errorf("the time limit: %v\n%s", err, stdout)
	}
}

// TestMaxRate runs the command. Any machine meets its goal, unless it is too busy to issue the
// writes.
func TestMaxRate(t *testing.T) {
	t.Parallel()
	binary, dir := withPeers(t, "etcd"), t.TempDir()
	code, stdout, stderr := runBinary(t, binary, splitArgs("max-rate --p99.9 1m --rate 200,400 --rounds 1 --processes=false --store memory --net inproc "+
		"--clients 8 --duration 200ms --warmup 0s --time-limit 1h --out "+dir+" --hgrm "+dir+"/x.hgrm")...)
	if code != exitOK || !strings.HasSuffix(stderr, "; no probe starts after 60 minutes.\n") {
		t.Fatalf("exit code %d, %s\n%s", code, stderr, stdout)
	}
	for _, want := range []string{"with p99.9 below 60000 ms\n", "\nmillrace ", "\netcd ", "hashicorp: no program at ", "x.etcd-3n-8c-1i-1b-128B-rate200-r1.hgrm"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
	if pages, _ := filepath.Glob(dir + "/*-max-rate-open-loop.html"); len(pages) != 1 || !strings.Contains(stdout, "Report: "+pages[0]) {
		t.Errorf("pages are %v\n%s", pages, stdout)
	}
}

func TestMaxRateArguments(t *testing.T) {
	t.Chdir(t.TempDir())
	if err := os.WriteFile("two.yaml", []byte("also:\n  payload: 16\n"), 0o600); err != nil {
		t.Fatal(err)
	}
	for args, want := range map[string]string{
		"--p99 5":             "--p99 5: want a time above 0 with its unit, as 5ms or 10m",
		"--p99 0s":            "--p99 0s: want a time above 0",
		"--p99 5ms --p50 1ms": "--p50: a second goal beside p99 below 5 ms, want one",
		"--rate 0,1000":       "--rate 0: want the lowest rate to try, above 0",
		"--deadline 1s":       "--deadline 1s: want 0s",
		"read-mix":            "--read-ratio 0.9: want 0, since the goal is only for writes",
		"two.yaml":            `profile two: adds scenarios with "also"`,
		"--callbacks":         "--rate 1000: want 0 beside callbacks",
	} {
		if code, stdout, stderr := try(splitArgs("max-rate " + args)...); code != exitUsage || stdout != "" || !strings.HasPrefix(stderr, want) {
			t.Errorf("%s: exit code %d, %q, want %q", args, code, stderr, want)
		}
	}
	for args, want := range map[string]string{"": "etcd\nhashicorp\ndragonboat\nraft-rs\n", "minimized --peer etcd": "etcd\n", "--groups 2 --peer dragonboat-tan": "dragonboat\n"} {
		if code, stdout, stderr := try(splitArgs("max-rate --programs " + args)...); code != exitOK || stdout != want {
			t.Errorf("--programs %s: exit code %d, %q, %q, want %q", args, code, stdout, stderr, want)
		}
	}
}
