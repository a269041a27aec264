package awake

import (
	"fmt"
	"math"
	"os"
	"runtime"
	"runtime/debug"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/cluster_benchmark/cgroup"
)

// Check returns the reason why the cores can't be kept awake here, or nil.
func Check() error {
	cores := runtime.NumCPU()
	if limit := cgroup.Cores(os.DirFS("/")); limit > 0 && limit < float64(cores) {
		return fmt.Errorf("a cgroup limits this process to %.3g of %d cores, and the loops would use up that quota", limit, cores)
	}
	return nil
}

func startLoops() error {
	var allowed unix.CPUSet
	if err := unix.SchedGetaffinity(0, &allowed); err != nil {
		return fmt.Errorf("sched_getaffinity: %w", err)
	}
	// A loop can't be preempted. So the runtime must never stop the world once one runs, and this
	// goroutine needs a processor of its own. GOMEMLIMIT would start collections even without GOGC.
	debug.SetMemoryLimit(math.MaxInt64)
	debug.SetGCPercent(-1)
	runtime.GOMAXPROCS(allowed.Count() + 1)
	for core := 0; allowed.Count() > 0; core++ {
		if !allowed.IsSet(core) {
			continue
		}
		allowed.Clear(core)
		if err := startLoop(core); err != nil {
			return fmt.Errorf("core %d: %w", core, err)
		}
	}
	return nil
}

// startLoop sets the thread up from outside: on a busy machine, one of the idle class would take
// long to report back.
func startLoop(core int) error {
	thread := make(chan int, 1)
	// Goroutine: spins; ends with the process.
	go func() {
		runtime.LockOSThread()
		thread <- unix.Gettid()
		for {
			relax()
		}
	}()
	id := <-thread
	var only unix.CPUSet
	only.Set(core)
	if err := unix.SchedSetaffinity(id, &only); err != nil {
		return fmt.Errorf("sched_setaffinity: %w", err)
	}
	if err := unix.SchedSetAttr(id, &unix.SchedAttr{Policy: unix.SCHED_IDLE}, 0); err != nil {
		return fmt.Errorf("sched_setattr to SCHED_IDLE: %w", err)
	}
	return nil
}
