package histories

import (
	"cmp"
	"flag"
	"fmt"
	"maps"
	"math"
	"runtime/debug"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/testenv"
)

var (
	seeds = flag.Uint64("histories.seeds", 0, "number of seeds; 0 lets the form of the tests decide")
	first = flag.Uint64("histories.first", 0, "first seed")
)

const (
	// layouts is the number of seeds that cover lone nodes and hosts, with default and small
	// limits.
	layouts = 4
	// extraSeedsMax limits the seeds that are added to see an event that is still missing.
	extraSeedsMax = 60
	// waitTimeout is the virtual time in which a healthy cluster must answer all calls.
	waitTimeout = time.Minute
	// problemsMax limits the problems that are printed for a seed.
	problemsMax = 5
)

func TestMain(m *testing.M) { testbed.Main(m) }

// workload is the part of a test that all its seeds share.
type workload struct {
	// parts run one after the other, on the same cluster.
	parts []func(*cluster)
	// actions are those of the clients of [cluster.meetFaults].
	actions []action
	// sessionsMax is 0 for the default.
	sessionsMax int
	// endsSessions is set if calls may find their session evicted, or their serial number
	// overtaken.
	endsSessions bool
	// makesPayments gives each member a [book] as its state machine.
	makesPayments bool
	// variesMembers lets seeds have a witness, and state on disk. The last machine is not a member
	// until [cluster.meetChanges] adds it.
	variesMembers bool
	// callsMax has the values of Config.CallsMax, from which each node draws one at every start.
	callsMax []int
	// withoutAdmission is the number of machines, from the first on, with
	// Config.NoAdaptiveAdmission.
	withoutAdmission int
	// events must all happen, or a pass would prove too little.
	events []string
	// sample has the seeds of the default form. If it is nil, that form runs all the usual seeds.
	sample []uint64
}

func TestHistories(t *testing.T) {
	parts := []func(*cluster){(*cluster).meetFaults, (*cluster).meetCrowds}
	// The sample has each layout, and nearly always reaches all events without further seeds.
	sample := []uint64{1, 4, 6, 7}
	runSeeds(t, usualSeeds(), workload{parts: parts, actions: actions, events: allEvents(), sample: sample})
}

func TestWithoutAdmission(t *testing.T) {
	parts := []func(*cluster){(*cluster).meetFaults, (*cluster).meetCrowds}
	events := []string{"leader changed", "batch of dozens", "*contract.BusyError", "unknown write applied"}
	// These seeds have what the sample of TestHistories lacks: five nodes, reads without leases,
	// and other faults for the crowds.
	for name, w := range map[string]workload{
		"on one node":  {withoutAdmission: 1, sample: []uint64{2}},
		"on all nodes": {withoutAdmission: math.MaxInt, sample: []uint64{5}},
	} {
		w.parts, w.actions, w.events = parts, actions, events
		t.Run(name, func(t *testing.T) { runSeeds(t, 1, w) })
	}
}

// chooseSeeds returns the seeds that the flags and the form of the tests ask for.
func chooseSeeds(usual uint64, sample []uint64) []uint64 {
	full := 3 * usual
	isSampled := !testenv.Full()
	if detectsRaces() { // each seed takes about ten times as long
		full = usual
		isSampled = !testenv.Long()
	}
	if isSampled && sample != nil && *first == 0 && *seeds == 0 {
		return sample
	}
	var chosen []uint64
	for i := range cmp.Or(*seeds, testenv.Pick(testenv.Sample(usual, full), 30*usual)) {
		chosen = append(chosen, *first+i)
	}
	return chosen
}

func runSeeds(t *testing.T, usual uint64, w workload) {
	seen := &tally{counts: map[string]int{}}
	ran := 0
	try := func(seed uint64) {
		t.Run(fmt.Sprint("seed=", seed), func(t *testing.T) {
			ran++
			testbed.Watched(t, func(t *testing.T) { run(&trial{t: t, tally: seen, workload: w, pause: time.Sleep}, seed) })
		})
	}
	chosen := chooseSeeds(usual, w.sample)
	for _, seed := range chosen {
		try(seed)
	}
	// Two seeds can have lone nodes and hosts, and default and small limits. So such a sample must
	// reach all events, like the seeds that it stands for.
	isWholeSample := ran >= 2 && ran == len(w.sample) && slices.Equal(chosen, w.sample)
	if (ran < layouts && !isWholeSample) || t.Failed() {
		return
	}

	// The scheduler has a say in what a seed shows, so a rare event may need more of them.
	end := *first + max(usual, uint64(len(chosen))) + extraSeedsMax
	for seed := *first; seed < end && !t.Failed() && len(seen.missing(w.events)) > 0; seed++ {
		if !slices.Contains(chosen, seed) {
			t.Logf("still missing: %q", seen.missing(w.events))
			try(seed)
		}
	}
	for _, event := range slices.Sorted(maps.Keys(seen.counts)) {
		t.Logf("%7d %s", seen.counts[event], event)
	}
	if missing := seen.missing(w.events); len(missing) > 0 {
		t.Errorf("never happened in %d seeds: %q", ran, missing)
	}
}

func detectsRaces() bool {
	info, ok := debug.ReadBuildInfo()
	return ok && slices.Contains(info.Settings, debug.BuildSetting{Key: "-race", Value: "true"})
}

func usualSeeds() uint64 {
	if detectsRaces() {
		return layouts
	}
	return 2 * layouts
}

func run(r *trial, seed uint64) {
	c := newCluster(r, seed)
	for _, part := range r.parts {
		part(c)
	}
	for _, g := range c.groups {
		g.settle()
	}
	c.checkAllFree("before Close")
	if c.hosts != nil {
		g := c.groups[0]
		for _, m := range c.site.Machines() {
			c.end(m, g.on(m).Close, g)
		}
		c.checkAllFree("after one group has closed")
	}
	for _, m := range c.site.Machines() {
		c.close(m)
	}
	c.checkAllFree("after Close")
	for _, g := range c.groups {
		g.check()
	}
}

// eventually reports whether a condition comes true within [waitTimeout].
func (r *trial) eventually(holds func() bool) bool {
	for began := time.Now(); time.Since(began) < waitTimeout; r.pause(10 * time.Millisecond) {
		if holds() {
			return true
		}
	}
	return false
}

// within reports whether a condition comes true within d. It notices that within a millisecond.
func (r *trial) within(d time.Duration, holds func() bool) bool {
	for began := time.Now(); time.Since(began) < d; r.pause(time.Millisecond) {
		if holds() {
			return true
		}
	}
	return false
}

// stamp formats a virtual time.
func stamp(at time.Time) string { return at.UTC().Format("04:05.000000") }

// tally counts events over all seeds.
//
// Owner: shared by clients and state machines; mu guards it while a seed runs.
type tally struct {
	mu     sync.Mutex
	counts map[string]int
}

func (t *tally) saw(event string) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.counts[event]++
}

func (t *tally) sawIf(happened bool, event string) {
	if happened {
		t.saw(event)
	}
}

// missing returns those of the events that never happened.
func (t *tally) missing(events []string) []string {
	return slices.DeleteFunc(slices.Clone(events), func(event string) bool { return t.counts[event] > 0 })
}

func allEvents() []string {
	events := []string{
		"leader changed", "leadership transferred", "snapshot installed", "start from a snapshot",
		"callback during Close", "Committed called", "read by lease", "ReadStale was stale",
		"unknown write applied", "unknown write lost", "retry of an applied command", "bulk write overtaken",
		"*contract.BusyError", "*contract.OverloadError", "*contract.ContextError", "*contract.LagError",
		"*contract.NotLeaderError", "*contract.LeadershipError", "*contract.QuorumError",

		// Forwarding and serving.
		"single call with a timeout", "batch of dozens", "full batch", "batch of commands", "batch with a condition",
		"batch behind asynchronous writes", "batch answered in parts", "trace continued by the leader",
		"batch failed: busy", "batch failed: other leadership", "batch failed: unknown",
		"call of a batch failed: overload", "call of a batch failed: result lost", "call of a batch sent again alone",
		"unknown write of a batch named its entry", "results of a batch dropped", "result too large for a message",
		// Reads.
		"read rounds piled up unconfirmed", "read rounds piled up behind Apply",
		// Sessions.
		"session full", "result too large for its session", "more calls than the pool has sessions",
		"answer cut off", "write succeeded after a long fault", "write succeeded after several faults",
		"late command: *contract.SessionExpiredError without effect", "held stream reached a later leadership",
	}
	for _, a := range actions {
		events = append(events, a.name+" on a leader")
		if a.place == anywhere {
			events = append(events, a.name+" on a follower")
		}
	}
	for _, f := range faults {
		events = append(events, f.name+" during a write")
	}
	return append(events, auditEvents()...)
}

// trial is the test of one seed. Any goroutine may use it.
type trial struct {
	*tally
	workload
	t        *testing.T
	problems atomic.Int32
	// pause lets the virtual time of the seed pass.
	pause func(time.Duration)
}

func (r *trial) failf(format string, args ...any) {
	r.t.Helper()
	if r.problems.Add(1) <= problemsMax {
		r.t.Errorf(format, args...)
	}
}
