package main

import (
	"os"
	"testing"
)

func TestEachTargetHasItsPauses(t *testing.T) {
	t.Parallel()
	if _, err := os.Stat("/proc/thread-self/schedstat"); err != nil {
		t.Skip(err)
	}
	dir := ""
	code, _, stderr := measured(func() (int, string, string) {
		dir = t.TempDir()
		args := "run minimized --target millrace,ceiling-net --clients 1 --duration 200ms --warmup 50ms --rounds 1 --out"
		return try(append(splitArgs(args), dir)...)
	})
	if code != exitOK {
		t.Fatalf("exit code %d: %s", code, stderr)
	}
	for _, r := range saved(t, dir) {
		if r.Pauses == nil || r.MeterCores <= 0 {
			t.Errorf("%s: pauses %v, and the meter took %g cores", r.Measurement(), r.Pauses, r.MeterCores)
		}
	}
}
