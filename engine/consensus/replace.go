package consensus

import (
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
)

// A node that comes back with an empty disk is a new member, under a new ID at the old address.
// When it becomes a voter, the leader removes the lost one in the same change, so that the number
// of voters stays the same. It never removes a member that still answers: two members may have one
// address, for example that of a proxy.
//
// Only the common address says which member the new one replaces, and every leader finds it in the
// membership. So if the new one moves before it is a voter, the lost one gets the same new address.

// silentSince returns when a member was last heard, or became known to this leader.
func (p *progress) silentSince() Instant { return max(p.answered, p.since) }

// lostAt reports whether the member at position i shares the address of n, and has not answered for
// ElectionTimeoutMax.
func (c *Core) lostAt(n *codec.Node, i int) bool {
	return c.sharesAddress(n, i) && c.lead.peers[i].silentSince() <= c.now.Add(-c.cfg.ElectionTimeoutMax)
}

// sharesAddress reports whether the member at position i has the address of n, and is neither n nor
// this leader.
func (c *Core) sharesAddress(n *codec.Node, i int) bool {
	other := &c.members.membership.Nodes[i]
	return i != c.members.self && other.ID != n.ID && other.Address == n.Address && n.Address != ""
}

// awaitsSilence reports whether a learner's promotion must wait because another member at its
// address may be lost. That is certain once the leader has had the learner for longer than a lost
// member can seem to answer.
func (c *Core) awaitsSilence(learner int) bool {
	if c.lead.peers[learner].since <= c.now.Add(-c.cfg.ElectionTimeoutMax-c.cfg.HeartbeatInterval) {
		return false
	}
	n := &c.members.membership.Nodes[learner]
	for i := range c.lead.peers {
		if c.sharesAddress(n, i) && !c.lostAt(n, i) {
			return true
		}
	}
	return false
}

// moveLost gives lost members the new address of a learner that will replace them. The learner
// can't move before this leader knows whether they are lost.
func (c *Core) moveLost(next *codec.Membership) error {
	current := c.members.membership.Nodes
	for learner := range current {
		n := &current[learner]
		moved, _ := next.Node(n.ID)
		if !n.Promote || !moved.Promote || moved.Address == n.Address {
			continue
		}
		if c.awaitsSilence(learner) {
			return fmt.Errorf("%w: learner %d may replace another member at its address", ErrChangeInProgress, n.ID)
		}
		for i := range next.Nodes {
			old := &next.Nodes[i]
			if at := c.members.position(old.ID); at >= 0 && c.lostAt(n, at) && old.Address == n.Address {
				old.Address = moved.Address
			}
		}
	}
	return nil
}

// replacing removes the members from next that the promoted nodes replace, and gives these their
// priorities. Voters of a permanent joint membership stay, since other configs may need them.
func (c *Core) replacing(next *codec.Membership, promoted []codec.NodeID) *codec.Membership {
	if len(next.Configs) > 1 {
		return next
	}
	for _, id := range promoted {
		n, _ := next.Node(id)
		for _, old := range c.replacedBy(&n, promoted) {
			config := &next.Configs[0]
			config.Voters = slices.DeleteFunc(config.Voters, func(o codec.NodeID) bool { return o == old.ID })
			next.Nodes = slices.DeleteFunc(next.Nodes, func(o codec.Node) bool { return o.ID == old.ID })
			at := slices.IndexFunc(next.Nodes, func(o codec.Node) bool { return o.ID == id })
			next.Nodes[at].Priority = max(next.Nodes[at].Priority, old.Priority)
		}
	}
	return next
}

// replacedBy returns the lost learners at a node's address, and one lost voter. If there are
// several, that is the one that has been silent the longest: another voter may just have left the
// address to which the node has moved.
func (c *Core) replacedBy(n *codec.Node, promoted []codec.NodeID) (lost []codec.Node) {
	voter := -1
	for i, p := range c.lead.peers {
		switch {
		case !c.lostAt(n, i) || slices.Contains(promoted, p.node):
		case !c.members.voter[i]:
			lost = append(lost, c.members.membership.Nodes[i])
		case voter < 0 || p.silentSince() < c.lead.peers[voter].silentSince():
			voter = i
		}
	}
	if voter >= 0 {
		lost = append(lost, c.members.membership.Nodes[voter])
	}
	return lost
}
