package measure

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"runtime/debug"
	"slices"
	"strings"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/millrace/millrace/cluster_benchmark/compute"
	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/own"
	"github.com/millrace/millrace/cluster_benchmark/result"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/cluster_benchmark/setting"
	"github.com/millrace/millrace/cluster_benchmark/target"
	"github.com/millrace/millrace/codec"
)

// GCPercent is GOGC for every target, unless its scenario sets another.
const GCPercent = setting.GOGCDefault

// Timeouts around the measured time.
const (
	openTimeout   = 30 * time.Second // until a leader is elected
	groupTimeout  = time.Second / 10 // more for each Raft group on a node
	drainTimeout  = 30 * time.Second // until everything outstanding is answered
	settleTimeout = 30 * time.Second // until every replica has applied everything
)

// reading has what the target, this process and the machine have done up to a moment.
type reading struct {
	at       time.Time
	usage    result.Usage
	machine  *result.MachineTime
	counters target.Counters
	nodes    []target.NodeTime                  // nil without a process per node
	stages   map[string]*hdrhistogram.Histogram // of the measured time, only at its end
	answers  *own.Answers                       // since the reading before
	busy     map[codec.NodeID]target.BusyTime
	err      error
}

func (j *Job) read(t target.Target) reading {
	usage, err := result.ReadUsage()
	now := reading{at: time.Now(), usage: usage, machine: result.ReadMachineTime(j.AwakeProcess), counters: t.Counters(), err: err}
	if timed, ok := t.(target.Timed); ok {
		now.nodes = timed.NodeTimes()
	}
	if watched, ok := t.(target.Watched); ok {
		now.busy, now.answers = watched.BusyTimes(), watched.TakeAnswers()
	}
	return now
}

// cpuByRole returns the processor time between two readings of the leader's process, and the mean
// of the followers'. Both are 0 unless the same processes had the same roles at both readings, and
// one of them led all groups.
func cpuByRole(before, after []target.NodeTime) (leader, follower float64) {
	same := func(a, b target.NodeTime) bool { return a.Process == b.Process && a.Leads == b.Leads }
	if !slices.EqualFunc(before, after, same) || !slices.ContainsFunc(after, func(n target.NodeTime) bool { return n.Leads }) {
		return 0, 0
	}
	for i, n := range after {
		if used := n.CPU - before[i].CPU; n.Leads {
			leader = used
		} else {
			follower += used / float64(len(after)-1)
		}
	}
	return leader, follower
}

// recordNodes adds to a result which node led, and the processor time of each.
func recordNodes(one *result.Result, before, after []target.NodeTime) {
	leader := func(nodes []target.NodeTime) int {
		return 1 + slices.IndexFunc(nodes, func(n target.NodeTime) bool { return n.Leads })
	}
	if one.Leader = leader(before); leader(after) != one.Leader {
		one.LastLeader = leader(after)
	}
	one.LeaderCPU, one.FollowerCPU = cpuByRole(before, after)
	for i := range min(len(before), len(after), len(one.NodeDetails)) {
		if before[i].Process == after[i].Process {
			used := after[i].CPU - before[i].CPU
			one.NodeDetails[i].CPU = &used
		}
	}
}

// Job is one measurement in this process: a request for a target.
type Job struct {
	Request
	Target
	// Build and Machine are copied into the result.
	Build   result.Build
	Machine result.Machine
	// Progress shows the state of the measurement.
	Progress *Progress
	// Settled, if set, is called once every replica has applied every write, before the target is
	// closed. The target's counters then cover whole writes, unlike those of the measured time.
	Settled func(target.Target)
}

// Run measures. It returns an error if the target could not be opened or driven. If ctx ends, it
// returns the result until then; without any, both result and error are nil.
func (j *Job) Run(ctx context.Context) (*result.Result, error) {
	if ctx.Err() != nil {
		return nil, nil
	}
	j.Progress.Say(j.Label() + "  starting")
	debug.SetGCPercent(j.GOGC)
	runtime.GC()
	debug.FreeOSMemory()
	result.ResetPeak()
	trip := roundTrip()
	if n := j.Scenario.Procs; n > 0 {
		defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(n))
	}

	s := j.Scenario
	if s.Rate > 0 { // a client of an open loop has one call in flight
		s.Clients, s.Inflight = s.Callers(), 1
	}
	opening, cancel := context.WithTimeout(ctx, openTimeout+time.Duration(s.Groups)*groupTimeout)
	defer cancel()
	t, err := j.Open(opening, s, target.Site{Dir: j.Dir, Links: j.Links, Profiles: j.Profiles})
	if err != nil {
		if ctx.Err() != nil {
			return nil, nil
		}
		return nil, err
	}
	if err := supports(t, s); err != nil {
		return nil, errors.Join(err, t.Close())
	}
	one := j.newResult()
	if placed, ok := t.(target.Placed); ok {
		j.place(one, placed.Nodes())
	}
	stopComputing := compute.Start(burstHere(s))
	begun, err := j.startClients(ctx, s, t)
	if err != nil {
		stopComputing()
		return nil, errors.Join(err, t.Close())
	}
	one.Started = time.Now().Add(-begun.Elapsed()) // preparing many clients takes a while
	readErr := j.observe(ctx, begun, t, one)
	stopComputing()
	release(t, s)
	j.Progress.Say(j.Label() + "  checking")
	finished, err := j.finish(begun, t, one)
	if err != nil {
		return nil, errors.Join(readErr, err)
	}
	if one.Disturbance != nil {
		one.Disturbance.RoundTrip = max(trip, roundTrip())
	}
	if one.Interrupted && one.Ops == 0 && finished && (one.Safety == nil || len(one.Safety.Reasons) == 0) {
		return nil, readErr // ended before there was anything to tell
	}
	return one, readErr
}

// burstHere returns the length of the bursts of computing in this process: 0 if it has only remote
// clients.
func burstHere(s setting.Scenario) time.Duration {
	if s.Apart() && !s.Embedded && !setting.IsCeiling(s.Target) {
		return 0
	}
	return time.Duration(s.Compute)
}

func (j *Job) newResult() *result.Result {
	one := &result.Result{
		Schema: result.Schema, Profile: j.Profile, Build: j.Build, Machine: j.Machine,
		Started: time.Now(), Round: j.Round, Key: j.key(j.WALBackend),
		Warmup: j.Warmup, GOGC: j.GOGC, GOMAXPROCS: runtime.GOMAXPROCS(0), Library: j.Library, Configuration: j.Configuration,
	}
	if j.Scenario.Target == setting.Millrace {
		one.WALPrepared, one.SnapshotInterval = target.LogSetUp(j.Scenario)
	}
	return one
}

// place adds what nodes in other processes say about themselves to a result.
func (j *Job) place(one *result.Result, nodes []result.Node) {
	first := &nodes[0]
	one.NodeDetails, one.Key = nodes, j.key(first.WALBackend)
	one.Library, one.Configuration = first.Library, first.Configuration
	if one.Connect { // otherwise the run has started them, and knows where
		for i := range nodes {
			one.Places = append(one.Places, nodes[i].Place())
		}
	}
}

// supports returns an error that wraps [target.ErrUnsupported] if the target lacks the reads,
// events, groups, followers or state machines of the scenario.
func supports(t target.Target, s setting.Scenario) error {
	if _, ok := t.(load.GroupSource); s.Groups > 1 && !ok {
		return fmt.Errorf("%d groups: %w", s.Groups, target.ErrUnsupported)
	}
	if _, ok := t.(load.ReadSource); s.ReadRatio > 0 && !ok {
		return fmt.Errorf("%g %% %s reads: %w", 100*s.ReadRatio, s.Read, target.ErrUnsupported)
	}
	if s.Throttled() && throttled(t, s) == nil {
		return fmt.Errorf("a capacity or a stall, which need state machines: %w", target.ErrUnsupported)
	}
	if _, ok := t.(target.Eventful); s.Event != "" && s.Event != setting.EventStall && !ok {
		return fmt.Errorf("event %s: %w", s.Event, target.ErrUnsupported)
	}
	return CheckFeatures(s.Target, s)
}

// observe reads the counters before and after the measured time. If ctx ends, it stops the load.
func (j *Job) observe(ctx context.Context, begun *load.Run, t target.Target, one *result.Result) error {
	// Goroutine: stops the load if the run is interrupted; returns at once.
	unhook := context.AfterFunc(ctx, begun.Stop)
	defer unhook()
	warmup, duration := result.Seconds(j.Warmup), result.Seconds(j.Duration)
	j.Progress.watch(j.phase("warm-up"), begun, 0, warmup, begun.Warm())
	stopProfiles, err := j.startProfiles(t)
	if err != nil {
		begun.Stop()
		return err
	}
	staged, hasStages := t.(target.Staged)
	if hasStages {
		staged.ResetStages()
	}
	before := j.read(t)
	applied := countApplied(t, j.Scenario)
	endEvent := j.play(t)
	j.Progress.watch(j.phase("measure"), begun, warmup, warmup+duration, begun.Over())
	if j.Scenario.CountsLate() {
		one.Overload = &result.Overload{Applied: applied()}
	}
	after := j.read(t)
	if hasStages {
		after.stages = staged.TakeStages()
	}
	one.Interrupted = ctx.Err() != nil
	profiled := stopProfiles(one)
	endEvent(one)
	if err := errors.Join(before.err, after.err); err != nil {
		return errors.Join(err, profiled)
	}
	used, counted := after.usage.Sub(before.usage), after.counters.Sub(before.counters)
	one.Counted = after.at.Sub(before.at).Seconds()
	one.CPU = used.CPU + counted.CPU
	one.ThreadWaits = used.Waits.Add(counted.Waits)
	recordNodes(one, before.nodes, after.nodes)
	one.SetDisturbance(after.machine.Since(before.machine, one.CPU, runtime.NumCPU()))
	if one.Disturbance != nil && one.Connect {
		one.Disturbance.Others = nil // the nodes' processor time may be that of other machines
	}
	one.AllocPerOp = float64(used.Alloc+counted.Alloc) / max(one.Counted, 1e-9) // by puts per second once they are counted
	one.WALBytes, one.WALSyncs, one.Frames = counted.WALBytes, counted.WALSyncs, counted.Frames
	one.WALDirectSyncs, one.WALRingSyncs = counted.WALDirectSyncs, counted.WALRingSyncs
	one.WireBytes = counted.WireBytes
	one.LoopRounds, one.LoopWakes = counted.Rounds, counted.Wakes
	if counted.Frames > 0 {
		one.EntriesPerFrame = float64(counted.Entries) / float64(counted.Frames)
	}
	// Entries come from the same readings as the bytes. Answered writes would be off by those in
	// flight.
	if entries := float64(counted.Entries); entries > 0 {
		one.DiskPerPut, one.WirePerPut = float64(counted.WALBytes)/entries, float64(counted.WireBytes)/entries
	}
	one.SetStages(after.stages)
	one.Busy, one.Answers = busyBetween(one, &before, &after), after.answers
	one.NodeLoads = loadsBetween(&one.Key, &before, &after)
	one.MaxRSS, err = result.Peak()
	one.MaxRSS += counted.PeakRSS
	return errors.Join(err, profiled)
}

// startProfiles starts those of this process and of the nodes in other processes, and returns what
// completes the files and names them in the result.
func (j *Job) startProfiles(t target.Target) (stop func(*result.Result) error, err error) {
	stopHere, err := j.Profiles.Start()
	nodes, others := t.(target.Profiled)
	if err == nil && others {
		if err = nodes.StartProfiles(); err != nil {
			err = errors.Join(err, stopHere())
		}
	}
	if err != nil {
		return nil, fmt.Errorf("profile: %w", err)
	}
	return func(one *result.Result) error {
		err := stopHere()
		if one.ProfileFiles = j.Profiles.Names(); others {
			names, failure := nodes.StopProfiles()
			one.ProfileFiles, err = append(one.ProfileFiles, names...), errors.Join(err, failure)
		}
		if err != nil {
			return fmt.Errorf("profile: %w", err)
		}
		return nil
	}, nil
}

// settle waits until all replicas have applied the same entries.
//
// A write whose caller has timed out can still be on its way to the log. If it commits while the
// nodes close, only some of them apply it, and the safety check fails. So after a load with
// deadlines, the log must also have stopped growing.
func (j *Job) settle(ctx context.Context, t target.Target) error {
	err := t.Settle(ctx)
	if err != nil || j.Scenario.Deadline == 0 {
		return err
	}
	quiet := 250*time.Millisecond + 2*time.Duration(j.Scenario.Delay)
	return target.Await(ctx, func() error {
		before := t.Counters().Entries
		time.Sleep(quiet)
		if t.Counters().Entries != before {
			return errors.New("the log still grows after the load has ended")
		}
		return t.Settle(ctx)
	})
}

// finish waits until everything outstanding is answered and applied, then closes and checks the
// target. If a part of that fails, it returns false, and the failure is in the safety verdict, or
// for a ceiling in the error.
func (j *Job) finish(begun *load.Run, t target.Target, one *result.Result) (finished bool, err error) {
	draining, cancel := context.WithTimeout(context.Background(), drainTimeout)
	defer cancel()
	drained := begun.Drain(draining)
	others, err := j.stopOtherClients(draining, t)
	if err != nil {
		// Without their books, the safety check would take their writes for ones that nobody made.
		return false, errors.Join(t.Close(), err)
	}
	var failures []error
	if drained {
		settling, cancel := context.WithTimeout(context.Background(), settleTimeout)
		defer cancel()
		unsettled := j.settle(settling, t)
		if unsettled == nil && j.Settled != nil {
			j.Settled(t)
		}
		failures = append(failures, unsettled)
	} else {
		failures = append(failures, fmt.Errorf("puts were not answered within %v after the end", drainTimeout))
	}
	failures = append([]error{t.Close()}, failures...) // what a node failed with says more than who waited for it
	if !drained {
		closing, cancel := context.WithTimeout(context.Background(), drainTimeout)
		defer cancel()
		if !begun.Drain(closing) {
			return false, errors.Join(append(failures, errors.New("closing the target did not answer them"))...)
		}
	}
	m := j.measurement(begun, others)
	one.Duration = m.Duration.Seconds()
	one.Ops, one.Errors, one.Histogram = m.Ops, m.Errors, result.Encode(m.Latency)
	one.Latency, one.Series, one.Generator, one.Reads = result.NewLatency(m.Latency), m.Series, m.Generator, m.Reads
	if m.Overload != nil && one.Overload != nil {
		m.Overload.Applied = one.Overload.Applied
	}
	one.Overload = m.Overload
	one.SetStretches()
	if m.FirstError != nil {
		one.FirstError = m.FirstError.Error()
	}
	if m.Ops > 0 {
		one.PutPerS = float64(m.Ops) / one.Duration
		one.AllocPerOp /= one.PutPerS
	} else {
		one.AllocPerOp = 0
	}
	if one.Invalid == "" {
		one.Invalid, one.GeneratorAtFault = useless(one)
	}
	failure := errors.Join(failures...)
	return failure == nil, judge(one, m, t, failure)
}

// useless says why figures tell nothing about the target, "" if they do.
func useless(one *result.Result) (why string, generatorAtFault bool) {
	switch g := one.Generator; {
	case one.Overload != nil && g.Behind:
		return fmt.Sprintf("the generator fell behind: %d of %d puts that were due were not issued within half of their deadline, want at most %g %%",
			g.Short, g.Offered, load.ShortMax*100), true
	case one.Overload != nil && g.Offered > 0: // that nothing is answered in time is a finding about the target
	case one.Ops == 0:
		return "no put was answered in the measured time", false
	case g != nil && g.Behind:
		return fellBehind(g, "puts"), true
	case one.Reads != nil && one.Reads.Ops == 0:
		return "no read was answered in the measured time", false
	case one.Reads != nil && one.Reads.Generator != nil && one.Reads.Generator.Behind:
		return fellBehind(one.Reads.Generator, "reads"), true
	}
	return "", false
}

// fellBehind describes a generator of puts or reads that could not keep up.
func fellBehind(g *result.Generator, operations string) string {
	return fmt.Sprintf("the generator fell behind: %d of %d %s that were due were not issued in the measured time although a client was free, want at most %g %%",
		g.Short, g.Offered, operations, load.ShortMax*100)
}

// judge adds the safety verdict. A ceiling has none; its failure is returned.
func judge(one *result.Result, m load.Measurement, t target.Target, failure error) error {
	replicas := t.Replicas()
	if replicas == nil {
		return failure
	}
	var unfinished []string
	if failure != nil {
		for line := range strings.Lines(failure.Error()) { // one for each error that was joined
			unfinished = append(unfinished, "did not finish: "+strings.TrimSpace(line))
		}
	}
	v := safety.Check(m.Books, replicas, unfinished)
	if r := one.Reads; r != nil && r.Stale > 0 {
		v.OK, v.Reasons = false, append(v.Reasons, fmt.Sprintf("stale reads: %d of those that were answered, the first: %s", r.Stale, r.FirstStale))
	}
	one.Safety = &v
	return nil
}
