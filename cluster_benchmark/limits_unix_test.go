//go:build unix

package main

import (
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/brief"
)

// underLimit runs the program with a limit of the shell's ulimit.
func underLimit(t *testing.T, limit string, args ...string) (code int, stdout, stderr string) {
	t.Helper()
	return runBinary(t, "/bin/sh", append([]string{"-c", "ulimit " + limit + ` && exec "$@"`, "sh", theProgram(t)}, args...)...)
}

// TestTooFewDescriptors: the cause is named at once, and a cluster that is not refused can be
// measured.
func TestTooFewDescriptors(t *testing.T) {
	t.Parallel()
	args := splitArgs("run latency --duration 100ms --warmup 0s --quiet")
	code, _, stderr := underLimit(t, "-n 40", args...)
	if code != exitUsage || !strings.Contains(stderr, "file descriptors, but a process may have 40") {
		t.Errorf("exit code %d, %q", code, stderr)
	}
	for more, want := range map[string]string{"--processes --clients 200 --connections 200": "--connections 200: ", "--nodes 4 --delay 1ms": "--nodes 4: "} {
		if code, _, stderr := underLimit(t, "-n 128", append(args, strings.Fields(more)...)...); code != exitUsage || !strings.HasPrefix(stderr, want) {
			t.Errorf("%s: exit code %d, %q", more, code, stderr)
		}
	}
	needed := descriptorsNeeded(setting.Scenario{Nodes: 3, Store: setting.StoreWAL, Net: setting.NetTCP})
	code, _, stderr = measured(func() (int, string, string) { return underLimit(t, "-n "+setting.Count(needed+5), args...) })
	if code != exitOK {
		t.Errorf("with a few more than the estimate of %d: exit code %d, %q", needed, code, stderr)
	}
}

// TestFullDiskKeepsCompleteResults: files that can't grow any more end with a complete result.
func TestFullDiskKeepsCompleteResults(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	copied := filepath.Join(dir, "copy.jsonl")
	code, _, stderr := underLimit(t, "-f 16", briefly("--rounds", "100", "--quiet", "--out", dir+"/out", "--json", copied)...)
	if code != exitFailed || !strings.Contains(stderr, "--json "+brief.Value(copied)+": file too large") {
		t.Errorf("exit code %d, %q", code, stderr)
	}
	if results, err := result.ReadFile(copied); err != nil || len(results) != len(saved(t, dir+"/out")) {
		t.Errorf("%d results, %v", len(results), err)
	}
}

// TestInterruptedWhileReading: commands that measure nothing also exit with 130.
func TestInterruptedWhileReading(t *testing.T) {
	t.Parallel()
	binary := theProgram(t)
	for _, command := range []string{"compare", "report"} {
		pipe := filepath.Join(t.TempDir(), "results.jsonl")
		if err := syscall.Mkfifo(pipe, 0o600); err != nil {
			t.Fatal(err)
		}
		run := exec.CommandContext(t.Context(), binary, command, pipe)
		if err := run.Start(); err != nil {
			t.Fatal(err)
		}
		writer, err := os.OpenFile(pipe, os.O_WRONLY, 0) // returns when the command reads
		if err != nil {
			t.Fatal(err)
		}
		defer writer.Close()
		if err := run.Process.Signal(os.Interrupt); err != nil {
			t.Fatal(err)
		}
		if err := run.Wait(); run.ProcessState.ExitCode() != exitInterrupted {
			t.Errorf("%s: %v, want exit code %d", command, err, exitInterrupted)
		}
	}
}
