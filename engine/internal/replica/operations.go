package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/origin"
	"github.com/millrace/millrace/pipeline"
)

// operations are the requests of callers that have begun, and are not answered yet.
type operations struct {
	r      *Replica
	open   []operation
	done   []done    // answered once the state machine has caught up
	writes []durable // answered once a write is durable
}

// operation is a [Request] in progress that takes several steps: a small state machine that advances
// at the end of each round.
type operation interface {
	caller() Caller
	// advance does what is possible now. It reports whether the caller was answered, and whether a step was taken,
	// which may let another request advance.
	advance(*Replica) (done, stepped bool)
	// abandon answers a caller that stops waiting, or whose member ends.
	abandon(r *Replica, cause error)
}

// done is a request whose caller the applier will answer, unless it stops waiting first.
type done struct {
	operation
	to codec.Index
}

type durable struct {
	seq uint64
	to  Caller
}

// round advances every request, repeatedly as long as one of them takes a step.
func (ops *operations) round() {
	if len(ops.done) > 0 {
		applied := ops.r.applier.Applied()
		ops.done = slices.DeleteFunc(ops.done, func(x done) bool { return x.to <= applied })
	}
	for again := len(ops.open) > 0; again && ops.r.failure == nil; {
		again = false
		for i := 0; i < len(ops.open); {
			answered, stepped := ops.open[i].advance(ops.r)
			if answered {
				ops.done = append(ops.done, done{ops.open[i], ops.r.apply.to})
				ops.open = slices.Delete(ops.open, i, i+1)
			} else {
				i++
			}
			again = again || stepped
		}
		ops.r.apply.round()
	}
}

func (ops *operations) add(x operation) { ops.open = append(ops.open, x) }

func (ops *operations) flushed(seq uint64) {
	ops.writes = slices.DeleteFunc(ops.writes, func(w durable) bool {
		if w.seq > seq {
			return false
		}
		ops.r.answer(w.to, pipeline.Result{}, nil)
		return true
	})
}

func (ops *operations) refused(peer codec.NodeID, cause error) {
	for _, x := range ops.open {
		if w, waits := x.(interface{ refused(codec.NodeID, error) }); waits {
			w.refused(peer, cause)
		}
	}
}

func (ops *operations) deadline() consensus.Instant {
	at := consensus.Never
	for _, x := range ops.open {
		if w, waits := x.(interface{ deadline() consensus.Instant }); waits {
			at = min(at, w.deadline())
		}
	}
	return at
}

func (ops *operations) end(cause error) {
	for _, w := range ops.writes {
		ops.r.answerFailed(w.to, &pipeline.UnknownError{Cause: cause})
	}
	for _, x := range ops.open {
		x.abandon(ops.r, cause)
	}
	ops.writes, ops.open = nil, nil
}

func (c Cancel) begin(r *Replica) { r.operations.cancel(c.Caller, c.Cause) }

// cancel abandons the request of a caller, if that has no answer yet.
func (ops *operations) cancel(caller Caller, cause error) {
	for i, x := range ops.open {
		if x.caller() == caller {
			ops.open = slices.Delete(ops.open, i, i+1)
			x.abandon(ops.r, cause)
			return
		}
	}
	for i, x := range ops.done {
		if x.caller() == caller {
			ops.done = slices.Delete(ops.done, i, i+1)
			x.abandon(ops.r, cause)
			return
		}
	}
}

// answerWhenDurable answers a caller once the write of the core's last step is on disk.
func (ops *operations) answerWhenDurable(caller Caller) {
	ops.writes = append(ops.writes, durable{ops.r.out.Write.Seq, caller})
}

func (c Command) begin(r *Replica) {
	if c.Input.Kind == consensus.InputForgetLeader && r.table.LeaderMayCountOnLease() {
		r.answerFailed(c.Caller, consensus.ErrLeaseReads)
		return
	}
	r.Step(c.Input)
	switch {
	case r.failure != nil:
		r.answerFailed(c.Caller, r.StopCause())
	case r.out.Refused:
		r.answerFailed(c.Caller, r.passOnRefusal())
	default:
		r.answer(c.Caller, pipeline.Result{}, nil)
	}
}

func (p Purge) begin(r *Replica) {
	r.Step(consensus.Input{Kind: consensus.InputPurge, Index: p.Index, KeptAfter: p.KeptAfter})
	switch {
	case r.failure != nil:
		r.answerFailed(p.Caller, r.StopCause())
	case r.out.Refused:
		r.answerFailed(p.Caller, r.out.Reason)
	default:
		r.operations.answerWhenDurable(p.Caller)
	}
}

func (i Initialize) begin(r *Replica) {
	if r.table.Excluded() != nil && r.core.Membership() == nil {
		r.answerFailed(i.Caller, r.table.Excluded())
		return
	}
	r.Step(consensus.Input{Kind: consensus.InputInitialize, Membership: i.Membership})
	switch {
	case r.failure != nil:
		r.answerFailed(i.Caller, r.StopCause())
	case r.out.Refused:
		reason := r.out.Reason
		if now, first := r.core.Membership(), r.table.Fingerprint(); errors.Is(reason, consensus.ErrInitialized) && now != nil && first != 0 &&
			!origin.SameMembers(first, origin.FingerprintOf(i.Membership)) {
			reason = fmt.Errorf("%w with a different membership, %v", reason, now.Configs)
		}
		r.answerFailed(i.Caller, reason)
	default:
		r.operations.answerWhenDurable(i.Caller)
	}
}

// LeadsUnder reports whether this member leads under a vote.
func (r *Replica) LeadsUnder(v codec.Vote) bool {
	return r.status.Role == consensus.Leader && r.status.Vote == v
}

// passOnRefusal returns the error for a request that the newest step refused.
func (r *Replica) passOnRefusal() error {
	if r.out.Reason == nil || errors.Is(r.out.Reason, consensus.ErrNotLeader) {
		return r.RefuseAsNonLeader()
	}
	return r.out.Reason
}

// committed reports whether the entry is committed, and in the log or purged from it. The log does not know purged
// entries, but the current membership is never lost, and a leader never truncates its own entries.
func (r *Replica) committed(id codec.LogID) bool {
	if id.Index == 0 || id.Index > r.out.Commit {
		return false
	}
	purged := id.Index <= r.status.Purged.Index && r.status.Role == consensus.Leader && r.status.Vote.Leader == id.Leader
	return purged || id == r.status.MemberAt || r.core.Holds(id)
}

// stranded reports whether a former leader may never apply what it committed: it waits for a snapshot, which a removed
// node does not get.
func (r *Replica) stranded(leader codec.Vote) bool {
	return r.status.WantsSnapshot && !r.LeadsUnder(leader)
}
