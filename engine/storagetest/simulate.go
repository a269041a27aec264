package storagetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine/simulation"
	"github.com/millrace/millrace/pipeline"
)

// Simulation configures [Simulate]. Its functions are called from several goroutines.
type Simulation struct {
	// New returns a state machine in its first state. Required.
	New func() pipeline.StateMachine
	// Command draws a command. It may use time.Now, as the program that proposes it would. Required.
	Command func(r *rand.Rand) []byte
	// Old, if not nil, returns a state machine of an earlier version. Nodes then run either version, as during an
	// upgrade, and load each other's snapshots. Command must draw commands that both know.
	Old func() pipeline.StateMachine
	// Runs is the number of simulated clusters. 0 means 1000, or 100 with -short.
	Runs int
	// Seed repeats one run, which a failed test has named. 0 means all.
	Seed uint64
}

// Simulate tests a state machine in simulated clusters of three nodes, which run the code of real ones. They lose messages,
// crash, start again, and take and load snapshots. Every node must give the same answers, and the same digests if the state
// machine is a [pipeline.Digester]. If one does not, the test fails with the broken rule, and the shortest history found
// that breaks it.
//
// Time is virtual. Entries have a Time, as on nodes with engine.Config.EntryTime, and time.Now returns the cluster's time.
// A run depends on its seed alone, if the functions in s do. A [pipeline.Ticker] is told the time whenever no client writes for a while.
// To find uses of time.Now in the state machine, every tenth run is repeated with the same commands and a later time.Now. The answers must not change.
//
// The state machine must not start goroutines. A [pipeline.OnDisk] is tested like one in memory: New must return it empty.
func Simulate(t *testing.T, s Simulation) {
	t.Helper()
	if problem := s.run(t); problem != "" {
		t.Fatal(problem)
	}
}

// run returns what is wrong with the state machine, or "".
func (s *Simulation) run(t *testing.T) (problem string) {
	if s.New == nil || s.Command == nil {
		return "storagetest: Simulation needs New and Command"
	}
	first, count := max(s.Seed, 1), s.Runs
	switch {
	case s.Seed > 0:
		count = 1
	case count == 0 && testing.Short():
		count = 100
	case count == 0:
		count = 1000
	}
	c := &clusters{t, simulation.Tested{
		New: s.New, Old: s.Old, Command: s.Command,
		Clock: func(now time.Time) { time.Sleep(time.Until(now)) },
	}}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // a run has little memory, and fills it often
	seed, err := c.search(first, count, c.tested)
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%sTo repeat this, set Simulation.Seed to %d.", c.explain(seed, err), seed)
}

// clusters runs clusters with a state machine, and without what its failure does not need.
type clusters struct {
	t      *testing.T
	tested simulation.Tested
}

// run runs one in a bubble, where sleeping sets the time of time.Now. Every tenth seed runs again, with time.Now fixed at a day after the end of
// the first run. The answers must be the same.
func (c *clusters) run(seed uint64, tested simulation.Tested) (err error) {
	defer func() {
		if p := recover(); p != nil { // by synctest.Test
			err = fmt.Errorf("the state machine left a goroutine behind: %v", p)
		}
	}()
	synctest.Test(c.t, func(*testing.T) {
		first := simulation.Run(simulation.Options{Seed: seed, Tested: &tested})
		if err = first.Err; err == nil && seed%10 == 1 {
			time.Sleep(24 * time.Hour)
			tested.Before = &first
			err = simulation.Run(simulation.Options{Seed: seed, Tested: &tested}).Err
		}
	})
	return err
}

// search runs consecutive seeds on all processors until one fails, and returns the first that does.
func (c *clusters) search(first uint64, count int, tested simulation.Tested) (seed uint64, failure error) {
	var mu sync.Mutex // guards the variables below, which the workers share
	next, end := first, first+uint64(count)
	take := func() (seed uint64, ok bool) {
		mu.Lock()
		defer mu.Unlock()
		next++
		return next - 1, next <= end
	}
	work := func() {
		for seed, ok := take(); ok; seed, ok = take() {
			if err := c.run(seed, tested); err != nil {
				mu.Lock()
				if seed < end {
					end, failure = seed, err
				}
				mu.Unlock()
			}
		}
	}
	var running sync.WaitGroup
	for range min(count, runtime.GOMAXPROCS(0)) {
		// Goroutine: simulates one cluster after another; awaited below.
		running.Go(work)
	}
	running.Wait()
	return end, failure
}

// parts are what a run can do without. If a failure needs one, the state machine breaks its rule; the first one counts.
var parts = []struct {
	leaveOut func(*simulation.Tested)
	rule     string
}{
	{func(t *simulation.Tested) { t.Old = nil }, "The old and the new version must give the same answers, also after loading each other's snapshots."},
	{func(t *simulation.Tested) { t.WrittenAtOnce = true }, "WriteTo must write the state as it was captured by Snapshot, whatever Apply changes meanwhile."},
	{func(t *simulation.Tested) { t.NoSnapshots = true }, "Restore must load everything that the state had at Snapshot, and keep nothing else."},
	{func(t *simulation.Tested) { t.OneByOne = true }, "Apply must treat an entry the same way whether it comes alone or with others."},
}

const (
	ruleTime   = "Apply and Tick must not use the clock. Use Entry.Time, or put the time into the command."
	ruleRandom = "Apply and Tick must not depend on random numbers, the order of a map, or variables outside of the state machine."
)

// explain returns the broken rule and the shortest history found.
func (c *clusters) explain(seed uint64, err error) string {
	var found *simulation.TestedError
	if !errors.As(err, &found) {
		return fmt.Sprintf("A run could not be completed: %v\n", err)
	}
	rule := ""
	for _, part := range parts {
		less := c.tested
		part.leaveOut(&less)
		if other, err := c.search(seed, 20+4*int(min(seed, 100)), less); errors.As(err, &found) {
			seed, c.tested = other, less
		} else if rule == "" {
			rule = part.rule
		}
	}
	tries := 1
	if rule == "" {
		tries = 5 // it may depend on chance
	}
	found = c.shorten(seed, found, tries)
	switch {
	case found.Call != "":
		rule = found.Call + " must not fail."
	case rule != "":
	case c.repeats(seed, found):
		rule = ruleTime
	default:
		rule = ruleRandom
	}
	return rule + "\n" + found.History
}

// repeats reports whether a run always fails in the same way. Time is virtual, so that a state machine that uses it does.
func (c *clusters) repeats(seed uint64, found *simulation.TestedError) bool {
	for range 10 {
		if err := c.run(seed, c.tested); err == nil || err.Error() != found.Error() {
			return false
		}
	}
	return true
}

// shorten leaves out the commands that a failure does not need: all, half of them, and so on down to single ones. It needs them if so many
// runs without them pass.
func (c *clusters) shorten(seed uint64, found *simulation.TestedError, tries int) *simulation.TestedError {
	for n := len(found.Numbers); n > 0; n /= 2 {
		for from := 0; from < len(found.Numbers); {
			less := c.tested
			less.Only = map[uint64]bool{}
			for i, number := range found.Numbers {
				less.Only[number] = i < from || i >= from+n
			}
			var shorter *simulation.TestedError
			for try := 0; try < tries && shorter == nil; try++ {
				errors.As(c.run(seed, less), &shorter)
			}
			if shorter != nil {
				found, c.tested = shorter, less
			} else {
				from += n
			}
		}
	}
	return found
}
