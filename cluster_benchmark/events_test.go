package main

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/internal/testenv"
)

// TestRunEventEndToEnd: an event makes a separate scenario, which is reported below the table and
// in the result, and compared only with the same event. Ceilings don't support events; they are
// left out, and the output says so.
func TestRunEventEndToEnd(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	var dir, stdout, stderr string
	var code int
	var results []result.Result
	// On a busy machine, a short run may end before the event, or with the load generator behind.
	for duration, complete := 1200*time.Millisecond, false; !complete && duration < 20*time.Second; duration *= 2 {
		dir = t.TempDir()
		// At this rate the follower has little to catch up with, even on a slow machine.
		args := "run slow-follower --target millrace,ceiling-handoff --clients 8 --rate 2000 --warmup 100ms --store memory --net inproc --out " + dir
		code, stdout, stderr = try(append(splitArgs(args), "--duration", duration.String())...)
		results = saved(t, dir)
		recovered := slices.ContainsFunc(results, func(r result.Result) bool { return len(r.Events) > 0 && r.Events[0].Recovery > 0 })
		behind := slices.ContainsFunc(results, func(r result.Result) bool { return r.GeneratorAtFault })
		complete = code == exitOK && recovered && !behind
	}
	if code != exitOK {
		t.Fatalf("exit code %d: %s\n%s", code, stderr, stdout)
	}
	if len(results) != 3 {
		t.Fatalf("%d results, want millrace with and without the event, and the ceiling without", len(results))
	}
	for i, want := range []string{"", "", setting.EventSlowFollower} {
		if r := &results[i]; r.Event != want || (len(r.Events) == 1) != (want != "") || !r.OK() || r.Ops == 0 {
			t.Errorf("%s with event %q: %+v, %+v, invalid: %q", r.Target, r.Event, r.Events, r.Safety, r.Invalid)
		}
	}
	e := results[2].Events[0]
	timeLeft := e.At+(e.Took+e.Recovery)/1000 < results[2].Duration-0.2 // on a slow machine the event may last until the end of the run, with nothing after it
	if e.Kind != setting.EventSlowFollower || e.At < 0.3 || e.Held == 0 || e.Recovery <= 0 || e.Before == nil || e.During == nil || e.After == nil && timeLeft {
		t.Errorf("%+v", e)
	}
	for _, want := range []string{" event ", "Events under load; ", "    millrace, event slow-follower, round 1: slow-follower at ", " syncs delayed", " put/s during", "Not measured:",
		"ceiling-handoff, 8 clients, round 1: event slow-follower: not supported"} {
		if !strings.Contains(stdout, want) {
			t.Errorf("no %q in\n%s", want, stdout)
		}
	}

	files, err := filepath.Glob(filepath.Join(dir, "*.jsonl"))
	if err != nil || len(files) != 1 {
		t.Fatalf("%q, %v", files, err)
	}
	code, stdout, stderr = try("compare", files[0], files[0])
	if code != exitOK || !strings.Contains(stdout, "event slow-follower") || strings.Count(stdout, "\nrecovery ") != 1 {
		t.Errorf("exit code %d: %s\n%s", code, stderr, stdout)
	}
	page := filepath.Join(dir, "report.html")
	if code, stdout, stderr = try("report", files[0], "--html", page); code != exitOK {
		t.Errorf("exit code %d: %s\n%s", code, stderr, stdout)
	}
}

// processesOf returns the IDs of the processes that run a program.
func processesOf(binary string) []int {
	var all []int
	links, _ := filepath.Glob("/proc/[0-9]*/exe")
	for _, link := range links {
		var pid int
		if file, err := os.Readlink(link); err == nil && file == binary {
			_, _ = fmt.Sscanf(link, "/proc/%d/exe", &pid) // the glob guarantees this format
			all = append(all, pid)
		}
	}
	return all
}

// TestInterruptedWhileALeaderIsDead: ctrl-C then still saves the measurements, the killed node
// restarts for the safety check and has all writes, and no process is left.
func TestInterruptedWhileALeaderIsDead(t *testing.T) {
	testenv.OnlyFull(t, "runs the suite end to end")
	t.Parallel()
	if _, err := os.Readlink("/proc/self/exe"); err != nil {
		t.Skip("no list of processes under /proc: ", err)
	}
	binary, err := filepath.EvalSymlinks(theProgram(t))
	if err != nil {
		t.Fatal(err)
	}
	// The leader is killed after a quarter of the run, so the run can't be endless. If it was over
	// before a busy machine delivered the signal, a longer one follows.
	var run *started
	var r result.Result
	for duration := 8 * time.Second; !r.Interrupted && duration < patience; duration *= 4 {
		dir := t.TempDir()
		run = interruptAfterKill(t, binary, dir, duration)
		t.Logf("the run of %v: %s", duration, run.words())
		r = saved(t, filepath.Join(dir, "results"))[0]
		if len(r.Safety.Reasons) > 0 {
			t.Fatalf("the safety check failed: %+v", r.Safety)
		}
	}
	if code := run.process.ProcessState.ExitCode(); code != exitInterrupted {
		t.Errorf("exit code %d, want %d", code, exitInterrupted)
	}
	if !r.Interrupted || !r.Processes || r.Ops == 0 || !r.Safety.OK || len(r.Safety.Applied) != 3 || slices.Min(r.Safety.Applied) < r.Safety.Acknowledged {
		t.Errorf("result is %+v, %+v", r, r.Safety)
	}
	if len(r.Events) != 1 || r.Events[0].Kind != setting.EventLeaderKill || r.Events[0].At < 2 {
		t.Errorf("events are %+v", r.Events)
	}
	if left := processesOf(binary); len(left) > 0 {
		t.Errorf("processes %v are left", left)
	}
}

// interruptAfterKill starts a run that kills its leader, and interrupts it once a node is gone.
// It returns when the run has ended, which may have happened before the signal.
func interruptAfterKill(t *testing.T, binary, dir string, duration time.Duration) *started {
	t.Helper()
	args := splitArgs("run leader-kill --processes --clients 8 --warmup 0s --rounds 1 --duration " + duration.String())
	run := start(t, dir, slices.Concat([]string{binary}, args, cheaper("--rate 200"))...)
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	timeout := time.After(duration + patience)
	var nodes []int
	for {
		select {
		case <-run.ended:
			return run
		case <-timeout:
			t.Fatalf("the run does not end: %s", run.words())
		case <-ticker.C:
		}
		now := processesOf(binary)
		if len(nodes) != 3 {
			nodes = slices.DeleteFunc(now, func(pid int) bool { return !isNode(pid) })
		} else if slices.ContainsFunc(nodes, func(pid int) bool { return !slices.Contains(now, pid) }) {
			ticker.Stop() // so that only one signal is sent
			if err := run.process.Process.Signal(os.Interrupt); err != nil && !errors.Is(err, os.ErrProcessDone) {
				t.Fatal(err)
			}
		}
	}
}
