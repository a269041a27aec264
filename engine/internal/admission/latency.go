package admission

import "time"

// lateRoundsMax is after how many round trips of late frames the backlog is not their cause. The first
// may carry a backlog from before a slowdown, and the window needs the second to drain it.
const lateRoundsMax = 3

// path is the time that a write takes without a backlog. Each part is measured where it is spent.
type path struct {
	// trip is the round trip to a quorum, and sync the duration of a sync of the log.
	trip, sync stage
	// call is what a call of the state machine takes whatever its size.
	call time.Duration
}

// stage is the newest duration of a part of the path.
type stage struct {
	time  time.Duration
	known bool
}

// note records a measurement. One that includes a backlog may only lower the time. Otherwise the
// window would take its own backlog for distance, and grow by it.
func (s *stage) note(d time.Duration, backlog bool) {
	if !s.known || !backlog || d < s.time {
		*s = stage{time: d, known: true}
	}
}

// hasBacklog reports whether a measurement may include time behind other frames. It does not once
// frames stay late although the window shrinks: the path itself has become longer then.
func (w *Window) hasBacklog() bool {
	return w.Shared || (w.held > bytesMin && w.lateRounds < lateRoundsMax)
}

// NoteTrip records how long a quorum took to answer a heartbeat, or a leader a forwarded proposal.
func (w *Window) NoteTrip(d time.Duration) { w.path.trip.note(d, w.hasBacklog()) }

// NoteSync records how long a sync of the log took.
func (w *Window) NoteSync(d time.Duration) { w.path.sync.note(d, w.hasBacklog()) }

// NoteCall records what a call of the state machine takes whatever its size.
func (w *Window) NoteCall(d time.Duration) { w.path.call = d }

// SharePath takes these times from a window that contains this one's frames.
func (w *Window) SharePath(whole *Window) { w.path = whole.path }

// Trip returns the round trip to a quorum, 0 if unknown.
func (w *Window) Trip() time.Duration { return w.path.trip.time }

// latency returns how long a write takes without a backlog.
func (w *Window) latency() time.Duration { return w.path.trip.time + w.path.sync.time + w.path.call }

// Target returns the latency that a full window should have. Where a stage has a high fixed cost, such as a
// slow sync, a frame waits for the one before it however small both are.
func (w *Window) Target() time.Duration { return w.latency() + max(queueTime, 2*w.latency()) }

// noise returns the delay that proves no backlog.
func (w *Window) noise() time.Duration { return w.Target() / 8 }

// isLate reports whether a frame of this age shows too large a window. A full window of the right
// size exceeds the target too, since its last frame may exceed the room.
func (w *Window) isLate(age time.Duration) bool { return age-w.latency() > w.Target()*3/2 }
