package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// barrier is a [Barrier] in progress. It appends a blank entry behind all earlier proposals, and
// answers once that is applied.
type barrier struct {
	Barrier
	after  pipeline.Mark // the proposals before this mark are appended first
	leader codec.Vote    // leadership that appended the entry
	id     codec.LogID   // of the entry; zero until it is appended
}

func (b Barrier) begin(r *Replica) {
	r.operations.add(&barrier{Barrier: b, after: r.intake.Mark()})
}

func (b *barrier) caller() Caller { return b.Caller }

func (b *barrier) advance(r *Replica) (done, stepped bool) {
	switch {
	case b.id.IsZero():
		return b.appendEntry(r)
	case r.committed(b.id) && !r.stranded(b.leader):
		// answerApplied waits only for entries that the applier already has in its queue, which
		// ends at apply.to. Called earlier, it would answer before the entry is applied.
		if r.apply.to < b.id.Index {
			return false, false
		}
		r.answerApplied(b.Caller, b.id)
		return true, false
	case !r.LeadsUnder(b.leader):
		b.abandon(r, r.proposals.lostCause)
		return true, false
	}
	return false, false
}

// appendEntry appends the barrier's blank entry once all earlier proposals are in the log.
func (b *barrier) appendEntry(r *Replica) (done, stepped bool) {
	s := &r.status
	leads := s.Role == consensus.Leader
	// Wait for a transfer to end, so that a refusal can name the next leader.
	if (s.Blocked && s.Transferee != 0) || (!leads && r.proposals.paused()) {
		return false, false
	}
	// Earlier proposals may still wait in the proposal queue or in the relay. If the entry overtook
	// them, the caller would be answered before they are applied.
	if leads && (!r.intake.Passed(b.after) || r.relay.holdsBefore(b.after)) {
		return false, false
	}
	r.Step(consensus.Input{Kind: consensus.InputBarrier})
	switch {
	case r.failure != nil:
		return false, false // [Replica.End] answers the caller
	case r.out.Refused:
		r.answerFailed(b.Caller, r.passOnRefusal())
		return true, false
	}
	b.leader = s.Vote
	b.id = r.out.Write.Frame.LastID()
	return false, true
}

func (b *barrier) abandon(r *Replica, cause error) {
	// An entry that was appended may still be committed.
	if !b.id.IsZero() {
		cause = &contract.UnknownError{LogID: b.id, Cause: cause}
	}
	r.answerFailed(b.Caller, cause)
}
