package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/measure"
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
		{[]result.Result{fine}, nil, true, broken, exitFailed, []string{"no space left"}},
		{[]result.Result{fine, bad}, nil, false, nil, exitFailed, []string{"SAFETY CHECK FAILED: millrace", "put 7 of client 3", out.results()}},
		{[]result.Result{bad}, nil, true, nil, exitFailed, []string{"put 7 of client 3"}},
		{[]result.Result{bad}, nil, true, broken, exitFailed, []string{"put 7 of client 3", "no space left"}},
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
