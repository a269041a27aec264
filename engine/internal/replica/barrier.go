package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// barrier is a [Barrier] in progress.
type barrier struct {
	Barrier
	after  pipeline.Mark // the proposals before it come first
	leader codec.Vote    // leadership that appended the entry
	id     codec.LogID   // zero until then
}

func (b Barrier) begin(r *Replica) { r.operations.add(&barrier{Barrier: b, after: r.intake.Mark()}) }

func (b *barrier) caller() Caller { return b.Caller }

func (b *barrier) advance(r *Replica) (done, stepped bool) {
	switch s := &r.status; {
	case b.id.IsZero() && (s.Blocked && s.Transferee != 0 || s.Role != consensus.Leader && r.proposals.paused()):
		return false, false // it can be answered with the next leader's name
	case b.id.IsZero() && s.Role == consensus.Leader && (!r.intake.Passed(b.after) || r.relay.holdsBefore(b.after)):
		return false, false
	case b.id.IsZero():
		r.Step(consensus.Input{Kind: consensus.InputBarrier})
		switch {
		case r.failure != nil:
			return false, false
		case r.out.Refused:
			r.answerFailed(b.Caller, r.passOnRefusal())
			return true, false
		}
		b.leader, b.id = s.Vote, r.out.Write.Frame.LastID()
		return false, true
	case r.committed(b.id) && !r.stranded(b.leader):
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

func (b *barrier) abandon(r *Replica, cause error) {
	if !b.id.IsZero() {
		cause = &pipeline.UnknownError{LogID: b.id, Cause: cause}
	}
	r.answerFailed(b.Caller, cause)
}
