package main

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/simdisk"
	"github.com/millrace/millrace/cluster_benchmark/workload"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/testenv"
)

// plantedLimit names the variable that makes the test binary register a workload with a limit.
const plantedLimit = "MILLRACE_TEST_LIMIT"

func init() {
	plant := os.Getenv(plantedLimit)
	if plant == "" {
		return
	}
	command := []byte("a")
	if strings.HasPrefix(plant, "large") { // so that a snapshot is soon due
		command = bytes.Repeat(command, 128<<10)
	}
	workload.Register(workload.Workload{Name: "planted", New: openRejecting, Commands: workload.Lines(command)})
}

// rejecting rejects each command, at the pace of another state machine.
type rejecting struct {
	*safety.Machine
	last codec.LogID
}

func openRejecting(dir string) (engine.StateMachine, error) {
	r := &rejecting{Machine: safety.NewMachine(0, 0)}
	switch os.Getenv(plantedLimit) {
	case "apply":
		r.Throttle(200)
	case "follower":
		if strings.Contains(filepath.Base(filepath.Dir(dir)), "3") {
			r.Throttle(200)
		}
	case "large-snapshot":
		return slowSnapshot{r}, nil
	case "large-sync":
		return slowSync{r}, nil
	}
	return r, nil
}

func (r *rejecting) Apply(entries []engine.Entry, results []engine.Result) error {
	for i := range results {
		results[i].Data, r.last = []byte("bad command"), entries[i].ID
	}
	return r.Machine.Apply(entries, results)
}

// workForSixSeconds is the cost of a slow Snapshot or Sync: that of six entries at a capacity of
// one.
func workForSixSeconds() {
	m := safety.NewMachine(0, 0)
	m.Throttle(1)
	_ = m.Apply(make([]engine.Entry, 6), nil) // it never fails
}

type slowSnapshot struct{ *rejecting }

func (s slowSnapshot) Snapshot() (contract.SnapshotSource, error) {
	workForSixSeconds()
	return s.rejecting.Snapshot()
}

type slowSync struct{ *rejecting }

func (slowSync) Applied() (codec.LogID, error) { return codec.LogID{}, nil }

func (s slowSync) Sync() (codec.LogID, error) {
	workForSixSeconds()
	return s.last, nil
}

// planting is a value of [plantedLimit], and flags.
type planting struct{ plant, flags string }

// TestPlantedLimitIsNamed plants limits that are large enough to hold on a busy machine. Those of
// the processors can't be, so package result judges recorded runs of them.
func TestPlantedLimitIsNamed(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	// The first snapshot is due after 32 MiB. A busy machine needs over two seconds for those, and
	// the stall must still take a third of the run.
	const large = "--clients 16 --duration 6s"
	for _, c := range []struct {
		planted, relieved planting // the latter's flags override the former's
		want              result.Limit
	}{
		{planting{"apply", "--clients 32"}, planting{"none", ""}, result.LimitApply},
		{planting{"apply", "--clients 64 --groups 2"}, planting{"none", ""}, result.LimitApply},
		{planting{"none", "--sync-time 100ms"}, planting{"none", "--sync-time 10ms"}, result.LimitDisk},
		{planting{"none", "--sync-time 100ms --groups 2"}, planting{"none", "--sync-time 10ms"}, result.LimitDisk},
		{planting{"follower", "--sync-time 100ms --duration 1500ms"}, planting{"follower", "--sync-time 25ms --duration 500ms"}, result.LimitDisk},
		{planting{"none", "--clients 1 --delay 20ms"}, planting{"none", "--clients 16"}, result.LimitInFlight},
		{planting{"none", "--delay 200ms"}, planting{"none", "--clients 256"}, result.LimitInFlight},
		{planting{"large-snapshot", large}, planting{"large", "--duration 3s"}, result.LimitSnapshot},
		{planting{"large-sync", large}, planting{"large", "--duration 3s"}, result.LimitSync},
	} {
		for _, flags := range []string{c.planted.flags, c.planted.flags + " --processes"} {
			t.Run(c.planted.plant+" "+flags, func(t *testing.T) {
				r := measurePlanted(t, c.planted.plant, flags)
				if a := r.Answers; a == nil || !slices.Equal(a.Commonest, []own.Answer{{Text: "bad command", Count: a.Sampled}}) {
					t.Errorf("answers %+v, want only rejections", a)
				}
				wantLimit(t, c.want, r, measurePlanted(t, c.relieved.plant, flags+" "+c.relieved.flags))
				if c.planted.plant != "follower" {
					return
				}
				if lags := result.Groups([]result.Result{r})[0].Lags(); len(lags) != 1 || lags[0].Node != 3 {
					t.Errorf("%+v fall behind, want node 3", lags)
				}
			})
		}
	}
}

// wantLimit checks that a limit is named, and that it was the cause: relieving it raised the rate.
func wantLimit(t *testing.T, want result.Limit, planted, relieved result.Result) {
	t.Helper()
	if b, ok := result.Groups([]result.Result{planted})[0].Bottleneck(); !ok || b.Limit != want {
		t.Errorf("want limit %d, got %+v", want, b)
	}
	if relieved.PutPerS < 1.5*planted.PutPerS {
		t.Errorf("%.0f put/s with the limit and %.0f without, want half as many again", planted.PutPerS, relieved.PutPerS)
	}
}

func measurePlanted(t *testing.T, plant, flags string) result.Result {
	t.Helper()
	if strings.Contains(flags, "--sync-time") {
		if err := simdisk.Check(); err != nil {
			t.Skip(err)
		}
		if _, err := simdisk.Folder(t.TempDir(), 3); err != nil {
			t.Skip(err)
		}
	}
	// On a busy machine, no write may get through between the two readings of the nodes. Such a run
	// has no evidence of any limit.
	for range idleMax {
		if r := runPlanted(t, plant, flags); r.Stages["quorum"].Mean > 0 {
			return r
		}
		t.Log("no stages were recorded; measuring again")
	}
	t.Fatalf("none of %d runs has stages", idleMax)
	return result.Result{}
}

func runPlanted(t *testing.T, plant, flags string) result.Result {
	t.Helper()
	var out string
	code, stdout, stderr := measured(func() (int, string, string) {
		out = t.TempDir()
		args := []string{playedWorkload + "=unregistered", plantedLimit + "=" + plant, theProgram(t), "run", "durable", "--out", out}
		const usual = "--clients 64 --inflight 1 --warmup 0s --duration 1s "
		return runBinary(t, "env", append(args, lastOfEach(usual+flags)...)...)
	})
	if code != exitOK {
		t.Fatalf("exit code %d: %s%s", code, stdout, stderr)
	}
	return saved(t, out)[0]
}

// lastOfEach splits flags into words, and drops those that a later one overrides.
func lastOfEach(flags string) (words []string) {
	all := strings.Split(flags, "--")[1:]
	for i, flag := range all {
		name := strings.Fields(flag)[0]
		if !slices.ContainsFunc(all[i+1:], func(later string) bool { return strings.Fields(later)[0] == name }) {
			words = append(words, strings.Fields("--"+flag)...)
		}
	}
	return words
}
