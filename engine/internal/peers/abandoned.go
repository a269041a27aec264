package peers

import "github.com/millrace/millrace/codec"

// Rule 8, for a cluster that went on after a quorum of its disks was restored. A node that missed
// this still has the abandoned log, and tells the others at each start that they have lost entries.
// They can never take those, since they have committed others (rule 6), so such a floor would stay
// for ever.
//
// So a log that contradicts this node's committed entries counts as reported, with nothing in it.
// That is right, too, for a log that merely ends in uncommitted entries of an old leader: it holds
// no entry that follows the committed ones.

// abandoned reports whether a peer's log is known to differ within this node's committed entries.
// A log that differs only after them may be the one with the lost entries.
func (t *Table) abandoned(p *peer) bool {
	at := p.conflict.divergedAt
	if p.conflict.kind == Diverged && at.Index <= t.member.Status().Commit {
		return true
	}
	excludes := t.core.ExcludesCommitted
	return excludes(at) || excludes(p.turn.newestEnd) || excludes(p.report.otherCommitted)
}

// askIfAbandoned sends the last committed entry to the peers with longer logs, since the end of
// such a log does not show where it differs. That happens once in each heartbeat interval, while
// this node is below a floor and no leader fills its log.
func (t *Table) askIfAbandoned() {
	now := t.member.Now()
	floor, below := t.Floor()
	if !below || now < t.disk.compareAt || t.hearsLeader() {
		return
	}
	t.disk.compareAt = now.Add(t.cfg.HeartbeatInterval)
	entry := t.lastCommitted()
	for _, p := range t.peers {
		isLonger := codec.MaxLogID(p.report.logEnd, p.report.committed).Compare(floor.Last) > 0
		if isLonger && !t.abandoned(p) {
			// A witness has no digests, and only a digest shows other entries under the same log
			// ID.
			t.sendCommitted(p, entry)
			t.SendDigest(p.id, entry)
			// A learner that has the entries campaigns only after it has refused a request.
			// Without a proof of a rollback, that would only disturb elections among sound disks.
			hasKnownFloor := t.disk.rolledBack && !t.AwaitsReports()
			if hasKnownFloor && t.store.IsMember(p.id) && !t.core.Membership().IsVoter(p.id) {
				t.Probe(p.id)
			}
		}
	}
}

// hearsLeader reports whether this process has recently heard a leader. The leader that a restored
// copy names counts only once this process has heard it.
func (t *Table) hearsLeader() bool {
	return t.core.HearsLeader(max(t.member.Now(), t.startedAt.Add(t.cfg.ElectionTimeoutMin)))
}

// sendOtherCommitted sends a peer the entry that this node has committed at the index of theirs. It
// reports whether this log has a committed entry there.
func (t *Table) sendOtherCommitted(p *peer, theirs codec.LogID) bool {
	ours, held := t.core.LogIDAt(theirs.Index)
	if !held || theirs.Index > t.member.Status().Commit {
		return false
	}
	t.sendCommitted(p, ours)
	return true
}
