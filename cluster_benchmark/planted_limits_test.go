package main

import (
	"os"
	"runtime"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/simdisk"
	"github.com/millrace/millrace/cluster_benchmark/workload"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testenv"
)

// plantedLimit names the variable that makes the test binary register a workload with a limit.
const plantedLimit = "MILLRACE_TEST_LIMIT"

func init() {
	if os.Getenv(plantedLimit) != "" {
		workload.Register(workload.Workload{Name: "planted", New: openRejecting, Commands: workload.Lines([]byte("a\n"))})
	}
}

// rejecting rejects each command, at the pace of another state machine.
type rejecting struct{ pace *safety.Machine }

func openRejecting(string) (engine.StateMachine, error) {
	r := rejecting{safety.NewMachine(0, 0)}
	switch os.Getenv(plantedLimit) {
	case "apply":
		r.pace.Throttle(200)
	case "processors":
		// Goroutine: uses all spare processor time; ends with its process.
		go func() {
			for {
				runtime.Gosched()
			}
		}()
	}
	return r, nil
}

func (r rejecting) Apply(entries []engine.Entry, results []engine.Result) error {
	for i := range results {
		results[i].Data = []byte("bad command")
	}
	return r.pace.Apply(entries, results)
}

func TestPlantedLimitIsNamed(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	cases := []struct {
		plant, flags string
		want         result.Limit
	}{
		{"apply", "--clients 32", result.LimitApply},
		{"apply", "--clients 64 --groups 2", result.LimitApply},
		{"disk", "--clients 64 --sync-time 100ms", result.LimitDisk},
		{"disk", "--clients 64 --sync-time 100ms --groups 2", result.LimitDisk},
		{"processors", "--clients 64 --gomaxprocs 1", result.LimitProcessors},
		{"flight", "--clients 1", result.LimitInFlight},
		{"flight", "--clients 64 --delay 100ms", result.LimitInFlight},
	}
	for _, c := range cases {
		for _, flags := range []string{c.flags, c.flags + " --processes"} {
			t.Run(c.plant+" "+flags, func(t *testing.T) {
				r := measurePlanted(t, c.plant, flags)
				if a := r.Answers; a == nil || !slices.Equal(a.Commonest, []own.Answer{{Text: "bad command", Count: a.Sampled}}) {
					t.Errorf("answers %+v, want only rejections", a)
				}
				b, ok := result.Groups([]result.Result{r})[0].Bottleneck()
				t.Logf("%+v", b)
				switch {
				case !ok:
					t.Fatal("the result has no shares")
				case b.Limit == c.want:
				case (c.plant == "processors" || c.plant == "flight") && b.InFlight > 1 && (b.Others >= 0.1 || r.Machine.CPULimit > 0):
					// The other plants hold however busy the machine is.
					t.Skip("other work on the machine has added a limit of its own")
				default:
					t.Errorf("limit %d, want %d", b.Limit, c.want)
				}
			})
		}
	}
}

func measurePlanted(t *testing.T, plant, flags string) result.Result {
	t.Helper()
	if plant == "disk" {
		if err := simdisk.Check(); err != nil {
			t.Skip(err)
		}
		if _, err := simdisk.Folder(t.TempDir(), 3); err != nil {
			t.Skip(err)
		}
	}
	var out string
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		args := []string{playedWorkload + "=unregistered", plantedLimit + "=" + plant, theProgram(t), "run", "durable", "--out", out}
		return runBinary(t, "env", append(args, strings.Fields("--inflight 1 --warmup 100ms --duration 700ms "+flags)...)...)
	})
	if code != exitOK {
		t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
	}
	return saved(t, out)[0]
}
