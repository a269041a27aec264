package peers

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// Rule 8, for a cluster that went on after a quorum of its disks was restored. A node that missed
// this still has the abandoned log, and tells the others at each start that they have lost entries.
// They can never take those, since they have committed others, so such a floor would stay for ever.
//
// A contradiction alone does not say which log was abandoned. This node may be the one that got an
// abandoned log back, and have acknowledged entries of the other. Without its floor it could elect
// a node that lacks them. So it keeps the floor until an election quorum has proved, by digests,
// that it holds this node's last committed entry.
//
// The abandoned log then still counts as reported, with nothing in it: it can't hold any entry that
// follows the committed ones, so its node was in no quorum for such an entry. The same
// holds for a log that merely ends in uncommitted entries of an old leader. Since the two look
// alike, the node goes on believing such a peer that its disk was restored.

// abandoned reports whether a peer's log has no say in this node's floor.
func (t *Table) abandoned(p *peer) bool { return t.disk.upheld && t.contradictsCommitted(p) }

// contradictsCommitted reports whether a peer's log is known to differ within this node's committed
// entries. A log that differs only after them may be the one with the lost entries.
func (t *Table) contradictsCommitted(p *peer) bool {
	at := p.conflict.divergedAt
	if p.conflict.kind == Diverged && at.Index <= t.member.Status().Commit {
		return true
	}
	excludes := t.core.ExcludesCommitted
	return excludes(at) || excludes(p.hello.newestEnd) || excludes(p.hello.otherCommitted)
}

// checkAbandoned finds out which log was abandoned, if two contradict each other.
func (t *Table) checkAbandoned() {
	d := &t.disk
	inheritedExcluded := t.core.ExcludesCommitted(d.inherited)
	disputed := inheritedExcluded || slices.ContainsFunc(t.peers, t.contradictsCommitted)
	d.upheld = d.upheld || (disputed && t.quorumHasCommitted())
	_, below := t.Floor()
	if (disputed && !d.upheld) || (below && !t.hearsLeader()) {
		t.compareCommitted()
	}
	// A stored floor does not say where it came from. If that may be an abandoned log, it may also
	// hide a lower, true floor, so the voters have to report again.
	maySupply := func(p *peer) bool { return t.abandoned(p) && p.hello.logEnd.Compare(d.inherited) >= 0 }
	if d.upheld && (inheritedExcluded || slices.ContainsFunc(t.peers, maySupply)) {
		d.inherited = codec.LogID{}
	}
}

// sharesCommitted reports whether a peer has proved that it holds this node's last committed entry.
func (t *Table) sharesCommitted(p *peer) bool {
	commit := t.member.Status().Commit
	return commit > 0 && p.digest.matched >= commit && !t.contradictsCommitted(p)
}

// quorumHasCommitted reports whether an election quorum has proved that.
func (t *Table) quorumHasCommitted() bool {
	m := t.core.Membership()
	has := func(id codec.NodeID) bool { return id == t.cfg.Node || t.sharesCommitted(t.find(id)) }
	return m != nil && consensus.CanElect(m, has)
}

// compareCommitted sends the digest of the last committed entry, once in each heartbeat interval, to
// the peers that have reported a log but not which side it is on.
func (t *Table) compareCommitted() {
	now := t.member.Now()
	if now < t.disk.compareAt {
		return
	}
	t.disk.compareAt = now.Add(t.cfg.HeartbeatInterval)
	entry, _ := t.core.LogIDAt(t.member.Status().Commit)
	for _, p := range t.peers {
		if !p.hello.logEnd.IsZero() && !t.sharesCommitted(p) && !t.contradictsCommitted(p) {
			t.SendDigest(p.id, entry)
		}
	}
}

// sendOtherCommitted answers the digest of an entry in whose place this node has committed another.
// If this log is the longer one, its end alone would not show the peer that the two contradict.
func (t *Table) sendOtherCommitted(p *peer, theirs codec.LogID) {
	ours, held := t.core.LogIDAt(theirs.Index)
	// A leader's digests probe where its entries can begin, and it has no floor.
	asked := p.id != t.member.Status().Leader && p.level.understands(codec.Level2)
	if asked && held && theirs.Index <= t.member.Status().Commit {
		t.member.SendControl(p.id, control.Committed{Entry: ours})
	}
}
