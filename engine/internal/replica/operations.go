package replica

import (
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/origin"
)

// operations holds the requests of callers that are in progress.
type operations struct {
	r *common
	// open has the operations that still advance, oldest first.
	open []operation
	// done has the finished operations whose answer may still wait for the applier. They are kept
	// so that a caller that gives up can still be answered at once.
	done []finished
	// writes has the callers that are answered once a write is durable.
	writes []durableWait
}

// operation is a [Request] in progress that takes several steps: a small state machine that
// advances at the end of each round.
type operation interface {
	caller() Caller
	// advance makes as much progress as is possible now. It reports whether the operation has
	// finished, and whether it took a step, which may let another operation advance.
	advance(*Replica) (done, stepped bool)
	// abandon answers a caller that gives up, or whose member ends.
	abandon(r *Replica, cause error)
}

// finished is an operation whose answer is on its way, perhaps through the applier.
type finished struct {
	operation
	// upTo is the last index that was queued for the applier when the operation finished.
	upTo codec.Index
}

// durableWait is a caller that waits until the write with this Seq is durable.
type durableWait struct {
	seq uint64
	to  Caller
}

func (ops *operations) hasWork() bool { return len(ops.open)+len(ops.done) > 0 }

// round advances every operation, repeatedly as long as one of them takes a step.
func (ops *operations) round(r *Replica) {
	if len(ops.done) > 0 {
		applied := r.applier.Applied()
		ops.done = slices.DeleteFunc(ops.done, func(op finished) bool { return op.upTo <= applied })
	}
	for again := len(ops.open) > 0; again && r.failure == nil; {
		again = false
		for i := 0; i < len(ops.open); {
			done, stepped := ops.open[i].advance(r)
			if done {
				ops.done = append(ops.done, finished{ops.open[i], r.apply.to})
				ops.open = slices.Delete(ops.open, i, i+1)
			} else {
				i++
			}
			again = again || stepped
		}
		// A step may have committed entries. An operation that waits for one of them finishes only
		// after that entry is queued for the applier.
		r.apply.round()
	}
}

func (ops *operations) add(op operation) { ops.open = append(ops.open, op) }

// flushed answers the callers whose writes are durable now that the log has flushed up to seq.
func (ops *operations) flushed(seq uint64) {
	ops.writes = slices.DeleteFunc(ops.writes, func(w durableWait) bool {
		if w.seq > seq {
			return false
		}
		ops.r.answer(w.to, contract.Result{}, nil)
		return true
	})
}

// refused tells the operations that wait for peers that a peer was refused.
func (ops *operations) refused(peer codec.NodeID, cause error) {
	for _, op := range ops.open {
		if w, waits := op.(interface{ refused(codec.NodeID, error) }); waits {
			w.refused(peer, cause)
		}
	}
}

func (ops *operations) deadline() consensus.Instant {
	at := consensus.Never
	for _, op := range ops.open {
		if w, waits := op.(interface{ deadline() consensus.Instant }); waits {
			at = min(at, w.deadline())
		}
	}
	return at
}

// end answers all callers when the member ends. The applier still answers those in done.
func (ops *operations) end(r *Replica, cause error) {
	// These writes were submitted, and may yet become durable.
	for _, w := range ops.writes {
		r.answerFailed(w.to, &contract.UnknownError{Cause: cause})
	}
	for _, op := range ops.open {
		op.abandon(r, cause)
	}
	ops.writes, ops.open = nil, nil
}

func (c Cancel) begin(r *Replica) { r.operations.cancel(r, c.Caller, c.Cause) }

// cancel abandons a caller's operation, unless the caller has been answered.
func (ops *operations) cancel(r *Replica, caller Caller, cause error) {
	for i, op := range ops.open {
		if op.caller() == caller {
			ops.open = slices.Delete(ops.open, i, i+1)
			op.abandon(r, cause)
			return
		}
	}
	for i, op := range ops.done {
		if op.caller() == caller {
			ops.done = slices.Delete(ops.done, i, i+1)
			op.abandon(r, cause)
			return
		}
	}
}

// answerWhenDurable answers a caller once the write of the core's last step is on disk.
func (ops *operations) answerWhenDurable(caller Caller) {
	ops.writes = append(ops.writes, durableWait{ops.r.out.Write.Seq, caller})
}

func (c Command) begin(r *Replica) {
	// A member that forgets its leader may vote at once, while that leader still serves reads from
	// its lease.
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
		r.answer(c.Caller, contract.Result{}, nil)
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
	if r.core.Membership() == nil && r.table.VotedInOtherCluster(origin.FingerprintOf(i.Membership)) {
		r.answerFailed(i.Caller, consensus.ErrInitialized)
		return
	}
	r.Step(consensus.Input{Kind: consensus.InputInitialize, Membership: r.levels.first(i.Membership), Timeout: i.CampaignAfter})
	switch {
	case r.failure != nil:
		r.answerFailed(i.Caller, r.StopCause())
	case r.out.Refused:
		r.answerFailed(i.Caller, i.explain(r, r.out.Reason))
	default:
		r.awaitsInitialize = false
		r.operations.answerWhenDurable(i.Caller)
	}
}

// explain adds the current membership to the core's refusal, if the cluster began with other
// members than the caller has named.
func (i Initialize) explain(r *Replica, reason error) error {
	current, first := r.core.Membership(), r.table.Fingerprint()
	if !errors.Is(reason, consensus.ErrInitialized) || current == nil || first == 0 {
		return reason
	}
	if origin.SameMembers(first, origin.FingerprintOf(i.Membership)) {
		return reason
	}
	return fmt.Errorf("%w with a different membership, %v", reason, current.Configs)
}

// LeadsUnder reports whether this member leads under a vote.
func (r *common) LeadsUnder(v codec.Vote) bool {
	return r.status.Role == consensus.Leader && r.status.Vote == v
}

// passOnRefusal returns the error for a request that the newest step refused.
func (r *Replica) passOnRefusal() error {
	if r.out.Reason == nil || errors.Is(r.out.Reason, consensus.ErrNotLeader) {
		return r.RefuseAsNonLeader()
	}
	return r.out.Reason
}

// committed reports whether the entry is committed, and in the log or purged from it.
func (r *common) committed(id codec.LogID) bool {
	if id.Index == 0 || id.Index > r.out.Commit {
		return false
	}
	// The log does not know purged entries. But a leader never truncates its own entries, and the
	// core keeps the ID of the current membership.
	purged := id.Index <= r.status.Purged.Index &&
		r.status.Role == consensus.Leader && r.status.Vote.Leader == id.Leader
	return purged || id == r.status.MemberAt || r.core.Holds(id)
}

// stranded reports whether a former leader may never apply the entries that it committed: it waits
// for a snapshot, which a removed node does not get.
func (r *Replica) stranded(leader codec.Vote) bool {
	return r.status.WantsSnapshot && !r.LeadsUnder(leader)
}
