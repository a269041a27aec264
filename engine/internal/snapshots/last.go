package snapshots

import "github.com/millrace/millrace/pipeline"

// CaptureLast is called before the applier is closed. A state machine on disk is not given its
// entries again at the next start, so the answers that sessions have got since the newest snapshot
// would be lost. The returned function saves them in a snapshot without a state. Call it once the
// applier and all jobs have ended.
func (g *Group) CaptureLast() (save func()) {
	given := g.member.Given()
	canCapture := g.onDisk && !g.stateless() && g.member.Failure() == nil
	if !canCapture || given <= g.newest.Base.ID.Index {
		return func() {}
	}
	run := &attempt{at: given, past: g.member.DigestAt(given)}
	var last *pipeline.CapturedShare
	var failure error
	g.applier.SyncIfSessions(func(c pipeline.CapturedShare, err error) {
		failure = err
		if err == nil {
			last = &c
		}
	})
	return func() {
		if last != nil {
			failure = g.create.writeLast(run, last)
		}
		if failure != nil {
			g.log.Warn("could not save the answers of sessions; retries after the next start may get none", "error", failure)
		}
	}
}

func (t *creating) writeLast(run *attempt, last *pipeline.CapturedShare) error {
	blocked, err := t.g.collector.blocks(last.Base.ID.Leader)
	if !blocked && err == nil {
		_, err = t.writeStateless(run, last)
	}
	return err
}
