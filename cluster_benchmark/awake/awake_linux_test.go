package awake

import (
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"runtime"
	"slices"
	"strconv"
	"syscall"
	"testing"
	"time"

	"golang.org/x/sys/unix"
)

// TestMain also plays the process with the loops, and a run that starts it and then waits.
func TestMain(m *testing.M) {
	switch os.Args[len(os.Args)-1] {
	case "loops":
		if err := Child(os.Stdin, os.Stdout); err != nil {
			fmt.Fprintln(os.Stderr, err)
			os.Exit(1)
		}
	case "run":
		program := exec.Command(os.Args[0], "loops")
		program.ExtraFiles = []*os.File{os.Stdout}
		loops, err := Start(context.Background(), program)
		if err != nil {
			panic(err)
		}
		fmt.Println(loops.Process.Pid)
		<-loops.Ended()
	default:
		os.Exit(m.Run())
	}
}

// coresOf returns the affinity mask of a thread.
func coresOf(t *testing.T, thread int) (cores []int) {
	t.Helper()
	var set unix.CPUSet
	if err := unix.SchedGetaffinity(thread, &set); err != nil {
		t.Fatal(err)
	}
	for core := 0; len(cores) < set.Count(); core++ {
		if set.IsSet(core) {
			cores = append(cores, core)
		}
	}
	return cores
}

func confine(t *testing.T, cores []int) {
	t.Helper()
	var set unix.CPUSet
	for _, core := range cores {
		set.Set(core)
	}
	if err := unix.SchedSetaffinity(0, &set); err != nil {
		t.Fatal(err)
	}
}

func TestOneIdleLoopOnEachAllowedCore(t *testing.T) {
	// A child inherits the mask of the thread that starts it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	all := coresOf(t, 0)
	defer confine(t, all)
	for _, allowed := range [][]int{all, all[len(all)-1:]} {
		confine(t, allowed)
		loops, err := Start(t.Context(), exec.Command(os.Args[0], "loops"))
		if err != nil {
			t.Fatal(err)
		}
		threads, _ := os.ReadDir(fmt.Sprintf("/proc/%d/task", loops.Process.Pid))
		var covered []int
		for _, thread := range threads {
			id, _ := strconv.Atoi(thread.Name())
			if attr, err := unix.SchedGetAttr(id, 0); err == nil && attr.Policy == unix.SCHED_IDLE {
				covered = append(covered, coresOf(t, id)...)
			}
		}
		slices.Sort(covered)
		if err := Stop(loops); err != nil || !slices.Equal(covered, allowed) {
			t.Errorf("idle threads on cores %v, want %v; %v", covered, allowed, err)
		}
	}
}

func TestStopEndsTheLoopsAndReportsAnEarlierEnd(t *testing.T) {
	t.Parallel()
	loops, err := Start(t.Context(), exec.Command(os.Args[0], "loops"))
	if err != nil {
		t.Fatal(err)
	}
	if err := Stop(loops); err != nil {
		t.Fatal(err)
	}
	<-loops.Ended()
	if err := Stop(loops); err == nil {
		t.Error("no error for loops that had been killed before")
	}
}

func TestLoopsEndWithAKilledRun(t *testing.T) {
	t.Parallel()
	out, answer, err := os.Pipe()
	if err != nil {
		t.Fatal(err)
	}
	defer out.Close()
	run := exec.Command(os.Args[0], "run")
	run.Stdout = answer
	err = run.Start()
	answer.Close()
	if err != nil {
		t.Fatal(err)
	}
	var loops int
	_, err = fmt.Fscan(out, &loops)
	_, _ = run.Process.Kill(), run.Wait()
	if err != nil {
		t.Fatal(err)
	}
	_ = out.SetReadDeadline(time.Now().Add(3 * time.Minute))
	if _, err := io.Copy(io.Discard, out); err != nil { // the loops have the pipe too, until they end
		t.Errorf("process %d is still there: %v, %v", loops, err, syscall.Kill(loops, syscall.SIGKILL))
	}
}

// TestLoopsIgnoreAMemoryLimit: GOMEMLIMIT is meant for the targets. A collection would wait for the
// loops for ever.
func TestLoopsIgnoreAMemoryLimit(t *testing.T) {
	ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
	defer cancel()
	program := exec.Command(os.Args[0], "loops")
	program.Env = append(os.Environ(), "GOMEMLIMIT=1MiB")
	loops, err := Start(ctx, program)
	if err == nil {
		err = Stop(loops)
	}
	if err != nil {
		t.Error(err)
	}
}
