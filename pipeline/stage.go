package pipeline

import (
	"math"
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/codec/contract"
)

// Sampling selects calls to trace through the stages. The zero value traces none.
type Sampling struct {
	// Observe receives the times of the traced calls, from several goroutines at once. It must not
	// block.
	Observe func(contract.StageTime)
	// Interval is the average time between two traced calls, accurate to a factor of two, if there
	// are enough calls. Each call is equally likely to be chosen. It must be above 0.
	Interval time.Duration
}

// Trace follows one call through its stages.
//
// Owner: that of the call's batch; at the end the caller.
type Trace struct {
	observe func(contract.StageTime)
	next    contract.Stage // the current one of the consecutive stages
	at      time.Time
}

// also returns a trace that reports to another function, too. t may be nil.
func (t *Trace) also(observe func(contract.StageTime)) *Trace {
	if t == nil {
		return &Trace{observe: observe, next: contract.StageIntake, at: time.Now()}
	}
	sampled := t.observe
	t.observe = func(st contract.StageTime) {
		sampled(st)
		observe(st)
	}
	return t
}

// Traces are the traces of a batch, usually none. The loop owns them until the commit, then the
// [Applier].
type Traces []*Trace

// Pass ends the stage s and begins the one that follows it. It ignores traces in another stage: a
// call whose leader lost its leadership has missed a stage and is no longer traced.
func (ts Traces) Pass(s contract.Stage, now time.Time) {
	for _, t := range ts {
		t.pass(s, now)
	}
}

// Tell reports a concurrent stage, once for each trace.
func (ts Traces) Tell(st contract.StageTime) {
	for _, t := range ts {
		t.observe(st)
	}
}

func (t *Trace) pass(s contract.Stage, now time.Time) {
	if t.next != s {
		return
	}
	t.observe(contract.StageTime{Stage: s, Duration: now.Sub(t.at), End: now})
	t.at = now
	switch s {
	case contract.StageIntake:
		t.next = contract.StageQuorum
	case contract.StageQuorum:
		t.next = contract.StageApply
	case contract.StageApply:
		t.next = contract.StageAnswer
	default:
		t.next = contract.StageEnd
	}
}

// sampler picks calls at random, on average one in [sampler].every. That number follows the rate of
// calls slowly. Otherwise it would pick more of the few calls during a stall, and exaggerate the
// latency.
//
// Owner: none; the lock of its [Intake] guards it.
type sampler struct {
	left   int           // calls up to the next one that is traced, including it; MaxInt if none is
	every  int           // one call in this many is traced, on average
	tally  int           // calls traced in the current period
	since  time.Time     // start of the current period
	period time.Duration // how often every is reconsidered
	expect int           // traced calls expected in a period
	Sampling
}

const (
	ratePeriod = time.Second
	expectMin  = 16 // fewer calls say little about a rate
	everyRise  = 16 // largest factor by which every may grow at once, since a burst says little
	everyMax   = 1 << 20
)

func newSampler(s Sampling) sampler {
	if s.Observe == nil {
		return sampler{left: math.MaxInt}
	}
	period := max(ratePeriod, expectMin*s.Interval)
	return sampler{
		Sampling: s,
		every:    1,
		left:     1,
		since:    time.Now(),
		period:   period,
		expect:   int(period / s.Interval),
	}
}

// call counts a call, and returns its trace, or nil if the call is not picked.
func (s *sampler) call() *Trace {
	s.left--
	if s.left > 0 {
		return nil
	}
	return s.follow()
}

// follow starts a trace, and picks the next call to trace.
func (s *sampler) follow() *Trace {
	now := time.Now()
	s.tally++
	if took := now.Sub(s.since); took >= s.period || s.tally > 2*s.expect {
		s.adapt(took)
		s.tally = 0
		s.since = now
	}
	// The gap is random, with a mean of every. A fixed gap could fall in step with a pattern in the
	// calls.
	s.left = 1 + rand.IntN(2*s.every-1)
	return &Trace{observe: s.Observe, next: contract.StageIntake, at: now}
}

// adapt recomputes every if the calls were traced more than twice as often as configured, or less
// than half as often.
func (s *sampler) adapt(took time.Duration) {
	want := float64(s.every) * float64(s.tally) * float64(s.Interval) / float64(max(took, 1))
	if ratio := want / float64(s.every); ratio < 0.5 || ratio > 2 {
		s.every = int(max(1, min(want, float64(s.every*everyRise), everyMax)))
	}
}
