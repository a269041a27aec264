package admission

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

const (
	// queueTime is how long a frame may wait behind others. It is long enough to ride out the pauses of a
	// healthy disk, and a fifth of the deadline of a typical request.
	queueTime = 200 * time.Millisecond
	// portions is how many frames a full window has at least. A frame is answered as a whole, so with fewer
	// the link would be idle while the state machine works, and the other way round.
	portions = 4
	// An idle window is large enough for a link of idleBytesPerSecond, so that a burst costs no extra round
	// trips. Where those are short, it starts small and grows within a few of them.
	idleBytesPerSecond = 64 << 20
	idleBytesMin       = 256 << 10
	idleBytesMax       = 16 << 20
	// bytesMin lets a few dozen small writes through during a stall, which are soon done when it ends.
	// bytesMax keeps the arithmetic within an int32.
	bytesMin = 8 << 10
	bytesMax = 1 << 30
)

// Window limits the bytes that a leader has appended and not yet applied. Bytes include
// pipeline.EntryOverhead for each entry, so small entries count too. The zero value is ready for a new
// leadership.
//
// Owner: the rounds of a member.
type Window struct {
	// frames are appended and not applied, oldest first, from position head on. held is the sum of their bytes.
	frames []frame
	head   int
	held   int
	// size is the limit for held, 0 before the first update.
	size int
	// trip is the newest round trip to a quorum that was measured without a backlog.
	trip time.Duration
	// now is the time of the newest update. waiting says that proposals waited for room then, as they have
	// since waitingSince.
	now, waitingSince consensus.Instant
	waiting           bool

	base  base
	meter meter
}

type frame struct {
	last  codec.Index
	bytes int
	// backlog is what the window held with this frame, which is all that must be done before it is applied.
	backlog int
	at      consensus.Instant
}

// target returns the latency that a full window should have. Where a stage has a high fixed cost, such as a
// slow sync, a frame waits for the one before it however small both are.
func (w *Window) target() time.Duration {
	return w.latency() + max(queueTime, 2*w.latency())
}

// latency returns how long a write takes without a backlog.
func (w *Window) latency() time.Duration { return max(w.base.latency, w.trip) }

// noise returns the delay that proves no backlog.
func (w *Window) noise() time.Duration { return w.target() / 8 }

// sizeFor returns the size that would take the target time, if so many bytes take d.
func (w *Window) sizeFor(bytes int, d time.Duration) int {
	size := float64(bytes) * float64(w.target()) / float64(max(d, 1))
	return int(max(bytesMin, min(size, bytesMax)))
}

func (w *Window) idleSize() int {
	return int(max(idleBytesMin, min(idleBytesPerSecond*w.trip.Seconds(), idleBytesMax)))
}

// Append adds a frame that was appended to the log at the time of the newest update.
func (w *Window) Append(last codec.Index, bytes int) {
	if w.held == 0 {
		w.base.begin(w.now)
		w.meter.resume(w.now)
	}
	w.held += bytes
	w.frames = append(w.frames, frame{last: last, bytes: bytes, backlog: w.held, at: w.now})
}

// Update adapts the window to the last applied entry. waiting says whether proposals wait for room. While
// they do, the caller must call Update as soon as an entry is applied.
func (w *Window) Update(now consensus.Instant, applied codec.Index, waiting bool) {
	if rested := w.held == 0 && !w.waiting && now >= w.meter.pausedAt.Add(queueTime); rested || w.size == 0 {
		w.size = w.idleSize() // what the window has learned may be out of date
	}
	if w.held > 0 && w.frames[w.head].last <= applied {
		w.complete(now, applied, waiting)
	}
	if w.held > 0 {
		w.shrink(now)
	}
	if waiting && !w.waiting {
		w.waitingSince = now
	}
	w.now, w.waiting = now, waiting
}

// complete removes the applied frames. Each proves that the pipeline can do its backlog in the time it took.
func (w *Window) complete(now consensus.Instant, applied codec.Index, waiting bool) {
	proven := 0
	for w.held > 0 && w.frames[w.head].last <= applied {
		f := &w.frames[w.head]
		// The frame was applied at some time since the previous update. Only a waiting caller makes that exact.
		atMost, atLeast := time.Duration(now-f.at), time.Duration(w.now-f.at)
		if w.waiting {
			atLeast = atMost
		}
		w.base.sample(atLeast, f.backlog == f.bytes, w.noise())
		w.meter.add(f.bytes, w.waiting || atLeast-w.latency() >= w.noise())
		proven = max(proven, w.sizeFor(f.backlog, atMost))
		w.held -= f.bytes
		w.head++
	}
	if w.head > len(w.frames)/2 {
		w.frames, w.head = append(w.frames[:0], w.frames[w.head:]...), 0
	}
	w.meter.measure(now, w.target())
	if w.held == 0 && !waiting {
		w.size = max(proven, w.idleSize())
	} else {
		w.size = max(proven, w.size)
	}
}

// shrink lowers the size if the oldest frame has waited for so long that the pipeline can't be as fast as assumed.
func (w *Window) shrink(now consensus.Instant) {
	oldest := &w.frames[w.head]
	if waited := time.Duration(now-oldest.at) - w.latency(); waited >= w.noise() {
		w.size = min(w.size, w.sizeFor(oldest.backlog, waited))
	}
}

// NoteTrip records how long a quorum took to answer a heartbeat.
func (w *Window) NoteTrip(trip time.Duration) {
	if w.held == 0 && !w.waiting {
		w.trip = trip
		w.size = max(w.size, w.idleSize())
	}
}

// Trip returns the round trip to a quorum, 0 if unknown.
func (w *Window) Trip() time.Duration { return w.trip }

// Room returns how many more bytes may be appended now. While that is above 0, a call of any size may be.
func (w *Window) Room() int {
	switch {
	case w.Congested() && w.held > 0 && w.base.due(w.now, w.target()):
		return 0 // until the window is empty
	case w.waiting && w.held == 0:
		return w.Portion() / portions // its latency will count as the base, so it must be small
	}
	return max(0, w.size-w.held)
}

// Portion returns the size in bytes at which a frame should be closed.
func (w *Window) Portion() int { return w.size / portions }

// Congested reports whether proposals have been waiting for room, without a break, for the target time.
func (w *Window) Congested() bool { return w.waiting && w.now >= w.waitingSince.Add(w.target()) }

// Size returns the limit in bytes.
func (w *Window) Size() int { return w.size }

// Next returns the last entry of the oldest frame, 0 if the window is empty.
func (w *Window) Next() codec.Index {
	if w.held == 0 {
		return 0
	}
	return w.frames[w.head].last
}
