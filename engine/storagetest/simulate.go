package storagetest

import (
	"errors"
	"fmt"
	"math/rand/v2"
	"runtime"
	"runtime/debug"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/simulation"
)

// Simulation configures [Simulate]. Its functions are called from several goroutines.
type Simulation struct {
	// New returns a state machine in its initial state. Either New or Storage is required.
	New func() contract.StateMachine
	// Command returns a random command. It may use time.Now, as the program that proposes it would.
	// Required.
	Command func(r *rand.Rand) []byte
	// Old, if not nil, returns a state machine of an earlier version. Nodes then run either
	// version, as during an upgrade, and load each other's snapshots. Command must return commands
	// that both know. If the new one is engine.Versioned, its rules take effect once all nodes
	// run it, and a node can't go back from then on. If it has dropped versions, the clusters begin at
	// its oldest one.
	//
	// With Storage, Old stands for a version that keeps its state in memory. If the earlier version
	// uses that storage too, set [MachinePlace].OpenOld instead.
	Old func() contract.StateMachine
	// Runs is the number of simulated clusters. 0 means 1000, or 100 with -short.
	Runs int
	// Seed repeats the one run that a failed test has named. 0 means all runs.
	Seed uint64

	// Storage creates empty storage for one node, in place of New; the function for
	// [MachineConfig].New will do. A engine.OnDisk keeps its state there when its node
	// restarts. If the place has a Crash function, nodes also lose power. The directories and
	// cleanup functions of t last until the end of one run.
	Storage func(t testing.TB) MachinePlace
	// RealTime turns the virtual clock off. Set it if the state machine starts goroutines only
	// after it was opened, or shares goroutines with other code. Simulate detects those that run
	// once it is open.
	RealTime bool
	// Timeout is how long one call of the state machine may take before the test fails, in real
	// time. 0 means a minute.
	Timeout time.Duration
}

// Simulate tests a state machine in simulated clusters of three nodes, which run the code of real
// ones. They lose messages, crash, start again, and take and load snapshots. Every node must give
// the same answers, and the same digests if the state machine is a engine.Digester. If one does
// not, the test fails with the broken rule, and the shortest history found that breaks it.
//
// Time is virtual. Entries have a Time, as on nodes with engine.Config.EntryTime, and time.Now
// returns the cluster's time. A run depends on its seed alone, if the functions in s do. A
// engine.Ticker gets a tick whenever no client writes for a while. To find uses of time.Now in
// the state machine, every tenth run is repeated with the same commands and a later time.Now. The
// answers must not change.
//
// Give a engine.OnDisk its Storage. Simulate then also checks the IDs that Sync and Applied
// return, and the state after each restart. With New, which must return it empty, it loses its
// state at a restart like one in memory, and only Sync is checked.
//
// A state machine that is an [io.Closer] is closed when its node stops, after its snapshots. One
// that runs goroutines, as most databases do, must be closed that way or by [MachinePlace].Close.
// It sees the real time.Now, so that a use of the clock is found only if it changes an answer at
// once. Entries still have the virtual Time. A database makes runs slow: set Runs to about 100.
//
// Calls never overlap, so no method may wait until a snapshot is written or closed. If a call does
// not return, the test fails with the stacks of the run's goroutines.
func Simulate(t *testing.T, s Simulation) {
	t.Helper()
	if problem := s.run(t); problem != "" {
		t.Fatal(problem)
	}
}

// run returns what is wrong with the state machine, or "".
func (s *Simulation) run(t *testing.T) (problem string) {
	if (s.New == nil) == (s.Storage == nil) || s.Command == nil {
		return "storagetest: Simulation needs Command, and either New or Storage"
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
	c := &clusters{t: t, config: s, tested: simulation.Tested{New: s.New, Old: s.Old, Command: s.Command}}
	if err := c.chooseTime(); err != nil {
		return fmt.Sprintf("A state machine could not be opened and closed: %v", err)
	}
	defer debug.SetGCPercent(debug.SetGCPercent(400)) // a run has little memory, and fills it often
	seed, err := c.search(first, count, c.tested)
	if err == nil {
		return ""
	}
	return fmt.Sprintf("%sTo repeat this, set Simulation.Seed to %d.", c.explain(seed, err), seed)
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

// The rules that a state machine can break.
const (
	ruleVersions = "The old and the new version must give the same answers, also after loading each other's snapshots."
	ruleCapture  = "WriteTo must write the state as it was captured by Snapshot, whatever Apply changes meanwhile."
	ruleRestore  = "Restore must load everything that the state had at Snapshot, and keep nothing else."
	ruleBatches  = "Apply must treat an entry the same way whether it comes alone or with others."
	ruleTime     = "Apply and Tick must not use the clock. Use Entry.Time, or put the time into the command."
	ruleRandom   = "Apply and Tick must not depend on random numbers, the order of a map, or variables outside of the state machine."

	ruleRestart    = "After a restart, the state must be exactly that of the entry that Applied returns. Store the whole state and that ID in one atomic write."
	ruleTickID     = "Tick must store the ID of its entry, in the same atomic write as its changes, just as Apply does."
	ruleSyncedID   = "Sync must return the ID of the last entry that Apply was given."
	ruleRestoredID = "A snapshot must contain the ID of its last entry, and Restore must store that ID with the state."
	ruleDurable    = "Sync must make everything durable that was applied or restored, together with the ID of its last entry."
	ruleApplied    = "Applied must return the whole ID of the last stored entry, or zero if the storage is new."
)

// parts are what a run can do without. If a failure needs one, the state machine breaks its rule;
// the first one counts.
var parts = []struct {
	leaveOut func(*simulation.Tested)
	rule     string
}{
	{func(t *simulation.Tested) { t.NoOld = true }, ruleVersions},
	{func(t *simulation.Tested) { t.WrittenAtOnce = true }, ruleCapture},
	{func(t *simulation.Tested) { t.StartEmpty = true }, ruleRestart},
	{func(t *simulation.Tested) { t.NoSnapshots = true }, ruleRestore},
	{func(t *simulation.Tested) { t.OneByOne = true }, ruleBatches},
}

// findings are the rules that a run can check directly.
var findings = map[simulation.Finding]string{
	simulation.FindingSyncedID:   ruleSyncedID,
	simulation.FindingTickID:     ruleTickID,
	simulation.FindingRestoredID: ruleRestoredID,
	simulation.FindingLostSync:   ruleDurable,
	simulation.FindingUnknownID:  ruleApplied,
}

// explain returns the broken rule and the shortest history found.
func (c *clusters) explain(seed uint64, err error) string {
	var found *simulation.TestedError
	if !errors.As(err, &found) {
		return fmt.Sprintf("A run could not be completed: %v\n", err)
	}
	// needs reports whether the failure needs a part of the run. If not, later runs do without it.
	needs := func(leaveOut func(*simulation.Tested)) bool {
		less := c.tested
		leaveOut(&less)
		other, err := c.search(seed, 20+4*int(min(seed, 100)), less)
		if !errors.As(err, &found) {
			return true
		}
		seed, c.tested = other, less
		return false
	}
	rule := ""
	for _, part := range parts {
		if needs(part.leaveOut) && rule == "" {
			rule = part.rule
		}
	}
	// A tick that is not stored shows only when the stored state is read: at a restart, or for a
	// snapshot.
	readsStored := rule == ruleRestart || (rule == ruleRestore && found.Finding == simulation.FindingRestoredID)
	if readsStored && needs(func(t *simulation.Tested) { t.NoTicks = true }) {
		rule = ruleTickID
	}
	tries := 1
	if rule == "" {
		tries = 5 // it may depend on chance
	}
	found = c.shorten(seed, found, tries)
	switch {
	case found.Call != "":
		rule = found.Call + " must not fail."
	case rule == ruleVersions, rule == ruleCapture, rule == ruleTickID: // these also cause wrong IDs
	case findings[found.Finding] != "":
		rule = findings[found.Finding]
	case rule != "":
	case c.realTime: // no time repeats, so the two look alike
		rule = ruleTime + "\n" + ruleRandom
	case c.repeats(seed, found):
		rule = ruleTime
	default:
		rule = ruleRandom
	}
	return rule + "\n" + found.History
}

// repeats reports whether a run always fails in the same way. Time is virtual, so that a state
// machine that uses it does.
func (c *clusters) repeats(seed uint64, found *simulation.TestedError) bool {
	for range 10 {
		if err := c.run(seed, c.tested); err == nil || err.Error() != found.Error() {
			return false
		}
	}
	return true
}

// shorten leaves out the commands that a failure does not need: all, half of them, and so on down
// to single ones. tries is the number of runs that must pass without them before they count as
// needed.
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
