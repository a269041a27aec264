package replica

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
)

// lastWrites are the writes that a leader had accepted when it began to give up its leadership, by a
// transfer or by its own removal. Afterwards it could only refuse them, so it serves them first. It
// does so at the usual pace, since the next leader would inherit a backlog in the log, and all its
// writes would wait behind that. Bulk proposals get only the [Replica.graceTime].
//
// The zero value has no writes.
type lastWrites struct {
	mark pipeline.Mark
	// end is when the caller needs the rest of its time for the change of leader.
	end consensus.Instant
	// graceEnd is when the leader stops waiting for bulk proposals.
	graceEnd consensus.Instant
	// applied is the [Replica.progress], as first seen at movedAt.
	applied codec.Index
	movedAt consensus.Instant
}

// graceTime returns how long a leader serves the writes that must not hold up a change of leader. It
// is enough for a few windows, so the last few bulk writes are not refused.
func (r *Replica) graceTime() time.Duration { return 2 * r.admitting.window.Target() }

// progress returns a number that grows whenever this member or the target of its transfer applies entries.
func (r *Replica) progress() codec.Index {
	return r.applier.Applied() + r.admitting.transfer.targetApplied
}

// lastWrites marks the writes that wait now, for a caller with that deadline.
func (r *Replica) lastWrites(deadline consensus.Instant) lastWrites {
	w := lastWrites{mark: r.intake.Mark(), end: deadline, applied: r.progress(), movedAt: r.now.Add(-r.applyWatch.waited())}
	w.graceEnd = r.now.Add(r.graceTime())
	if deadline != consensus.Never {
		change := r.admitting.window.Target() + r.cfg.ElectionTimeoutMin
		w.end = deadline.Add(-min(change, time.Duration(deadline-r.now)/2))
	}
	return w
}

// wait reports whether the leader should still wait for these writes. It gives up if none is applied
// any more, since another leader may be the remedy. Its heartbeats bring the rounds that notice that.
func (w *lastWrites) wait(r *Replica) bool {
	if w.mark == 0 {
		return false
	}
	if applied := r.progress(); applied != w.applied {
		w.applied, w.movedAt = applied, r.now
	}
	stalled := r.status.Apply == consensus.ApplyStalled || r.now >= w.movedAt.Add(2*r.cfg.ElectionTimeoutMax)
	switch {
	case stalled || r.now >= w.end:
		return false
	case r.now < w.graceEnd:
		return !r.intake.Passed(w.mark)
	}
	return !r.intake.PassedExceptBulk(w.mark)
}

// deadlineAfter returns the end of a caller's timeout, or [consensus.Never] if that is 0.
func (r *Replica) deadlineAfter(timeout time.Duration) consensus.Instant {
	if timeout <= 0 {
		return consensus.Never
	}
	return r.now.Add(min(timeout, time.Duration(consensus.Never-r.now)))
}

// postponedMax stands for no limit. The writes before a mark end, or stall, long before.
const postponedMax = 24 * time.Hour

// transferHold keeps a transfer of the leadership from blocking proposals before its [lastWrites] are in the log.
type transferHold struct {
	writes lastWrites
	// postponed is set while a transfer without a caller's deadline has no limit. Its own begins after the writes.
	postponed bool
	// targetApplied is an entry that the target has applied. asked is the one that it was last asked
	// about, and askAgain is when to repeat that, since a busy target drops the request.
	targetApplied, asked codec.Index
	askAgain             timer
}

// begin is called when a transfer has begun, with the time that its caller has, 0 if unknown.
func (h *transferHold) begin(r *Replica, timeout time.Duration) {
	if r.status.Transferee != 0 && !r.status.Blocked {
		// If this replaces a transfer, the backlog that its target has allowed is still no stall.
		*h = transferHold{writes: r.lastWrites(r.deadlineAfter(timeout)), targetApplied: h.targetApplied}
		r.requestRound()
	}
}

// giveUp ends the wait for the writes before a mark, whose caller has left.
func (h *transferHold) giveUp(r *Replica, mark pipeline.Mark) {
	if mark != 0 && h.writes.mark == mark {
		h.writes = lastWrites{}
		r.requestRound()
	}
}

// round holds or releases the transfer. The core may begin one in any step, so it must know of a backlog before.
func (h *transferHold) round(r *Replica, backlog bool) {
	target := r.status.Transferee
	if target == 0 || r.status.Blocked {
		*h = transferHold{}
		r.core.HoldTransfer(backlog)
		return
	}
	hold := h.writes.wait(r)
	released := r.core.HoldTransfer(hold)
	restart := consensus.Input{Kind: consensus.InputTransfer, Peer: target, Ready: true}
	switch {
	case hold && !h.postponed && h.writes.end == consensus.Never:
		h.postponed = true
		restart.Timeout = postponedMax
		r.Step(restart)
	case !hold && h.postponed:
		*h = transferHold{}
		r.Step(restart)
	case released:
		h.writes = lastWrites{}
		r.Step(consensus.Input{Kind: consensus.InputTick})
	case hold:
		h.askTarget(r)
	}
}

// askTarget asks the target whether it has applied more than this member.
func (h *transferHold) askTarget(r *Replica) {
	target := r.peer(r.status.Transferee)
	if target == nil {
		return
	}
	probe := control.ApplyProbe{Vote: r.status.Vote, Mode: r.core.Membership().Mode, Commit: min(r.out.Commit, target.Match)}
	if probe.Commit <= r.admitting.applied() || (probe.Commit == h.asked && h.askAgain.pending(r.now)) {
		return
	}
	h.asked, h.askAgain = probe.Commit, timerAt(r.now.Add(r.cfg.HeartbeatInterval))
	// The heartbeat goes first on the same stream, and tells the target of the commit.
	to := target.Node
	r.Step(consensus.Input{Kind: consensus.InputHeartbeat})
	r.SendControl(to, probe)
}

func (h *transferHold) noteApplied(r *Replica, from codec.NodeID, applied codec.Index) {
	if from == r.status.Transferee && applied <= h.asked {
		h.targetApplied = max(h.targetApplied, applied)
	}
}

// outpaces reports whether writes go at the pace of a faster target. This member's state machine
// then falls behind on purpose, which is no stall.
func (h *transferHold) outpaces(r *Replica) bool {
	return h.writes.mark != 0 && h.targetApplied > r.applier.Applied()
}
