package main

import (
	"errors"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/testenv"
)

// TestWritesAtAFollowerEndToEnd: tables, results and CSV say where the clients wrote, and writes at
// the leader keep the key of older results. Targets without forwarding are left out.
func TestWritesAtAFollowerEndToEnd(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	dir, csv := "", ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir, csv = t.TempDir(), filepath.Join(t.TempDir(), "x.csv")
		return try(splitArgs("run minimized --write-at leader,follower --groups 3 --clients 8 --payload 16 --duration 300ms --warmup 0s --out " + dir + " --csv " + csv)...)
	})
	if code != exitOK {
		t.Fatalf("exit code %d: %s\n%s", code, stderr, stdout)
	}
	results := saved(t, dir)
	if len(results) != 2 {
		t.Fatalf("%d results, want 2", len(results))
	}
	for i, at := range []string{"", setting.WriteAtFollower} {
		if r := results[i]; r.WriteAt != at || r.Ops == 0 || !r.Safety.OK {
			t.Errorf("write_at %q, want %q: %d writes, %+v", r.WriteAt, at, r.Ops, r.Safety)
		}
	}
	for _, want := range []string{"writes at the leader", "writes at the follower"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
	if text, err := os.ReadFile(csv); err != nil || !strings.Contains(string(text), ",write_at\n") || !strings.HasSuffix(string(text), ",follower\n") {
		t.Errorf("%v, no column write_at in\n%s", err, text)
	}

	if err := lacks("etcd", results[1].Key); !errors.Is(err, measure.ErrUnsupported) {
		t.Errorf("another library: %v", err)
	}
	_, stdout, stderr = try(splitArgs("run minimized --write-at follower --target ceiling-handoff --clients 1 --out " + t.TempDir())...)
	if want := "not supported: write-at follower"; !strings.Contains(stdout+stderr, want) {
		t.Errorf("a ceiling: no %q in\n%s%s", want, stdout, stderr)
	}
}
