package meter

import (
	"encoding/json"
	"io"
	"math"
	"os"
	"runtime"
	"runtime/debug"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/cluster_benchmark/cgroup"
	"github.com/millrace/millrace/cluster_benchmark/child"
)

// traceDescriptor is the pipe that [Start] passes on.
const traceDescriptor = 3

// Child records until in ends, and then sends the trace to the parent process.
func Child(in io.Reader, out io.Writer) error {
	// The sleeper can't be preempted. So the runtime must never stop the world, and the other
	// goroutines need a processor of their own.
	debug.SetMemoryLimit(math.MaxInt64)
	debug.SetGCPercent(-1)
	runtime.GOMAXPROCS(2)
	return child.Serve(in, out, func(struct{}) (child.Service, error) {
		stop := record()
		send := func() error { return json.NewEncoder(os.NewFile(traceDescriptor, "trace")).Encode(stop()) }
		return child.Service{Answer: struct{}{}, Close: send}, nil
	})
}

// record starts a trace.
func record() (stop func() *Trace) {
	var stopped atomic.Bool
	var running sync.WaitGroup
	counters, ready := openCounters(), make(chan struct{})
	t := &Trace{Began: time.Now(), Limited: len(counters) > 0}
	began, used := clock(unix.CLOCK_MONOTONIC), clock(unix.CLOCK_PROCESS_CPUTIME_ID)
	// Goroutine: sleeps; ended and awaited by stop.
	running.Go(func() {
		runtime.LockOSThread()
		defer runtime.UnlockOSThread()
		s := openSleeper()
		close(ready)
		if s != nil {
			t.Late, t.Slept = s.run(began, &stopped)
		}
	})
	// Goroutine: polls the cgroups; ended and awaited by stop.
	running.Go(func() {
		for t.Limited && !stopped.Load() {
			time.Sleep(pollInterval)
			for _, c := range counters {
				now, ok := c.read()
				t.Limited = t.Limited && ok
				t.Throttled = c.appendPauses(t.Throttled, now, time.Since(t.Began))
			}
		}
	})
	<-ready
	return func() *Trace {
		stopped.Store(true)
		running.Wait()
		t.Length, t.CPU = time.Since(t.Began), clock(unix.CLOCK_PROCESS_CPUTIME_ID)-used
		return t
	}
}

// pollInterval is well below a limit's usual period of 100 ms, so that each pause gets its own
// time.
const pollInterval = 10 * time.Millisecond

// counter follows the throttling of one cgroup. Its file is closed when the process ends.
type counter struct {
	cgroup.Limit
	file *os.File
	last cgroup.Throttling
	text [4096]byte
}

func openCounters() (all []*counter) {
	for _, limit := range cgroup.Limits(os.DirFS("/")) {
		file, err := os.Open("/" + limit.Dir + "/cpu.stat")
		if err != nil {
			continue
		}
		c, ok := &counter{Limit: limit, file: file}, false
		if c.last, ok = c.read(); ok {
			all = append(all, c)
		}
	}
	return all
}

func (c *counter) read() (cgroup.Throttling, bool) {
	n, _ := c.file.ReadAt(c.text[:], 0) // after an error, the text lacks the counters
	return cgroup.ParseThrottling(c.text[:n])
}

// appendPauses adds a span for each period that was throttled since the last reading.
func (c *counter) appendPauses(spans []Span, now cgroup.Throttling, at time.Duration) []Span {
	periods, throttled := time.Duration(now.Periods-c.last.Periods), now.Time-c.last.Time
	if periods <= 0 || throttled <= 0 { // the kernel updates one counter before the other
		return spans
	}
	c.last = now
	for ago := periods - 1; ago >= 0; ago-- {
		end := at - ago*c.Period
		spans = append(spans, Span{end - c.Pause(throttled/periods), end})
	}
	return spans
}
