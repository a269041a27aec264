package replica

import (
	"cmp"
	"math"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/admission"
	"github.com/millrace/millrace/pipeline"
)

// admitting decides when writes may leave the intake, which owns them until then.
// pipeline/admit.go describes how they wait.
type admitting struct {
	r      *Replica
	window admission.Window
	// covered is the part of the intake's bytes that counts as unapplied; see [pipeline.Intake.Cover].
	covered int
	// flushTo is the mark before which writes ignore the window, 0 for none. closing does that for
	// all writes. removing is set if the flush is for this node's removal, and not for a transfer.
	flushTo  pipeline.Mark
	removing bool
	closing  bool
	// answered is the core's QuorumAnswered, as last seen.
	answered consensus.Instant
	// sheds is set while the intake has a forecast.
	sheds bool
	// holdsBulk is set while [admitting.paceBulk] has no room.
	holdsBulk bool

	// Scratch space, reused by each round.
	departures []pipeline.Departure
}

// transferBulkBytesMin is the least that a transfer lets an import keep uncommitted. The window may
// be much smaller because of a slow state machine, which a transfer does not wait for.
const transferBulkBytesMin = 1 << 20

// waitReason says why writes stay in the intake.
type waitReason uint8

const (
	noWait waitReason = iota
	// waitTransfer: the next leader is about to be known, and callers can then be told its name.
	waitTransfer
	// waitTime: the leader can't give entries their time yet.
	waitTime
	// waitLevel: the entry that raises the protocol level is about to be appended, and comes first.
	waitLevel
	// waitDisk: too many bytes wait for this node's disk.
	waitDisk
	// waitApplier: too many bytes wait for a quorum or for the state machine.
	waitApplier
	// waitWindow: the log has enough work for now. Unlike the others, this reason does not hold back
	// batches that are admitted already.
	waitWindow
)

// waitReason returns why writes must wait now. The end of each reason brings another round. A node
// that does not lead has none but a transfer, since it refuses writes at once.
func (a *admitting) waitReason() waitReason {
	r := a.r
	switch {
	case r.proposals.paused():
		return waitTransfer
	case r.status.Role != consensus.Leader:
		return noWait
	case r.times.waits():
		return waitTime
	case r.levels.imminent():
		return waitLevel
	case r.commits.UnflushedBytes() > cmp.Or(r.cfg.Shared.UnflushedBytesMax, r.cfg.UnappliedBytesMax):
		return waitDisk
	case a.covered == 0 && a.spareBytes() < 0: // covered bytes take no more memory in the log
		return waitApplier
	case a.window.Room() == 0 && !a.ignoresWindow():
		return waitWindow
	}
	return noWait
}

// holdsAdmitted reports whether the reason holds back admitted batches too.
func (w waitReason) holdsAdmitted() bool { return w != noWait && w != waitWindow }

// ignoresWindow reports whether this leader is about to give up its leadership. It appends the
// writes that it has accepted first: afterwards it could only refuse them.
func (a *admitting) ignoresWindow() bool { return a.flushTo != 0 || a.leaves() }

// leaves reports whether this leader closes or removes itself. Unlike a transfer, that does not
// time out and leave it with the backlog in its log.
func (a *admitting) leaves() bool {
	r := a.r
	if a.closing || a.removing {
		return true
	}
	m := r.core.Membership()
	return m.Transient && !m.Stays(r.cfg.Node)
}

// flushForTransfer lets all writes that wait now ignore the window.
func (a *admitting) flushForTransfer() {
	a.flushTo = a.r.intake.Mark()
	a.r.requestRound()
}

// flushForRemoval does the same before this node's removal, and returns the mark after them.
func (a *admitting) flushForRemoval() pipeline.Mark {
	a.flushForTransfer()
	a.removing = true
	return a.flushTo
}

// flushForClose lets all writes ignore the window from now on.
func (a *admitting) flushForClose() { a.closing = true }

// resetWindow forgets the measurements of a leadership.
func (a *admitting) resetWindow() { a.window = admission.Window{} }

// paceBulk limits an allowance during a transfer, so that an import is appended only as fast as it
// is committed. If its backlog is too long for the link, the transfer times out, and later writes
// would otherwise wait behind all of that backlog.
func (a *admitting) paceBulk(next *pipeline.Allowance) {
	if room := a.bulkRoom(); room > 0 {
		next.Room = min(next.Room, room)
	} else {
		next.HoldBulk = true
	}
}

// bulkRoom returns how many more bytes of an import may be appended during a transfer.
func (a *admitting) bulkRoom() int {
	uncommitted := a.r.proposals.bytes - a.covered
	return max(a.window.Size(), transferBulkBytesMin) - uncommitted
}

// flushed reports whether the writes before a mark are in the log, or have no memory there.
func (a *admitting) flushed(m pipeline.Mark) bool {
	reason := a.waitReason()
	return a.r.intake.Passed(m) || reason == waitDisk || reason == waitApplier
}

// round appends the writes that have room, or refuses them if this member does not lead.
func (a *admitting) round() {
	r := a.r
	backlog := r.intake.Backlog()
	a.updateWindow(backlog)
	for more := r.failure == nil; more; {
		reason := a.waitReason()
		admitted := a.allow(reason, backlog)
		switch {
		case reason.holdsAdmitted() || (!admitted && r.intake.Bytes()+a.covered == 0):
			r.proposals.delay.reset()
			more = false
		case backlog:
			// An empty window admits only a small frame, to measure it, and has more room after that.
			r.proposals.delay.reset()
			more = r.proposals.take() && r.failure == nil
			a.cover(0)
		default:
			if !r.proposals.delay.hold(r.intake.Bytes()) {
				r.proposals.take()
			}
			more = false
		}
	}
	if backlog || a.covered > 0 {
		a.cover(a.coverableBytes())
	}
	a.holdTransfer(backlog)
}

func (a *admitting) updateWindow(backlog bool) {
	r := a.r
	a.departures = r.intake.TakeDepartures(a.departures[:0])
	if r.status.Role != consensus.Leader {
		return
	}
	for _, d := range a.departures {
		a.window.NoteDeparture(d)
	}
	a.window.Shared = r.intake.BulkWaits() && r.cfg.Shared.Unapplied.Others()
	a.window.Update(r.now, r.out.Commit, r.applier.Applied(), backlog)
}

// allow gives the intake its allowance, and reports whether that has admitted anything.
func (a *admitting) allow(reason waitReason, backlog bool) (admitted bool) {
	r := a.r
	var next pipeline.Allowance
	leads := r.status.Role == consensus.Leader
	if leads {
		next = pipeline.Allowance{
			Portion: a.window.Portion(), Forecast: a.window.Forecast(), Margin: a.window.Margin(), Patience: a.window.Patience(),
		}
	}
	switch {
	case reason != noWait:
	case !leads || a.ignoresWindow():
		next = pipeline.Allowance{Room: math.MaxInt}
		if backlog {
			next.Room = max(1, a.takeableBytes())
		}
		if leads && !a.leaves() {
			a.paceBulk(&next)
		}
	default:
		next.Room = a.window.Room()
		if backlog {
			next.Room = max(1, min(next.Room, a.takeableBytes()))
		}
		if a.window.Next() == 0 {
			next.Portion = min(next.Portion, next.Room)
		}
	}

	a.holdsBulk = next.HoldBulk

	// Most rounds need not take the intake's lock, since its old allowance is close enough.
	known := r.intake.Room()
	near := known >= next.Room-next.Room/8 && known-next.Room <= next.Room/8
	if near && !backlog && !a.sheds && next.Forecast == nil {
		return false
	}
	a.sheds = next.Forecast != nil
	return r.intake.Allow(next)
}

// holdTransfer keeps a transfer of the leadership from blocking proposals before the accepted ones
// are in the log. The core may begin a transfer in any step, so it must know of a backlog before.
func (a *admitting) holdTransfer(backlog bool) {
	r := a.r
	transfers := r.status.Transferee != 0
	needed := transfers || a.removing
	if a.flushTo != 0 && (!needed || a.flushed(a.flushTo)) {
		a.flushTo, a.removing = 0, false
		r.requestRound() // the intake needs its usual allowance again
	}
	if released := r.core.HoldTransfer(a.flushTo != 0 || (backlog && !transfers)); released {
		r.Step(consensus.Input{Kind: consensus.InputTick})
	}
}

// watch asks for a round as soon as waiting writes have room. It is called at the end of a round.
func (a *admitting) watch() {
	r := a.r
	if r.status.Role != consensus.Leader || (!r.intake.Backlog() && r.intake.Bytes()+a.covered == 0) {
		return
	}
	full := a.waitReason() == waitApplier
	if !full && !r.intake.Backlog() {
		return
	}
	r.applier.AwaitRoom()
	if a.window.Due(r.out.Commit, r.applier.Applied()) || (full && a.waitReason() != waitApplier) {
		r.requestRound()
	}
	if a.holdsBulk && a.bulkRoom() > 0 {
		r.requestRound()
	}
}

// spareBytes returns what is left of the limit for unapplied bytes. It is negative beyond the limit.
func (a *admitting) spareBytes() int {
	r := a.r
	return r.unappliedMax() - r.proposals.bytes - r.applier.QueuedBytes()
}

// takeableBytes returns how many bytes may leave the intake within the limits for memory.
func (a *admitting) takeableBytes() int {
	r := a.r
	if r.status.Role != consensus.Leader {
		return math.MaxInt
	}
	bytes := a.covered + max(0, a.spareBytes())
	if r.cfg.Shared.Unapplied != nil {
		bytes = min(bytes, r.cfg.Shared.UnflushedBytesMax-r.commits.UnflushedBytes())
	}
	return bytes
}

// coverableBytes returns how many more waiting bytes may count as unapplied. Entries that this
// node's disk has not flushed stay in memory even once they are applied.
func (a *admitting) coverableBytes() int {
	r := a.r
	if r.status.Role != consensus.Leader {
		return 0
	}
	return min(a.spareBytes(), r.cfg.UnappliedBytesMax-r.commits.UnflushedBytes()-a.covered)
}

// cover counts up to so many more waiting bytes as unapplied, and stops counting those that have
// left the intake.
func (a *admitting) cover(more int) {
	covered := a.r.intake.Cover(more)
	a.r.proposals.count(covered - a.covered)
	a.covered = covered
}

// noteHeartbeatReply measures the round trip to a quorum, if this reply completes one.
func (a *admitting) noteHeartbeatReply(m *codec.Message) {
	r := a.r
	if sent := consensus.Instant(m.Stamp); sent > a.answered && sent == r.core.QuorumAnswered() {
		a.answered = sent
		a.window.NoteTrip(time.Duration(r.now - sent))
	}
}

// end fails all writes that still wait, and closes the intake.
func (a *admitting) end(cause error) {
	for _, b := range a.r.intake.End(cause) {
		a.r.applier.Refuse(b, cause)
	}
	a.cover(0)
}
