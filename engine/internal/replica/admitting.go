package replica

import (
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/admission"
	"github.com/millrace/millrace/pipeline"
)

// admitting gives the room in a leader's [admission.Window] to the proposals that wait for it: the intake's line of
// blocking calls, and the deferred asynchronous proposals.
//
// The deferred ones go first, since a blocking call may come from the goroutine that made them. Once the window is
// congested the two kinds take turns instead, so that an import does not hold up other callers.
type admitting struct {
	r      *Replica
	window admission.Window
	// deferred are taken from the intake, oldest first. Their bytes count as unapplied, so that a burst has as much
	// memory as if it were in the log.
	deferred      []*pipeline.Batch
	deferredBytes int
	// passed counts the deferred proposals that were appended or refused.
	passed uint64
	// closing says that the member is being closed, so that all accepted proposals ignore the window.
	closing bool
	// lead is how many more bytes of deferred proposals than of calls in line were appended while both waited.
	lead int
	// missed is the intake's count of missed deadlines, and answered the core's QuorumAnswered, as last seen.
	missed   uint64
	answered consensus.Instant
	// refuses says that the intake has a forecast.
	refuses bool
}

// round appends the proposals that have room, or refuses them if this member does not lead.
func (a *admitting) round() {
	r := a.r
	line, deferred := r.intake.Waiting()
	waiting := line || deferred || len(a.deferred) > 0
	if r.status.Role == consensus.Leader {
		a.window.Update(r.now, r.applier.Applied(), waiting)
		if missed := r.intake.Missed(); missed != a.missed {
			a.missed = missed
			a.window.NoteMiss()
		}
	}
	if !waiting {
		a.refresh()
		r.proposals.take(false)
		return
	}
	a.allow(0, false)
	for r.proposals.take(true) && a.step() {
	}
	a.fetch()
	if len(a.deferred) == 0 && a.allow(a.room(), false) && !r.proposals.gated() {
		r.again = true
	}
	if next := a.window.Next(); next != 0 {
		r.applier.AwaitRoom()
		r.again = r.again || r.applier.Applied() >= next
	}
}

// room returns how many bytes may be admitted now.
func (a *admitting) room() int {
	switch {
	case a.r.proposals.gated():
		return 0
	case a.r.status.Role != consensus.Leader || a.closing:
		return math.MaxInt - 1 // it still defers, and so keeps the order
	}
	return a.window.Room()
}

// refresh gives the intake a new allowance if its old one is far off. Most rounds need not take the intake's lock.
func (a *admitting) refresh() {
	room := a.room()
	if known := a.r.intake.Room(); a.refuses || a.window.Overloaded() || known < room-room/8 || known-room > room/8 {
		a.allow(room, false)
	}
}

func (a *admitting) allow(room int, overtake bool) (admitted bool) {
	allowance := pipeline.Allowance{Room: room, Overtake: overtake}
	if a.r.status.Role == consensus.Leader {
		allowance.Portion, allowance.Forecast = a.window.Portion(), a.window.Forecast()
	}
	if alone := allowance.Forecast; alone != nil && len(a.deferred) > 0 {
		allowance.Forecast = func(ahead int) time.Duration { return alone(2 * ahead) } // the kinds take turns
	}
	a.refuses = allowance.Forecast != nil
	return a.r.intake.Allow(allowance)
}

// step admits the next waiting proposals, and reports whether there were any with room.
func (a *admitting) step() bool {
	had := len(a.deferred)
	a.fetch()
	if had == 0 && len(a.deferred) > 0 {
		return true // older proposals may have been admitted since the last take
	}
	line, _ := a.r.intake.Waiting()
	if len(a.deferred) == 0 {
		a.lead = 0
		return line && a.allow(a.room(), false)
	}
	competes := line && a.window.Congested()
	if competes && a.lead >= 0 && !a.closing && a.overtake() {
		return true
	}
	bytes := a.passDeferred()
	if competes {
		a.lead = min(a.lead+bytes, a.window.Size())
	}
	return bytes > 0
}

// overtake appends calls from the line before the deferred proposals, and reports whether any had room.
func (a *admitting) overtake() bool {
	p := &a.r.proposals
	if !a.allow(min(a.room(), a.window.Portion()), true) {
		return false
	}
	before := p.bytes
	p.take(true)
	a.lead -= p.bytes - before
	return true
}

// fetch moves deferred proposals out of the intake while the limit for unapplied bytes allows.
func (a *admitting) fetch() {
	r, p := a.r, &a.r.proposals
	for {
		leads := r.status.Role == consensus.Leader
		if _, deferred := r.intake.Waiting(); !deferred || (leads && !a.hasMemory()) {
			return
		}
		space, had := r.unappliedMax()-p.bytes-r.applier.QueuedBytes(), len(a.deferred)
		a.deferred = r.intake.TakeDeferred(a.deferred, space, had == 0)
		if len(a.deferred) == had {
			return
		}
		for _, b := range a.deferred[had:] {
			a.count(b.Counted())
		}
	}
}

// hasMemory reports whether a leader may hold more deferred proposals. Entries that its own disk has not flushed stay in
// memory even once they are applied.
func (a *admitting) hasMemory() bool {
	r := a.r
	return !r.crowded(r.proposals.bytes) && r.commits.UnflushedBytes()+a.deferredBytes <= r.cfg.UnappliedBytesMax
}

func (a *admitting) count(bytes int) {
	a.deferredBytes += bytes
	a.r.proposals.count(bytes)
}

// passDeferred lines up the oldest deferred proposals for the log, and returns their bytes, 0 if there is no room.
func (a *admitting) passDeferred() int {
	r := a.r
	room := math.MaxInt
	switch {
	case r.proposals.heldUp():
		return 0
	case r.status.Role == consensus.Leader && !a.closing:
		if a.window.Room() == 0 {
			return 0
		}
		room = min(a.window.Room(), a.window.Portion())
		if a.window.Next() != 0 { // small frames would only cost syncs
			room = a.window.Portion()
		}
	}
	b := a.deferred[0].Split(room)
	if b == a.deferred[0] {
		a.deferred[0] = nil
		a.deferred = a.deferred[1:]
	}
	a.count(-b.Counted())
	a.passed += uint64(b.Entries())
	r.proposals.waiting = append(r.proposals.waiting, b)
	return b.Counted()
}

// appended reports whether the proposals that the intake had accepted at some time are in the log, apart from calls in line.
func (a *admitting) appended(then pipeline.Totals) bool {
	return a.passed >= then.Deferred && len(a.r.proposals.waiting) == 0 && a.r.intake.Totals().Taken >= then.Admitted
}

// noteHeartbeatReply measures the round trip to a quorum, if this reply completes one.
func (a *admitting) noteHeartbeatReply(m *codec.Message) {
	r := a.r
	if sent := consensus.Instant(m.Stamp); sent > a.answered && sent == r.core.QuorumAnswered() {
		a.answered = sent
		a.window.NoteTrip(time.Duration(r.now - sent))
	}
}

// end returns all batches that still wait, oldest first, and closes the intake.
func (a *admitting) end(cause error) []*pipeline.Batch {
	r := a.r
	r.intake.Close(cause)
	r.intake.Allow(pipeline.Allowance{Room: math.MaxInt})
	admitted, _ := r.intake.TakeSome(r.proposals.waiting, math.MaxInt)
	batches := r.intake.Take(slices.Concat(admitted, a.deferred))
	a.count(-a.deferredBytes)
	r.proposals.waiting, a.deferred = nil, nil
	return batches
}
