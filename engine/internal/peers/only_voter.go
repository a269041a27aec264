package peers

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Rule 8, for a node whose older copy names no other voter. Its learners may have become voters
// since. Silence doesn't tell, and a group with one voter must work while all other nodes are down,
// so the node elects itself once the others have had the time to dial it.
//
// Until then its rollback stays pending. If a rival leads or campaigns first, the node recovers,
// and needs a report from each learner. Rule 2 covers rivals that the copy doesn't know as members.

// goesOnAlone reports whether this node is the only voter, and has seen nothing to the contrary.
func (t *Table) goesOnAlone() bool { return t.soleVoter && !t.disk.hasRival }

// mayMeetRival reports whether this node has started as the only voter, and no node has led since.
func (t *Table) mayMeetRival() bool {
	d := &t.disk
	return !d.settled && d.startedAsOnlyVoter && t.goesOnAlone() && t.member.Status().Role != consensus.Leader
}

// isOfRival reports whether this node could vote for the sender of a message, or follow it.
func (t *Table) isOfRival(m *codec.Message) bool {
	status := t.member.Status()
	switch m.Kind {
	case codec.MessageVote:
		// A follower's probe is a vote request too, but it names no entry, so it fails this test.
		return m.Log.Compare(status.LastLog) >= 0
	case codec.MessageAppend, codec.MessageHeartbeat:
		return m.Vote.Leader.Term >= status.Vote.Leader.Term
	}
	return false
}

// handleRival sets the floors that were put off, before the core sees the rival's message.
func (t *Table) handleRival() {
	t.disk.hasRival = true
	t.HandleRollback()
	t.updateFloors()
}

// mayBeVoter reports whether a node is a voter, or a learner that a restored only voter may have
// promoted. It does not depend on hasRival, since a recovery continues after a restart.
func (t *Table) mayBeVoter(m *codec.Membership, id codec.NodeID) bool {
	if t.disk.startedAsOnlyVoter && m.IsOnlyVoter(t.cfg.Node) {
		_, member := m.Node(id)
		return member
	}
	return m.IsVoter(id)
}

// awaitOutsider lets a node that has reached this one finish its proof; see [Table.handleOutsider].
// That takes a few round trips. The limit is for a node of another cluster, which never has one.
func (t *Table) awaitOutsider() {
	if t.mayMeetRival() {
		latest := t.startedAt.Add(t.cfg.RedialWait + t.cfg.ElectionTimeoutMin)
		t.core.PostponeCampaign(min(t.member.Now().Add(t.cfg.ElectionTimeoutMin), latest))
	}
}
