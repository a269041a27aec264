package search

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/simulation/internal/quorums"
)

// These checks need only one node, so they run once for each of its transitions. They have no
// exception for restored disks.

// checkClaim checks that a message claims only what is durable on its sender.
func (n *node) checkClaim(m *codec.Message) {
	if control.Is(m) || m.PreVote {
		return
	}
	isAnswer := m.Kind == codec.MessageVoteReply || m.Kind == codec.MessageAppendReply ||
		m.Kind == codec.MessageHeartbeatReply
	if m.Kind != codec.MessageVote && !(isAnswer && m.Status != codec.StatusRefused) {
		return
	}
	durable := &n.storage.durable
	if !durable.vote.Covers(m.Vote, n.cluster.mode()) {
		n.violate("sends a message (%v) under the vote %v, but its disk has %v", m.Kind, m.Vote, durable.vote)
	}
	// A later leader may have replaced the entry while the answer waited for the disk.
	acknowledges := m.Kind == codec.MessageAppendReply && m.Status == codec.StatusOK && durable.vote == m.Vote
	if acknowledges && !n.storage.logs.holds(durable.log, m.Log) {
		n.violate("acknowledges the entry %v, which is not on its disk", m.Log)
	}
}

// checkStep checks a step of the core. before and logBefore are the node's status and log before
// it.
func (n *node) checkStep(in *consensus.Input, out *consensus.Output, before *consensus.Status, logBefore logID) {
	now, logs := n.member.Status(), n.storage.logs
	newest := logs.membership(n.storage.written.log)
	isPreVote := in.Message.Kind == codec.MessageVote && in.Message.PreVote
	switch {
	case now.Commit < before.Commit && !(logs.isImport(logBefore) && out.Install != nil):
		n.violate("lowers its commit index from %d to %d", before.Commit, now.Commit)
	case now.LastLog != logs.last(n.storage.written.log):
		n.violate("takes %v for its last entry, but has written %v", now.LastLog, logs.last(n.storage.written.log))
	case newest != nil && now.MemberAt != newest.id:
		n.violate("goes by the membership of %v, but the last one in its log is %v", now.MemberAt, newest.id)
	case n.id == n.cluster.witness && now.Role >= consensus.Candidate:
		n.violate("campaigns, although it is a witness")
	case isPreVote && now.Vote == in.Message.Vote && now.Vote != before.Vote:
		n.violate("takes a pre-vote for a vote")
	case out.Write.HasTruncate && logs.holds(logBefore, now.LastLog):
		n.violate("truncates its log for the entry %v, which it has already", now.LastLog)
	case out.Write.Membership != nil && now.Role == consensus.Leader:
		n.checkChange(logs.membership(logBefore), out.Write.Membership)
	}
}

// checkChange checks a membership that this leader has appended, by the rules of
// engine/consensus/change.go.
func (n *node) checkChange(before *entry, next *codec.Membership) {
	now, logs := n.member.Status(), n.storage.logs
	committed := logs.last(logs.upTo(n.storage.written.log, now.Commit))
	switch why := quorums.Unsafe(next); {
	case why != "":
		n.violate("writes a membership in which %s", why)
	case !quorums.ShareConfig(before.membership, next):
		n.violate("writes a membership that shares no config with that of %v", before.id)
	case committed.Index < before.id.Index:
		n.violate("changes the membership before that of %v is committed", before.id)
	case committed.Leader != now.Vote.Leader:
		n.violate("changes the membership before it has committed an entry of its own")
	}
	for _, member := range next.Nodes {
		if _, was := before.membership.Node(member.ID); !was && next.IsVoter(member.ID) {
			n.violate("makes node %d a voter before it has got any entry", member.ID)
		}
	}
}

// checkAsked checks that a new leader has heard an election quorum.
func (n *node) checkAsked(answered [nodesMax]bool) {
	answered[positionOf(n.id)] = true
	if !quorums.Elects(n.member.Core().Membership(), func(id codec.NodeID) bool { return answered[positionOf(id)] }) {
		n.violate("leads without an answer from an election quorum")
	}
}

// checkSteppedDown checks a node that has heard nobody for longer than an election timeout.
func (n *node) checkSteppedDown() {
	core := n.member.Core()
	isSelf := func(id codec.NodeID) bool { return id == n.id }
	if core.Leads() && !quorums.Writes(core.Membership(), isSelf) {
		n.violate("goes on leading although no quorum answers")
	}
}
