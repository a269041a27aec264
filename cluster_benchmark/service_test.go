package main

import (
	"errors"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/internal/testenv"
)

// TestServiceEndToEnd runs both rows, with a process per node and in one. The safety check passes
// only if the result has the books of every node's clients.
func TestServiceEndToEnd(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	file := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		file = filepath.Join(t.TempDir(), "all.jsonl")
		return try(splitArgs("run service --processes=true,false --store memory --clients 8 --duration 300ms --warmup 0s --rounds 1" +
			" --out " + filepath.Dir(file) + " --json " + file)...)
	})
	results, err := result.ReadFile(file)
	if code != exitOK || err != nil || len(results) != 4 {
		t.Fatalf("exit code %d, %d results, %v: %s\n%s", code, len(results), err, stderr, stdout)
	}
	for i, r := range results {
		if !r.WritesAnywhere() || r.Sessions != (i >= 2) || r.GOGC != 100 || r.Overload != nil || !r.Safety.OK {
			t.Errorf("%v: GOGC %d, %+v, %+v", r.Key, r.GOGC, r.Overload, r.Safety)
		}
		var inSeries uint64
		for _, interval := range r.Series {
			inSeries += interval.Ops
		}
		if inSeries != r.Ops || uint64(result.Decode(r.Histogram).TotalCount()) < r.Ops {
			t.Errorf("%v: %d writes, %d in the series, %d in the histogram", r.Key, r.Ops, inSeries, result.Decode(r.Histogram).TotalCount())
		}
		for _, n := range r.NodeDetails {
			if n.ID > 1 && n.GOGC != 100 { // node 1 shares its process with other tests
				t.Errorf("%v: node %d has GOGC %d", r.Key, n.ID, n.GOGC)
			}
		}
	}
	if !strings.Contains(stdout, "writes at any node") || strings.Contains(stdout, "offered/s") {
		t.Errorf("want the table of a closed loop at any node:\n%s", stdout)
	}
	plain, sessions := results[0].Key, results[2].Key
	sessions.Net = plain.Net
	if err := errors.Join(lacks("etcd", plain), lacks("dragonboat-tan", plain)); err != nil {
		t.Error(err)
	}
	for _, err := range []error{lacks("hashicorp", plain), lacks("raft-rs", plain), lacks("etcd", sessions)} {
		if !errors.Is(err, measure.ErrUnsupported) {
			t.Errorf("%v, want that the library is left out", err)
		}
	}
}
