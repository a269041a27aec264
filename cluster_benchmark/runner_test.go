package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/spf13/cobra"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/report"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// TestUnusableOutranksInterrupted: ctrl-C does not hide failures.
func TestUnusableOutranksInterrupted(t *testing.T) {
	t.Parallel()
	out := &output{dir: t.TempDir()}
	plan := setting.Defaults()
	plan.Profile = "quick"
	if err := out.open(&plannedResults{plan: &plan}); err != nil {
		t.Fatal(err)
	}
	defer out.close()
	if err := out.save([]result.Result{{}}, true); err != nil {
		t.Fatal(err)
	}
	fine := result.Result{Key: result.Key{Target: "millrace"}, Safety: &result.Safety{OK: true}}
	bad := fine
	bad.Safety = &result.Safety{Reasons: []string{"node 2: put 7 of client 3 was acknowledged and is not applied"}}
	cutShort, unsafe := fine, bad
	cutShort.Interrupted, cutShort.Invalid, unsafe.Interrupted = true, "behind", true
	broken := errors.New("no space left on device")
	etcd := absence(setting.Scenario{Target: "etcd", Clients: 8}, 2, errors.New("port in use"))
	none := fmt.Errorf("openraft: %w", errNoProgram)
	cannot := absence(setting.Scenario{Target: "hashicorp", Clients: 8}, 1, fmt.Errorf("%w: no such store", measure.ErrUnsupported))
	for _, c := range []struct {
		results     []result.Result
		absent      []error
		interrupted bool
		failure     error
		code        int
		says        []string
	}{
		{[]result.Result{fine}, nil, false, nil, exitOK, nil},
		{[]result.Result{fine}, nil, true, nil, exitInterrupted, []string{"interrupted"}},
		{nil, nil, true, nil, exitInterrupted, nil},
		{[]result.Result{cutShort}, nil, true, nil, exitInterrupted, nil},
		{[]result.Result{unsafe}, nil, true, nil, exitFailed, []string{"put 7 of client 3"}},
		{[]result.Result{fine}, nil, true, broken, exitFailed, []string{"no space left"}},
		{[]result.Result{fine, bad}, nil, false, nil, exitFailed, []string{"SAFETY CHECK FAILED: millrace", "put 7 of client 3", out.results()}},
		{[]result.Result{bad}, nil, true, nil, exitFailed, []string{"put 7 of client 3"}},
		{[]result.Result{bad}, nil, true, broken, exitFailed, []string{"put 7 of client 3", "no space left"}},
		{[]result.Result{fine}, nil, false, usagef("undecided"), exitUsage, nil},
		{[]result.Result{bad}, nil, false, usagef("undecided"), exitFailed, []string{"put 7 of client 3", "undecided"}},
		// Missing or unsupported targets are not failures; failed targets outrank an interruption.
		{[]result.Result{fine}, []error{none, cannot}, false, nil, exitOK, nil},
		{[]result.Result{fine}, []error{none, etcd, etcd}, true, nil, exitFailed, []string{"2 measurements failed, the first: etcd, 8 clients, round 2: port in use; results: " + out.results()}},
		{nil, []error{etcd}, false, broken, exitFailed, []string{"1 measurement failed", "no space left"}},
	} {
		r := &runner{out: out, results: c.results, absent: c.absent, interrupted: c.interrupted}
		err := r.outcome(c.failure)
		if got := exitCode(err); got != c.code {
			t.Errorf("%+v: exit code %d, want %d", c, got, c.code)
		}
		for _, words := range c.says {
			if !strings.Contains(err.Error(), words) {
				t.Errorf("%+v: %q says nothing of %q", c, err, words)
			}
		}
	}
}

// madeUpRunner returns a runner of two scenarios and two targets in three rounds, with made-up
// results. It calls each before a result is returned.
func madeUpRunner(t *testing.T, out *output, each func(*result.Result)) *runner {
	t.Helper()
	plan := setting.Defaults()
	plan.Targets, plan.Clients, plan.Rounds = []string{setting.Millrace, setting.CeilingNet}, []int{4, 8}, 3
	out.dir, out.stdout, out.stderr = t.TempDir(), io.Discard, io.Discard
	r := newRunner(plan, out)
	r.make = func(_ context.Context, q measure.Request) (*result.Result, error) {
		one := &result.Result{Schema: result.Schema, Key: q.Scenario, Round: q.Round, Ops: 1000, PutPerS: 1000}
		each(one)
		return one, nil
	}
	return r
}

// TestSettingsAreInterleaved: a round is complete before the next begins, and the order rotates.
func TestSettingsAreInterleaved(t *testing.T) {
	t.Parallel()
	var order []string
	r := madeUpRunner(t, &output{}, func(one *result.Result) {
		order = append(order, fmt.Sprintf("%d:%.1s%d", one.Round, one.Target, one.Clients))
	})
	err := r.run(t.Context())
	if want := "1:m4 1:c4 1:m8 1:c8 2:c8 2:m8 2:c4 2:m4 3:m4 3:c4 3:m8 3:c8"; err != nil || strings.Join(order, " ") != want {
		t.Errorf("measured %v, %v, want %s", order, err, want)
	}
}

// TestFilesGrowDuringTheRun: a job that is killed has the scenarios that it completed. In the end,
// the files are the same as if they had been written at once, although only the second scenario
// needs the columns of overload.
func TestFilesGrowDuringTheRun(t *testing.T) {
	t.Parallel()
	out, dir := &output{}, t.TempDir()
	addFiles(&cobra.Command{}, out)
	flags := []string{"json", "csv", "benchfmt"}
	for _, flag := range flags {
		*out.files[flag] = filepath.Join(dir, flag)
	}
	made, sizes := 0, map[string]int{}
	r := madeUpRunner(t, out, func(*result.Result) {
		made++
		for _, flag := range flags {
			text, _ := os.ReadFile(out.path(flag)) // missing before the first result
			afterScenario := made > 1 && made%2 == 1
			if grew := len(text) > sizes[flag]; grew != afterScenario {
				t.Errorf("--%s has %d bytes before result %d, and had %d", flag, len(text), made, sizes[flag])
			}
			sizes[flag] = len(text)
		}
	})
	r.plan.Clients, r.plan.Capacity = []int{4}, []int{0, 1000}
	if err := r.run(t.Context()); err != nil {
		t.Fatal(err)
	}
	var csv, benchmarks strings.Builder
	saved, err := os.ReadFile(out.results())
	if err := errors.Join(err, result.WriteCSV(&csv, r.results), result.WriteBenchmarks(&benchmarks, r.results)); err != nil {
		t.Fatal(err)
	}
	for flag, want := range map[string]string{"json": string(saved), "csv": csv.String(), "benchfmt": benchmarks.String()} {
		if got, err := os.ReadFile(out.path(flag)); err != nil || string(got) != want {
			t.Errorf("--%s: %v\n%s\nwant\n%s", flag, err, got, want)
		}
	}
}

// TestInterruptionIsNoFailure: the effects of a signal do not change the exit code.
func TestInterruptionIsNoFailure(t *testing.T) {
	t.Parallel()
	limit, err := report.ParseLimit("put/s>1M")
	if err != nil {
		t.Fatal(err)
	}
	// The ceiling is cut short and so is below the engine, which is below its limit.
	r := madeUpRunner(t, &output{limits: []report.Limit{limit}}, func(one *result.Result) {
		if setting.IsCeiling(one.Target) {
			one.Interrupted, one.PutPerS = true, 1
		}
	})
	r.plan.Targets = []string{setting.Millrace, setting.CeilingHandoff}
	if err := r.run(t.Context()); exitCode(err) != exitInterrupted {
		t.Errorf("in a ceiling: %v", err)
	}

	ctx, interrupt := context.WithCancel(t.Context())
	defer interrupt()
	r = madeUpRunner(t, &output{}, func(*result.Result) { t.Error("measured after the signal") })
	r.prepare = func(context.Context) error {
		interrupt()
		return usagef("can't be built: signal: interrupt")
	}
	if err := r.run(ctx); exitCode(err) != exitInterrupted {
		t.Errorf("in a build: %v", err)
	}
	root := rootCommand(io.Discard, io.Discard)
	root.SetArgs([]string{"versus", "HEAD", "--out", t.TempDir()})
	if err := root.ExecuteContext(ctx); exitCode(err) != exitInterrupted {
		t.Errorf("in a call of git: %v", err)
	}
}

// TestTargetAboveACeilingIsMeasuredAgain: whether it stays above or not, its figures stand and the
// run passes.
func TestTargetAboveACeilingIsMeasuredAgain(t *testing.T) {
	t.Parallel()
	for again, wantRatio := range map[float64]float64{2000: 0.5, 900: 0} {
		ceilings := []float64{500, again}
		r := madeUpRunner(t, &output{}, func(one *result.Result) {
			if setting.IsCeiling(one.Target) {
				one.PutPerS, ceilings = ceilings[0], ceilings[1:]
			}
		})
		r.plan.Targets, r.plan.Clients, r.plan.Rounds = []string{setting.Millrace, setting.CeilingDisk}, []int{4}, 1
		if err := r.run(t.Context()); err != nil {
			t.Fatal(err)
		}
		all := saved(t, r.out.dir)
		if one := all[0]; len(all) != 2 || !one.OK() || one.Ratios[setting.CeilingDisk] != wantRatio || len(one.AboveCeiling) != 1 {
			t.Errorf("with a ceiling of %v in the second measurement: %+v", again, all)
		}
	}
}

func TestQuietRunNamesAPeerThatIsLeftOut(t *testing.T) {
	t.Parallel()
	r := madeUpRunner(t, &output{quiet: true, namedPeers: true}, func(*result.Result) {})
	var stderr strings.Builder
	r.out.stderr, r.absent = &stderr, []error{fmt.Errorf("etcd: %w", errNoProgram)}
	if err := r.run(t.Context()); err != nil || !strings.HasPrefix(stderr.String(), "Not measured: etcd: ") {
		t.Errorf("the run returned %v, and said %q", err, stderr.String())
	}
}

func TestSecondMeasurementIsLikeTheFirst(t *testing.T) {
	t.Parallel()
	r := madeUpRunner(t, &output{}, nil)
	r.plan.Targets, r.plan.Clients, r.plan.Rounds = []string{setting.Millrace, setting.CeilingDisk}, []int{4}, 1
	r.plan.NoStages = true
	var asked []setting.Scenario
	r.make = func(_ context.Context, q measure.Request) (*result.Result, error) {
		asked = append(asked, q.Scenario)
		one := &result.Result{Schema: result.Schema, Key: q.Scenario, Round: q.Round, Ops: 1000, PutPerS: 1000}
		one.NoStages = false // as in every result
		if setting.IsCeiling(one.Target) {
			one.PutPerS = 500
		}
		if len(asked) == 4 {
			one.Interrupted, one.Safety = true, &result.Safety{Reasons: []string{"a write is lost"}}
		}
		return one, nil
	}
	err := r.run(t.Context())
	if len(asked) != 4 || asked[3] != asked[0] || asked[2] != asked[1] {
		t.Errorf("measured %#v", asked)
	}
	if exitCode(err) != exitFailed {
		t.Errorf("a failed safety check of the second measurement ended with %v", err)
	}
}

func TestInvalidFiguresAreNoBaseline(t *testing.T) {
	t.Parallel()
	behind := result.Result{Invalid: "behind", GeneratorAtFault: true, Disturbed: "busy"}
	for baseline, want := range map[string]bool{"": false, "main": true} {
		if r := (&runner{out: &output{baseline: baseline}}); r.failsRun(behind) != want {
			t.Errorf("with the baseline %q the run fails: %v, want %v", baseline, !want, want)
		}
	}
}
