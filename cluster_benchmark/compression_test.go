package main

import (
	"errors"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/testenv"
)

// TestCompressionEndToEnd checks that the flag reaches nodes in this process and in others, by the
// bytes that they write and send.
func TestCompressionEndToEnd(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	const payload = 4096
	dir := ""
	code, stdout, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		return try(splitArgs("run durable --target millrace --content json --compression none,zstd --processes=false,true " +
			"--clients 8 --inflight 1 --payload 4096 --duration 500ms --warmup 0s --rounds 1 --out " + dir)...)
	})
	results := saved(t, dir)
	if code != exitOK || len(results) != 4 {
		t.Fatalf("exit code %d, %d results: %s\n%s", code, len(results), stderr, stdout)
	}
	for _, r := range results {
		// Writes that were in flight at a reading distort the figures, unless there were many
		// others.
		if r.Frames < 50 {
			continue
		}
		// The leader sends each write to two followers, and zstd shrinks the events to a quarter.
		if compressed := r.WirePerPut < 1.2*payload; compressed != (r.Compression != "") || r.WirePerPut == 0 || r.DiskPerPut == 0 {
			t.Errorf("%v: %.0f bytes on disk and %.0f on the wire for each write", r.Key, r.DiskPerPut, r.WirePerPut)
		}
	}
	for _, want := range []string{"json content", "compression zstd", "cpu/put", "disk B/put", "wire B/put"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}
	for library, s := range map[string]setting.Scenario{"etcd": {Compression: "s2"}, "raft-rs": {Content: setting.ContentJSON}} {
		s.Net = setting.NetTCP
		if err := lacks(library, s); !errors.Is(err, measure.ErrUnsupported) {
			t.Errorf("%s with %v: %v", library, s, err)
		}
	}
}
