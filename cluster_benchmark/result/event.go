package result

import "github.com/millrace/millrace/cluster_benchmark/setting"

// Learner is the kind of event in which a node joins under load.
const Learner = "learner"

// Event is an event in the cluster during the measured time. A duration of 0 means that it did not
// complete within that time.
type Event struct {
	// Kind is the scenario's event. A snapshot scenario also has a [Learner], a node that joined
	// and was sent a snapshot.
	Kind string `json:"kind"`
	// At is the start, in seconds since the measured time began.
	At float64 `json:"at_s"`
	// Node is the affected node; 0 means all.
	Node uint64 `json:"node,omitempty"`
	// Took is the duration in milliseconds: until the last snapshot was written, the follower's
	// disk was back to normal, a new leader was seen to answer, or a learner had caught up, or the
	// state machines went on.
	Took float64 `json:"took_ms,omitempty"`
	// Recovery is the time to recover, in milliseconds: from the leader's kill to the next
	// acknowledged write, from the end of a follower's slowness until it had everything that the
	// leader had at that moment, from a learner's start until it had caught up, or from the end of
	// a stall until the full rate was answered again.
	Recovery float64 `json:"recovery_ms,omitempty"`
	// Rejoined is the time, in milliseconds, from a killed node's restart until it had applied
	// everything committed by the restart.
	Rejoined float64 `json:"rejoined_ms,omitempty"`
	// Installed is the time, in milliseconds, from a learner's start until it had the snapshot that
	// it was sent.
	Installed float64 `json:"installed_ms,omitempty"`
	// Bytes is the size of all snapshots written, on all nodes together, or of the snapshot sent to
	// a learner.
	Bytes int64 `json:"bytes,omitempty"`
	// Held counts the delayed syncs of a slow disk; Behind is the most entries that its node
	// lacked.
	Held   uint64 `json:"held,omitempty"`
	Behind uint64 `json:"behind,omitempty"`
	// Before, During and After summarize the answered writes around the event; Before and After
	// reach to the neighboring events. Nil if the series has no interval there. See
	// [Result.SetStretches].
	Before *Stretch `json:"before,omitempty"`
	During *Stretch `json:"during,omitempty"`
	After  *Stretch `json:"after,omitempty"`
}

// End returns the end, in seconds since the measured time began.
func (e *Event) End() float64 { return e.At + e.Took/1e3 }

// Stretch summarizes the writes answered in consecutive intervals of the series.
type Stretch struct {
	PutPerS float64 `json:"put_per_s"`
	// P99 is the median of the intervals' p99, in microseconds; 0 if nothing was answered.
	P99 float64 `json:"p99_us"`
}

// SetStretches sets Before, During and After of each event from the series. It uses only intervals
// that lie entirely within a stretch, because the interval in which a leader returns includes all
// writes that waited for it. An event too short to contain an interval uses those that it overlaps.
// An event with Took 0 lasted beyond the measured time. It also sets the Recovery of a stall.
func (r *Result) SetStretches() {
	for i := range r.Events {
		e := &r.Events[i]
		from, to := 0.0, r.Duration
		if i > 0 {
			from = r.Events[i-1].End()
		}
		if i+1 < len(r.Events) {
			to = r.Events[i+1].At
		}
		end := e.End()
		if e.Took == 0 {
			end = r.Duration
		}
		e.Before = r.stretch(func(begin, until float64) bool { return begin >= from && until <= e.At })
		e.During = r.stretch(func(begin, until float64) bool { return begin >= e.At && until <= end })
		if e.During == nil {
			e.During = r.stretch(func(begin, until float64) bool { return begin < end && until > e.At })
		}
		e.After = r.stretch(func(begin, until float64) bool { return begin >= end && until <= to })
		if e.Kind == setting.EventStall {
			r.setRecovery(e)
		}
	}
}

// stretch summarizes the selected intervals, or returns nil if there are none.
func (r *Result) stretch(within func(begin, end float64) bool) *Stretch {
	var seconds, ops, begin float64
	var p99 []float64
	for _, p := range r.Series {
		if within(begin, p.End) {
			seconds += p.End - begin
			ops += float64(p.Ops)
			if p.Ops > 0 {
				p99 = append(p99, p.P99)
			}
		}
		begin = p.End
	}
	if seconds == 0 {
		return nil
	}
	s := &Stretch{PutPerS: ops / seconds}
	if len(p99) > 0 {
		s.P99 = Median(p99)
	}
	return s
}

// Recovery returns the median recovery time of the events in milliseconds, or 0 if nothing had to
// recover or nothing did.
func (r *Result) Recovery() float64 {
	var values []float64
	for i := range r.Events {
		if v := r.Events[i].Recovery; v > 0 {
			values = append(values, v)
		}
	}
	if len(values) == 0 {
		return 0
	}
	return Median(values)
}
