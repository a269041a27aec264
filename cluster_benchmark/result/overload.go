package result

import (
	"math"

	"github.com/millrace/millrace/cluster_benchmark/setting"
)

// Overload has the outcomes of writes whose callers have a deadline. A write counts once, however
// many attempts it had: as offered if it was due in the measured time, and with its outcome if it
// ended in that time. The outcomes therefore add up to Offered only if as many writes were
// outstanding at the end as at the start.
type Overload struct {
	Offered uint64 `json:"offered"`
	// Answered counts writes with an attempt that succeeded within its deadline. It equals the
	// result's Ops, and the result's latencies are those of these writes, from when they were due.
	Answered uint64 `json:"answered"`
	// Refused counts writes that certainly were not applied, as the errors of all their attempts
	// say. The safety check verifies that.
	Refused uint64 `json:"refused"`
	// Late counts the other writes: an attempt ended with an unknown outcome, usually at its
	// deadline, or succeeded after it.
	Late uint64 `json:"late"`
	// Calls counts the attempts that were passed to the target.
	Calls uint64 `json:"calls"`
	// Applied counts the entries that a node applied, averaged over the nodes. Those beyond
	// Answered were work for callers who had left.
	Applied uint64 `json:"applied"`
	// RefusedAfter is the time from when a refused write was due until its caller gave up.
	RefusedAfter Latency `json:"refused_after_us"`
	// FirstRefused and FirstLate are the first errors of attempts with these outcomes.
	FirstRefused string `json:"first_refused,omitempty"`
	FirstLate    string `json:"first_late,omitempty"`
}

// perSecond returns a figure that is a count divided by the measured time.
func perSecond(count func(*Overload) uint64) func(*Result) float64 {
	return func(r *Result) float64 {
		if r.Overload == nil {
			return 0
		}
		return ratio(float64(count(r.Overload)), r.Duration)
	}
}

// The full rate is back when fullPart of it is answered; fullSeconds must remain to show that.
const (
	fullPart    = 0.9
	fullSeconds = 1.0
)

// setRecovery sets the recovery time of a stall: from its end to the end of the first interval from
// which the full rate is answered, in that interval, in the second that begins with it, and in the
// rest of the measured time. A burst of answers before a collapse is thus no recovery.
func (r *Result) setRecovery(e *Event) {
	e.Recovery = 0
	for i, p := range r.Series {
		begin := r.begin(i)
		if e.Took == 0 || p.End <= e.End() || begin+fullSeconds > r.Duration {
			continue
		}
		if r.full(e, i, p.End) && r.full(e, i, begin+fullSeconds) && r.full(e, i, r.Duration) {
			e.Recovery = 1e3 * (p.End - e.End())
			return
		}
	}
}

// begin returns the start of an interval in seconds.
func (r *Result) begin(interval int) float64 {
	if interval == 0 {
		return 0
	}
	return r.Series[interval-1].End
}

// full reports whether the full rate was answered from an interval until a time. The full rate is
// the offered one, or in a closed loop that before the event, and at most the capacity.
func (r *Result) full(e *Event, from int, until float64) bool {
	var answered, offered, seconds float64
	for i := from; i < len(r.Series) && r.begin(i) < until-1e-9; i++ {
		p := &r.Series[i]
		answered, offered, seconds = answered+float64(p.Ops), offered+float64(p.Offered), p.End-r.begin(from)
	}
	switch {
	case r.Overload != nil: // which has counted them
	case r.Rate > 0:
		offered = r.Rate * seconds
	case e.Before != nil:
		offered = e.Before.PutPerS * seconds
	}
	if capacity := r.TotalCapacity(); capacity > 0 {
		offered = min(offered, capacity*seconds)
	}
	return answered > 0 && answered >= fullPart*offered
}

// recoveryMicros returns [Result.Recovery] in microseconds. After a stall without recovery it is
// infinite, so that medians, comparisons and limits take it for the worst result instead of a
// missing one.
func (r *Result) recoveryMicros() float64 {
	if r.Event == setting.EventStall && r.Recovery() == 0 && !r.Interrupted {
		return math.Inf(1)
	}
	return 1e3 * r.Recovery()
}
