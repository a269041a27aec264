package main

import (
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/simdisk"
	"github.com/millrace/millrace/internal/testenv"
)

// TestSyncTimeHoldsInEveryPlacement: no write is faster than a sync, and all output says that the
// disks are simulated.
func TestSyncTimeHoldsInEveryPlacement(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	if err := simdisk.Check(); err != nil {
		t.Skip(err)
	}
	if _, err := simdisk.Folder(t.TempDir(), 2); err != nil {
		t.Skip(err)
	}
	for _, flags := range []string{"--wal-backend tidwall", "--connections 1 --nodes 1", "--processes=false --target ceiling-disk --nodes 1"} {
		var out, csv string
		code, stdout, stderr := measured(func() (int, string, string) {
			out, csv = t.TempDir(), filepath.Join(t.TempDir(), "csv")
			return runBinary(t, theProgram(t), splitArgs("run cloud-disk --nodes 2 --delay 0s --sync-time 5ms --clients 2 --rounds 1 "+
				"--duration 200ms --warmup 0s --out "+out+" --csv "+csv+" "+flags)...)
		})
		if code != exitOK || !strings.Contains(stdout, "simulated syncs of 5ms") {
			t.Fatalf("%s: exit code %d, %q\n%s", flags, code, stderr, stdout)
		}
		if r := saved(t, out)[0]; min(r.Latency.P50, r.SimulatedSync) < 4800 || r.Machine.Filesystem != "tmpfs" {
			t.Errorf("%s: %+v with syncs of %g µs on %s", flags, r.Latency, r.SimulatedSync, r.Machine.Filesystem)
		}
		if table, err := os.ReadFile(csv); !strings.Contains(string(table), ",sync_time_s,simulated_sync_us") {
			t.Errorf("%s: the CSV is %s, %v", flags, table, err)
		}
	}
}
