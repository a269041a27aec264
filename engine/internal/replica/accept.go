package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
)

// Accept makes a leader append a [pipeline.Acceptance]. The answer has the ID of that entry, and comes
// once it is applied.
type Accept struct{ Caller Caller }

// accepting is an [Accept] in progress.
type accepting struct {
	Accept
	entry codec.LogID // zero until it is appended
}

func (a Accept) begin(r *Replica) { r.operations.add(&accepting{Accept: a}) }

func (a *accepting) caller() Caller { return a.Caller }

func (a *accepting) advance(r *Replica) (done, stepped bool) {
	written := !a.entry.IsZero()
	switch {
	case written && r.committed(a.entry) && r.apply.to >= a.entry.Index:
		r.answerApplied(a.Caller, a.entry)
	case written && !r.LeadsUnder(codec.Vote{Leader: a.entry.Leader, Committed: true}):
		a.abandon(r, r.proposals.lostCause)
	case written || r.proposals.paused() || r.AwaitsLevel():
		return false, false
	case r.status.Role != consensus.Leader:
		a.abandon(r, r.RefuseAsNonLeader())
	case r.records.accept():
		a.entry = r.status.LastLog
		return false, true
	default:
		a.abandon(r, r.passOnRefusal())
	}
	return true, false
}

func (a *accepting) abandon(r *Replica, cause error) {
	if !a.entry.IsZero() {
		cause = &contract.UnknownError{LogID: a.entry, Cause: cause}
	}
	r.answerFailed(a.Caller, cause)
}
