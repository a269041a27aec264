package main

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/awake"
	"github.com/millrace/millrace/cluster_benchmark/measure"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/testenv"
)

func TestRustProgramsDoNotCompute(t *testing.T) {
	s := setting.Scenario{Net: setting.NetTCP, Compute: setting.Seconds(50 * time.Millisecond)}
	if err := lacks("raft-rs", s); !errors.Is(err, measure.ErrUnsupported) || !strings.Contains(err.Error(), "compute 50ms") {
		t.Errorf("raft-rs: %v", err)
	}
	if err := lacks("etcd", s); err != nil {
		t.Errorf("etcd: %v", err)
	}
}

// TestEveryProcessWithANodeComputes looks for the goroutines in the execution trace of each
// process.
func TestEveryProcessWithANodeComputes(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	binary := theProgram(t)
	// Remote clients have a process without a node.
	for connections, want := range map[string][2]int{"0": {2, 2}, "1": {2, 3}} {
		traces, out := "", ""
		var code int
		var stdout, stderr string
		// The kernel reports CPU time in ticks, and a starved process may get less than one in a
		// short run.
		for d := 200 * time.Millisecond; d < time.Minute; d *= 4 {
			code, stdout, stderr = measured(func() (int, string, string) {
				traces, out = t.TempDir(), t.TempDir()
				args := "run latency --store memory --nodes 2 --processes --compute 2ms --warmup 0s --connections " + connections
				return runBinary(t, binary, append(splitArgs(args), "--duration", d.String(), "--out", out, "--trace", traces)...)
			})
			if code != exitOK {
				break
			}
			if r := saved(t, out)[0]; r.LeaderCPU > 0 && r.FollowerCPU > 0 {
				break
			}
		}
		if code != exitOK || !strings.Contains(stdout, "computing in bursts of 2ms") || saved(t, out)[0].Compute.String() != "2ms" {
			t.Fatalf("exit code %d, %q\n%s", code, stderr, stdout)
		}
		// The goroutines make sure that each process takes time. A change of the leader leaves no
		// figures.
		if r := saved(t, out)[0]; r.Errors == 0 && (r.LeaderCPU <= 0 || r.FollowerCPU <= 0 || !strings.Contains(stdout, "follower cpu/put")) {
			t.Errorf("connections %s: the leader took %v s and the follower %v s\n%s", connections, r.LeaderCPU, r.FollowerCPU, stdout)
		}
		files, _ := filepath.Glob(filepath.Join(traces, "*.trace"))
		computing := 0
		for _, file := range files {
			if trace, _ := os.ReadFile(file); bytes.Contains(trace, []byte("compute/compute.go")) {
				computing++
			}
		}
		if got := [2]int{computing, len(files)}; got != want {
			t.Errorf("connections %s: %d of %d processes compute, want %d of %d", connections, got[0], got[1], want[0], want[1])
		}
	}
}

// TestAwakeIsASetting: it applies to every target, and results and tables name it.
func TestAwakeIsASetting(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	if err := awake.Check(); err != nil {
		if code, _, stderr := try("run", "quick", "--awake", "--out", t.TempDir()); code != exitUsage || !strings.Contains(stderr, err.Error()) {
			t.Errorf("exit code %d, %q, want a refusal with %q", code, stderr, err)
		}
		return
	}
	binary, out := withPeers(t, "etcd"), ""
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		return runBinary(t, binary, splitArgs("peers minimized --target millrace --peer etcd --nodes 1 --clients 1 --awake=false,true "+
			"--duration 100ms --warmup 0s --out "+out)...)
	})
	if code != exitOK {
		t.Fatalf("exit code %d, %q\n%s", code, stderr, stdout)
	}
	var got []string
	for _, r := range saved(t, out) {
		got = append(got, fmt.Sprint(r.Target, " ", r.Awake))
	}
	if want := []string{"millrace false", "etcd false", "millrace true", "etcd true"}; !slices.Equal(got, want) {
		t.Errorf("results are %q, want %q", got, want)
	}
	if !strings.Contains(stdout, "etcd, cores kept awake") {
		t.Errorf("the table does not name the setting:\n%s", stdout)
	}
}
