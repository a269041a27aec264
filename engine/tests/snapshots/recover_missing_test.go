package snapshots

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestRecoverWithoutTheNewestSegment: the remaining node has lost the end of its log. It can't be
// opened, but the rest can become a cluster.
func TestRecoverWithoutTheNewestSegment(t *testing.T) {
	t.Parallel()
	o, _ := testbed.Kept(testbed.Options{Nodes: 1, TCP: true, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		cfg.SegmentBytes = 64 << 10
	}})
	c := testbed.Start(t, o)
	const puts = 100
	put := func(n int) string { return fmt.Sprintf("put %d %s", n, strings.Repeat("x", 2000)) }
	for n := range puts {
		c.Propose(put(n))
	}
	c.Close(1)
	survivor := engine.StoppedNode{Dir: c.Configs[1].Dir}
	whole, err := survivor.Examine()
	if err != nil || whole.Missing != nil {
		t.Fatalf("Examine of all: %v, missing %v", err, whole.Missing)
	}
	segments, err := filepath.Glob(filepath.Join(survivor.Dir, "wal", "0*"))
	if err != nil || len(segments) < 3 {
		t.Fatalf("segments %v, %v", segments, err)
	}
	newest := slices.Max(segments)
	if err := os.Remove(newest); err != nil {
		t.Fatal(err)
	}
	if _, err := engine.Open(c.Configs[1], testbed.NewRegister()); err == nil || !strings.Contains(err.Error(), newest) {
		t.Fatalf("Open: %v, want an error that names %s", err, newest)
	}

	before := testbed.Contents(t, survivor.Dir)
	rest, err := survivor.Examine()
	if err != nil || rest.Lacks != nil || rest.Missing == nil || !strings.Contains(rest.Missing.Error(), newest) {
		t.Fatalf("Examine of the rest: %v, lacks %v, missing %v, want %s", err, rest.Lacks, rest.Missing, newest)
	}
	if rest.Last.Index >= whole.Last.Index || rest.Last.Index < 10 {
		t.Errorf("the rest ends with %v, all of it with %v", rest.Last, whole.Last)
	}
	lines := &testbed.LogLines{}
	c.Configs[1] = withLogger(c.Configs[1], slog.New(slog.NewTextHandler(lines, nil)))
	machines, _ := testbed.Kept(testbed.Options{})
	r := recovered(c, 1, machines)
	if !equalFiles(before, testbed.Contents(t, survivor.Dir)) {
		t.Error("the old data have changed")
	}
	if lines.Count("end of the log is missing") != 1 {
		t.Error("no warning says that the end of the log is missing")
	}
	r.Propose("new")
	got := r.Machines[1].Datas
	left := len(got) - 1
	if left < 10 || left >= puts || got[left] != "new" {
		t.Fatalf("%d of %d puts are left", left, puts)
	}
	for n, data := range got[:left] {
		if data != put(n) {
			t.Fatalf("put %d is %.20q", n, data)
		}
	}
}

func withLogger(cfg engine.Config, logger *slog.Logger) engine.Config {
	cfg.Logger = logger
	return cfg
}
