package peers

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Rules 8 and 13 ask the voters, but an older copy may not know them all. So a peer with a later
// membership names its voters, which count until this log reaches that entry.

// votersInForce returns the voters of all memberships that are in force. The newest one may come
// from a deposed leader, and leave out the very voter that knows of a later one.
func (t *Table) votersInForce() (ids []codec.NodeID) {
	for _, m := range t.core.MembershipsInForce() {
		for _, n := range m.Nodes {
			if m.IsVoter(n.ID) && !slices.Contains(ids, n.ID) {
				ids = append(ids, n.ID)
			}
		}
	}
	return ids
}

// laterVoters returns the voters that a peer has named, while this log lacks their membership.
func (t *Table) laterVoters(p *peer) []codec.NodeID {
	h := &p.report
	if len(h.voters) == 0 || h.membership.Compare(t.member.Status().LastLog) <= 0 || t.abandoned(p) {
		return nil
	}
	if p.conflict.kind == OtherCluster {
		return nil
	}
	return h.voters
}

func (t *Table) isLaterVoter(id codec.NodeID) bool {
	return slices.ContainsFunc(t.peers, func(p *peer) bool { return slices.Contains(t.laterVoters(p), id) })
}

// isVoterAnywhere reports whether a node is a voter by this log, or by a peer's later one.
func (t *Table) isVoterAnywhere(id codec.NodeID) bool {
	isVoter := func(m *codec.Membership) bool { return m.IsVoter(id) }
	return slices.ContainsFunc(t.core.MembershipsInForce(), isVoter) || t.isLaterVoter(id)
}

// Needs reports whether this node and the connected voters form no quorum without a peer.
func (t *Table) Needs(peer codec.NodeID) bool {
	m := t.core.Membership()
	isOther := func(id codec.NodeID) bool { return id == t.cfg.Node || (id != peer && t.member.Connected(id)) }
	return m != nil && !consensus.HasQuorum(m, isOther)
}
