package admission

import "time"

// The smallest window holds up to fewBytes, since its last frame may exceed the room. One whose calls
// are too large for that can shrink only to fewCalls.
const fewBytes, fewCalls = 2 * bytesMin, 4

// Factors of the target. A test in brackets exercises the rule.
const (
	// queuePaths is how many times its path a frame may wait, if that is more than queueTime. Where a
	// stage has a high fixed cost, a frame waits for the one before it however small both are
	// (TestFixedCostsDoNotShrinkTheWindow).
	queuePaths = 2
	// groupCommitSyncs is explained at [Window.groupCommitTime] (TestChangingSites).
	groupCommitSyncs = 5
	// cancelAgeShare is the part of the callers' timeout that an overloaded relay aims at
	// (TestAboveCapacityBelowLevel5). It leaves time for group commits if those take no more than
	// groupedCancelAgeShare (TestChangingSites).
	cancelAgeShare        = 0.5
	groupedCancelAgeShare = 0.75
	// noiseShare is the part of the target below which a delay proves no backlog
	// (TestJitterDoesNotShrinkTheWindow).
	noiseShare = 0.125
	// lateTargets is the delay that shows too large a window. A full window of the right size exceeds
	// one target too, since its last frame may exceed the room (TestWindowFollowsChanges).
	lateTargets = 1.5
)

func scaled(d time.Duration, factor float64) time.Duration { return time.Duration(float64(d) * factor) }

// path is the time that a write takes without a backlog. Each part is measured where it is spent.
type path struct {
	// trip is the round trip of a heartbeat to a quorum. commit is the rest of the time from an
	// append to its commit, mostly a quorum's syncs. On a follower, it is the time until a result.
	trip, commit stage
	// shortest is the lowest commit so far. On a follower, newer ones may include the leader's queue.
	shortest time.Duration
	// call is what a call of the state machine takes whatever its size.
	call time.Duration
	// behindOthers is how long a frame waits for the backlog of other groups. No rule multiplies
	// it as they do the distance, but the floors in limits.go apply to it.
	behindOthers time.Duration
}

// stage is the newest duration of a part of the path.
type stage struct {
	time  time.Duration
	known bool
	// proven is set once a measurement had no backlog. Until then the time is only an upper bound.
	proven bool
}

// note records a measurement. One that includes a backlog may only lower the time. Otherwise the
// window would take its own backlog for distance, and grow by it.
func (s *stage) note(d time.Duration, backlog bool) {
	if !s.known || !backlog || d < s.time {
		*s = stage{time: d, known: true, proven: s.proven || !backlog}
	}
}

// hasBacklog reports whether the window holds so much that a measurement may be the time for its bytes.
func (w *Window) hasBacklog() bool {
	return w.held > fewBytes && (w.entries > fewCalls || w.held > startBytesMin)
}

// NoteTrip records how long a quorum took to answer a heartbeat.
func (w *Window) NoteTrip(d time.Duration) {
	// While a probe drains the window, heartbeats have waited behind more than it still holds.
	backlog := w.drains() || w.hasBacklog()
	if f := w.probeFrame(); f != nil {
		backlog = f.queued || f.backlog > startBytesMin/2 || (w.hasBacklog() && w.now.Add(-d) > w.headStartEnd(f))
	}
	before := w.path.trip
	w.path.trip.note(d, backlog)
	w.limitDistance(&w.path.trip, before, d, w.held, w.others)
	w.usual.noteTrip(d, w.now)
	w.recentTrip, _ = w.UsualTimes()
}

// NoteCall records what a call of the state machine takes whatever its size.
func (w *Window) NoteCall(d time.Duration) { w.path.call = d }

// SharePath takes these times from a window that contains this one's frames.
func (w *Window) SharePath(whole *Window) {
	w.path, w.sharing = whole.path, whole.sharing
}

// Trip returns the round trip to a quorum, 0 if unknown.
func (w *Window) Trip() time.Duration { return w.path.trip.time }

// Shortest returns the lowest time of a commit so far, 0 if unknown.
func (w *Window) Shortest() time.Duration { return w.path.shortest }

// toCommit returns how long a frame takes until its commit.
func (p *path) toCommit() time.Duration { return p.trip.time + p.commit.time }

// distance returns how long a write takes without any backlog.
func (w *Window) distance() time.Duration { return w.path.toCommit() + w.path.call }

// Latency returns the part of a write's time that a smaller window would not shorten.
func (w *Window) Latency() time.Duration {
	if w.yields {
		return w.distance()
	}
	return w.distance() + w.path.behindOthers
}

// wantedTarget returns [Window.Target] before its limit.
func (w *Window) wantedTarget() time.Duration {
	target := w.Latency() + max(queueTime, queuePaths*w.distance(), w.sharedQueueTime())
	target *= w.parameters().targets
	grouped := w.Latency() + w.groupCommitTime()
	target = max(target, grouped)
	if o := &w.overload; w.parameters().heedsCancelAge && o.waited > 0 && o.shedWithin(forgetAfter, w.now) {
		target = min(target, max(queueTime, scaled(o.waited, cancelAgeShare)))
		// If the path is a slow disk, that would lower its capacity and so prolong the overload.
		if grouped <= scaled(o.waited, groupedCancelAgeShare) {
			target = max(target, grouped)
		}
	}
	return target
}

// groupCommitTime returns how much longer than its own sync a frame takes on a busy disk. That moves no
// bytes while it completes a sync. To reach two thirds of its bandwidth, it needs group commits of
// three sync times, and a frame may take two of those.
func (w *Window) groupCommitTime() time.Duration {
	if !w.path.commit.proven {
		return 0 // five times a first burst could keep the window from ever shrinking
	}
	return groupCommitSyncs * min(w.path.commit.time, probedMax)
}

// noise returns the delay that proves no backlog.
func (w *Window) noise() time.Duration { return scaled(w.Target(), noiseShare) }

// isLate reports whether a frame of this age shows too large a window.
func (w *Window) isLate(age time.Duration) bool {
	return age > w.Latency()+scaled(w.Target(), lateTargets)
}
