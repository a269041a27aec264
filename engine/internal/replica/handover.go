package replica

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
)

// lastWrites are the writes that a leader had accepted when it began to give up its leadership, by
// a transfer or by its own removal. Afterwards it could only refuse them, so it serves them first.
// It does so at the usual pace, since the next leader would inherit a backlog in the log, and all
// its writes would wait behind that. Bulk proposals get only the [Replica.graceTime].
//
// The zero value has no writes.
type lastWrites struct {
	// mark is the position in the proposal queue after the last of these writes.
	mark pipeline.Mark
	// end is when the caller needs the rest of its time for the change of leader.
	end consensus.Instant
	// graceEnd is when the leader stops waiting for bulk proposals.
	graceEnd consensus.Instant
	// applied is the [Replica.progress], as first seen at movedAt.
	applied codec.Index
	movedAt consensus.Instant
}

// graceTime returns how long a leader serves the writes that must not hold up a change of leader.
// It is enough for a few windows, so the last few bulk writes are not refused.
func (a *admitting) graceTime() time.Duration { return 2 * a.window.Target() }

// progress returns a number that grows whenever this member or the target of its transfer applies
// entries.
func (a *admitting) progress() codec.Index {
	r := a.r
	return r.applier.Applied() + a.transfer.targetApplied
}

// lastWrites marks the writes that wait now, for a caller with that deadline.
func (a *admitting) lastWrites(deadline consensus.Instant) lastWrites {
	r := a.r
	w := lastWrites{
		mark:    r.intake.Mark(),
		end:     deadline,
		applied: a.progress(),
		// A stall that began earlier counts from its start.
		movedAt:  r.now.Add(-a.applyWatch.waited()),
		graceEnd: r.now.Add(a.graceTime()),
	}
	if deadline != consensus.Never {
		// Reserve time to drain the window and elect the successor, but at most half of the
		// caller's.
		change := a.window.Target() + r.cfg.ElectionTimeoutMin
		w.end = deadline.Add(-min(change, time.Duration(deadline-r.now)/2))
	}
	return w
}

// wait reports whether the leader should still wait for these writes. It gives up if none is
// applied any more, since another leader may be the remedy. Its heartbeats bring the rounds that
// notice that.
func (w *lastWrites) wait(a *admitting) bool {
	r := a.r
	if w.mark == 0 {
		return false
	}
	if applied := a.progress(); applied != w.applied {
		w.applied = applied
		w.movedAt = r.now
	}
	stalled := r.status.Apply == consensus.ApplyStalled ||
		r.now >= w.movedAt.Add(2*r.cfg.ElectionTimeoutMax)
	switch {
	case stalled:
		return false
	case a.proposals.uncompressed:
		// These writes are admitted, and only wait to be compressed. A leader that doesn't compress
		// would have appended them all, however little time the caller has.
		return !r.intake.Passed(w.mark)
	case r.now >= w.end:
		return false
	case r.now < w.graceEnd:
		return !r.intake.Passed(w.mark)
	}
	return !r.intake.PassedExceptBulk(w.mark)
}

// deadlineAfter returns the end of a caller's timeout, or [consensus.Never] if that is 0.
func (r *common) deadlineAfter(timeout time.Duration) consensus.Instant {
	if timeout <= 0 {
		return consensus.Never
	}
	return r.now.Add(min(timeout, time.Duration(consensus.Never-r.now)))
}

// postponedMax is the timeout of a postponed transfer, and stands for no limit. The writes before a
// mark end, or stall, long before.
const postponedMax = 24 * time.Hour

// transferHold keeps a transfer of the leadership from blocking proposals before its [lastWrites]
// are in the log.
type transferHold struct {
	writes lastWrites
	// postponed is set while a transfer whose caller has no deadline runs with postponedMax. Its
	// usual timeout starts only after the writes, which could otherwise use all of it.
	postponed bool
	// targetApplied is an entry that the target has applied.
	targetApplied codec.Index
	// probed is the entry in the last probe to the target. probeAgain is when to repeat that probe,
	// since a busy target drops it.
	probed     codec.Index
	probeAgain timer
}

// begin is called when a transfer has begun, with the time that its caller has, 0 if unknown.
func (h *transferHold) begin(a *admitting, timeout time.Duration) {
	r := a.r
	if r.status.Transferee != 0 && !r.status.Blocked {
		// If this replaces a transfer, the backlog that its target has allowed is still no stall.
		*h = transferHold{
			writes:        a.lastWrites(r.deadlineAfter(timeout)),
			targetApplied: h.targetApplied,
		}
		r.requestRound()
	}
}

// giveUp ends the wait for the writes before a mark, when the caller of the transfer has given up.
func (h *transferHold) giveUp(r *common, mark pipeline.Mark) {
	if mark != 0 && h.writes.mark == mark {
		h.writes = lastWrites{}
		r.requestRound()
	}
}

// round holds or releases the transfer, at the end of [admitting.round].
func (h *transferHold) round(a *admitting) {
	r := a.r
	target := r.status.Transferee
	if target == 0 || r.status.Blocked {
		*h = transferHold{}
		// The core may begin a transfer in any step, so it must know beforehand that writes wait.
		r.core.HoldTransfer(a.writesWait)
		return
	}
	hold := h.writes.wait(a)
	released := r.core.HoldTransfer(hold)
	restart := consensus.Input{Kind: consensus.InputTransfer, Peer: target, Ready: true}
	switch {
	case hold && !h.postponed && h.writes.end == consensus.Never:
		// Restart the transfer without a limit, so that it can't time out behind the writes.
		h.postponed = true
		restart.Timeout = postponedMax
		r.Step(restart)
	case !hold && h.postponed:
		// Restart it once more, now with its usual timeout.
		*h = transferHold{}
		r.Step(restart)
	case released:
		// The core acts on the release only in a step.
		h.writes = lastWrites{}
		r.Step(consensus.Input{Kind: consensus.InputTick})
	case hold:
		h.probeTarget(a)
	}
}

// probeTarget asks the target whether it has applied more than this member.
func (h *transferHold) probeTarget(a *admitting) {
	r := a.r
	target := r.peer(r.status.Transferee)
	if target == nil {
		return
	}
	probe := control.ApplyProbe{
		Vote:   r.status.Vote,
		Mode:   r.core.Membership().Mode,
		Commit: min(r.out.Commit, target.Match),
	}
	if probe.Commit <= a.applied() {
		return // the answer would free nothing in the window
	}
	if probe.Commit == h.probed && h.probeAgain.pending(r.now) {
		return
	}
	h.probed = probe.Commit
	h.probeAgain = timerAt(r.now.Add(r.cfg.HeartbeatInterval))
	// The heartbeat goes first on the same stream, and tells the target of the commit.
	to := target.Node
	r.Step(consensus.Input{Kind: consensus.InputHeartbeat})
	r.SendControl(to, probe)
}

// noteApplied records the target's answer to a probe.
func (h *transferHold) noteApplied(r *common, from codec.NodeID, applied codec.Index) {
	if from == r.status.Transferee && applied <= h.probed {
		h.targetApplied = max(h.targetApplied, applied)
	}
}

// outpaces reports whether writes go at the pace of a faster target. This member's state machine
// then falls behind on purpose, which is no stall.
func (h *transferHold) outpaces(r *common) bool {
	return h.writes.mark != 0 && h.targetApplied > r.applier.Applied()
}
