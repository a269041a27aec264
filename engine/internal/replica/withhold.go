package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/pipeline"
)

// withholding follows this member's [pipeline.Verdict]. A member with one replicates and votes as
// before, so that no difference costs the quorum. But it does nothing that rests on its state, or that
// would bar the previous program:
//
//   - it takes no snapshot, and offers no new version;
//   - as leader it appends no write, time or record, and hands over to a member that agrees.
//
// Until its replay is over, a member doesn't know whether it will get a verdict. So it appends nothing
// and offers no version then either.
type withholding struct {
	r          *common
	apply      *applying
	applyWatch *applyWatch
	records    *recording

	// record is that of the verdict, 0 for none.
	record codec.Index
	// finalAt is when a new verdict becomes [common].withheld. Until then callers wait, since the log
	// may be about to end it.
	finalAt consensus.Instant
	// wakeAt is the index at which the applier brings a round.
	wakeAt codec.Index
}

// proven reports whether the state machine has got through its replay, and has no verdict.
func (r *common) proven() bool { return r.replayed && r.applier.Verdict() == nil }

// Withheld returns why this member's state must not be used, once that is final; else nil.
func (r *common) Withheld() *contract.DivergedError { return r.withheld }

// StandingVerdict returns the verdict from before this start, if it concerns the saved state; see
// [pipeline.Verdict.Concerns]. Otherwise it erases that verdict, and the replay decides anew.
func (r *Replica) StandingVerdict(base, held codec.Index) *pipeline.Verdict {
	first, record := r.metadata.Verdict()
	v := &pipeline.Verdict{Span: pipeline.Span{First: first, Last: record - 1}, Record: record}
	if v.Concerns(base, held) && r.Comparison() != contract.CompareOff {
		return v
	}
	r.SaveVerdict(nil)
	return nil
}

// SaveVerdict stores a verdict, or that there is none. The applier's goroutine calls it, since a
// member that closes applies its last entries after its last round.
func (r *Replica) SaveVerdict(v *pipeline.Verdict) {
	if v == nil {
		v = &pipeline.Verdict{}
	}
	r.metadata.SaveVerdict(v.First, v.Record)
}

func (w *withholding) hasWork() bool { return w.record != 0 || !w.r.proven() }

func (w *withholding) round() {
	r := w.r
	if !r.replayed {
		w.watchReplay()
	}
	v := r.applier.Verdict()
	var record codec.Index
	if v != nil {
		record = v.Record
	}
	if record != w.record {
		if r.withheld != nil && v == nil {
			r.notice(event.Info("this node serves its state again").AboutStateMachine())
		}
		w.record, r.withheld, w.finalAt = record, nil, r.now.Add(r.cfg.ElectionTimeoutMin)
		w.noteChange()
	}
	switch {
	case v == nil || r.withheld != nil:
	case r.applier.Applied() < min(w.records.replayEnd, w.apply.reachable(w.apply.end())):
		w.finalAt = r.now.Add(r.cfg.ElectionTimeoutMin) // the rest of the replay may end it
	case r.now >= w.finalAt:
		r.withheld = &contract.DivergedError{Node: r.cfg.Node, First: v.First, Last: v.Last}
		r.reportDiverged(contract.StatesDiverged{First: v.First, Last: v.Last, Withheld: true})
		r.requestRound()
	}
}

// watchReplay notices when the state machine has applied all entries from before this start.
func (w *withholding) watchReplay() {
	r, end := w.r, w.records.replayEnd
	if r.status.Role == consensus.Leader {
		end = min(end, r.status.LastLog.Index)
	} else if !w.records.heardLeader {
		return
	}
	switch {
	case r.applier.Applied() >= end:
		r.replayed = true
		w.noteChange()
	case w.apply.to >= end && w.wakeAt < end:
		w.wakeAt = w.apply.to
		w.apply.roundWhenApplied()
	}
}

// noteChange is called when the answer of [common.proven] may have changed.
func (w *withholding) noteChange() {
	w.r.table.Offer(w.r.offer())
	w.applyWatch.report()
	w.r.requestRound()
}

func (w *withholding) deadline() consensus.Instant {
	if w.record == 0 || w.r.withheld != nil {
		return consensus.Never
	}
	return w.finalAt
}

// holdsWrites reports whether writes wait on a leader that is not [common.proven]. With a verdict,
// they wait while another member may take over, which then gets those that were forwarded. Afterwards
// they are refused.
func (w *withholding) holdsWrites() bool {
	r := w.r
	switch {
	case !r.replayed || r.withheld == nil:
		return true
	case w.records.vote != r.status.Vote || r.now < w.records.since.Add(r.cfg.ElectionTimeoutMax):
		return true // the other members may still be starting
	}
	r.peers = r.core.Peers(r.peers[:0])
	for i := range r.peers {
		p := &r.peers[i]
		member, _ := r.core.Membership().Node(p.Node)
		if p.Voter && !member.Witness && p.Apply != consensus.ApplyStalled && p.Silent(r.now) < r.cfg.ElectionTimeoutMax {
			return true
		}
	}
	return false
}
