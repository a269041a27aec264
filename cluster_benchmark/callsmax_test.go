package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/testenv"
)

// TestCallsMaxEndToEnd checks that the flag reaches nodes and hosts, with a process for each or
// without: more clients than the limit allows are refused, and the safety check still passes.
func TestCallsMaxEndToEnd(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	dir := ""
	_, stdout, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		return try(splitArgs("run one-in-flight --target millrace --calls-max 0,2 --groups 1,2 --processes=false,true " +
			"--connections 0 --store memory --clients 16 --duration 200ms --warmup 0s --rounds 1 --out " + dir)...)
	})
	results := saved(t, dir)
	if len(results) != 8 || !strings.Contains(stdout, "calls-max") || !strings.Contains(stdout+stderr, "CallsMax is 2") {
		t.Fatalf("%d results: %s\n%s", len(results), stderr, stdout)
	}
	for _, r := range results {
		if (r.Errors > 0) != (r.CallsMax > 0) || !r.Safety.OK {
			t.Errorf("%v: %d errors, %+v", r.Key, r.Errors, r.Safety)
		}
	}
}

func TestOnlyMillraceHasCallsMax(t *testing.T) {
	s := setting.Scenario{Net: setting.NetTCP, CallsMax: 8}
	for _, target := range []string{"etcd", "raft-rs", setting.CeilingHandoff} {
		if err := lacks(target, s); !errors.Is(err, measure.ErrUnsupported) || !strings.Contains(err.Error(), "calls-max 8") {
			t.Errorf("%s: %v", target, err)
		}
	}
}
