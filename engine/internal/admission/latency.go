package admission

import "time"

// The smallest window holds up to fewBytes, since its last frame may exceed the free space. One
// whose calls are too large for that can shrink only to fewCalls.
const fewBytes, fewCalls = 2 * bytesMin, 4

// Factors of the target. A test in brackets exercises the rule.
const (
	// queueBaselines is how many times the baseline latency a frame may wait, if that is more than
	// QueueTime. Where a stage has a high fixed cost, a frame waits for the one before it however
	// small both are (TestFixedCostsDoNotShrinkTheWindow).
	queueBaselines = 2
	// groupCommitSyncs is explained at [Window.groupCommitTime] (TestChangingSites).
	groupCommitSyncs = 5
	// cancelAgeShare is the part of the callers' timeout that an overloaded relay aims at. It
	// leaves time for group commits if those take no more than groupedCancelAgeShare
	// (TestChangingSites).
	cancelAgeShare        = 0.5
	groupedCancelAgeShare = 0.75
	// noiseShare is the part of the target below which a delay proves no backlog
	// (TestJitterDoesNotShrinkTheWindow).
	noiseShare = 0.125
	// lateTargets is the delay that shows too large a window. A full window of the right size
	// exceeds one target too, since its last frame may exceed the free space
	// (TestWindowFollowsChanges).
	lateTargets = 1.5
)

func scaled(d time.Duration, factor float64) time.Duration { return time.Duration(float64(d) * factor) }

// baseline holds the parts of the baseline latency, which is the time that a write takes without a
// backlog. Each part is measured where it is spent.
type baseline struct {
	// trip is the round trip of a heartbeat to a quorum. commit is the rest of the time from an
	// append to its commit, mostly a quorum's syncs. On a follower, it is the time until a result.
	trip, commit stage
	// shortest is the lowest commit so far. On a follower, newer ones may include the leader's
	// queue.
	shortest time.Duration
	// call is the time that a call of the state machine takes, whatever its size.
	call time.Duration
	// behindOthers is how long a frame waits for the backlog of other groups. The rules do not
	// multiply it as they do [baseline.total], but the floors in limits.go apply to it.
	behindOthers time.Duration
}

// stage is the newest duration of a part of the baseline latency.
type stage struct {
	time  time.Duration
	known bool
	// proven is set once a measurement had no backlog. Until then the time is only an upper bound.
	proven bool
}

// note records a measurement that met no backlog.
func (s *stage) note(d time.Duration) { *s = stage{time: d, known: true, proven: true} }

// noteUpperBound records a measurement that includes a backlog. It may only lower the time.
// Otherwise the window would take its own backlog for baseline latency, and grow by it.
func (s *stage) noteUpperBound(d time.Duration) {
	if !s.known || d < s.time {
		s.time = d
		s.known = true
	}
}

// hasBacklog reports whether the window holds so much that a measurement may be the time for its
// bytes.
func (w *Window) hasBacklog() bool {
	return w.held > fewBytes && (w.entries > fewCalls || w.held > startBytesMin)
}

// NoteTrip records how long a quorum took to answer a heartbeat.
func (w *Window) NoteTrip(d time.Duration) {
	// While a probe drains the window, heartbeats have waited behind more than it still holds.
	backlog := w.isDraining() || w.hasBacklog()
	if f := w.probeFrame(); f != nil {
		// The probe has drained the window. A heartbeat can have waited only behind the probe's own
		// frame, or, if it was sent after the head start, behind later frames.
		sentLater := w.now.Add(-d) > w.headStartEnd(f)
		backlog = f.backlogged || f.backlog > startBytesMin/2 || (w.hasBacklog() && sentLater)
	}
	before := w.baseline.trip
	if backlog {
		w.baseline.trip.noteUpperBound(d)
	} else {
		w.baseline.trip.note(d)
	}
	w.limitStageGrowth(&w.baseline.trip, before, d, w.held, w.others)
	w.usual.noteTrip(d, w.now)
	w.recentTrip, _ = w.UsualTimes()
}

// NoteCall records how long a call of the state machine takes, whatever its size.
func (w *Window) NoteCall(d time.Duration) { w.baseline.call = d }

// SharePath copies the baseline latency, and the measurements of the shared links and disk, from a
// window that contains this one's frames.
func (w *Window) SharePath(whole *Window) {
	w.baseline = whole.baseline
	w.sharing = whole.sharing
}

// Trip returns the round trip to a quorum, 0 if unknown.
func (w *Window) Trip() time.Duration { return w.baseline.trip.time }

// Shortest returns the lowest time of a commit so far, 0 if unknown.
func (w *Window) Shortest() time.Duration { return w.baseline.shortest }

// toCommit returns how long a frame takes until its commit.
func (b *baseline) toCommit() time.Duration { return b.trip.time + b.commit.time }

// total returns how long a write takes without any backlog.
func (b *baseline) total() time.Duration { return b.toCommit() + b.call }

// Latency returns the part of a write's time that a smaller window would not shorten: the baseline
// latency, and the wait behind other groups.
func (w *Window) Latency() time.Duration {
	if w.yields {
		// Bulk writes give way to other groups, so the wait behind those counts as backlog.
		return w.baseline.total()
	}
	return w.baseline.total() + w.baseline.behindOthers
}

// wantedTarget returns [Window.Target] before its limit.
func (w *Window) wantedTarget() time.Duration {
	target := w.Latency() + max(QueueTime, queueBaselines*w.baseline.total(), w.sharedQueueTime())
	target *= w.parameters().targets
	grouped := w.Latency() + w.groupCommitTime()
	target = max(target, grouped)
	o := &w.overload
	if w.parameters().heedsCancelAge && o.waited > 0 && o.shedWithin(forgetAfter, w.now) {
		target = min(target, max(QueueTime, scaled(o.waited, cancelAgeShare)))
		// If the slowest stage is a disk, a target without time for group commits would lower its
		// capacity and so prolong the overload.
		if grouped <= scaled(o.waited, groupedCancelAgeShare) {
			target = max(target, grouped)
		}
	}
	return target
}

// groupCommitTime returns how much longer than its own sync a frame takes on a busy disk. A disk
// moves no bytes while it completes a sync. To reach two thirds of its bandwidth, it needs group
// commits of three sync times, and a frame may take two of those.
func (w *Window) groupCommitTime() time.Duration {
	if !w.baseline.commit.proven {
		return 0 // five times a first burst could keep the window from ever shrinking
	}
	return groupCommitSyncs * min(w.baseline.commit.time, probedMax)
}

// noise returns the delay below which a frame proves no backlog.
func (w *Window) noise() time.Duration { return scaled(w.Target(), noiseShare) }

// isLate reports whether a frame of this age shows too large a window.
func (w *Window) isLate(age time.Duration) bool {
	return age > w.Latency()+scaled(w.Target(), lateTargets)
}
