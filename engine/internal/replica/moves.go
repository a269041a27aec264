package replica

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// moves follows members to new addresses. Every member remembers where it reaches the others; the
// leader also corrects the membership. See [identity.Registry.Locate] for which addresses it
// corrects. It also corrects an address that two members share. A learner shares the address of the
// lost member that it replaces, so if the learner moves, the lost member must get the new address
// too; see engine/consensus/replace.go.
type moves struct {
	r          *common
	members    *members
	operations *operations

	due  consensus.Instant // next check
	wait time.Duration     // between two checks; doubles up to checkIntervalMax
}

// checkIntervalMax is the longest time between two checks while no connection changes.
const checkIntervalMax = time.Second

// hurry makes the next rounds check: a peer whose connection was lost may soon be back at another
// address.
func (m *moves) hurry() { m.due, m.wait = 0, 0 }

func (m *moves) round() {
	r := m.r
	m.wait = min(max(2*m.wait, r.cfg.HeartbeatInterval), checkIntervalMax)
	m.due = r.now.Add(m.wait)
	now := r.core.Membership()
	if now == nil {
		return
	}
	var corrected []codec.Node
	for _, n := range now.Nodes {
		place, moved := r.metadata.Registry().Locate(n)
		if place == "" {
			continue
		}
		if n.ID != r.cfg.Node {
			m.tell(now, n.ID, place)
		}
		if m.operations.stages(n.ID) {
			continue // the caller's change would put its own address back
		}
		shared := func(o codec.Node) bool { return o.ID != n.ID && o.Address == n.Address }
		if moved || slices.ContainsFunc(now.Nodes, shared) {
			n.Address = place
			corrected = append(corrected, n)
		}
	}
	if len(corrected) == 0 {
		return
	}
	m.members.changeAutomatically(forAddresses, func(next *codec.Membership) bool {
		for _, n := range corrected {
			i := slices.IndexFunc(next.Nodes, func(o codec.Node) bool { return o.ID == n.ID })
			next.Nodes[i].Address = n.Address
		}
		return true
	})
}

// tell sends a member's address to the leader, or to all voters if there is none: nodes that moved
// while one of them was down don't know each other's address.
func (m *moves) tell(now *codec.Membership, id codec.NodeID, address string) {
	r := m.r
	for _, to := range now.Nodes {
		mayLead := to.ID == r.status.Leader || (r.status.Leader == 0 && now.IsVoter(to.ID))
		if to.ID == id || to.ID == r.cfg.Node || !mayLead {
			continue
		}
		r.SendControl(to.ID, control.AddressHint{Node: id, Address: address})
	}
}

func (m *moves) handleAddressHint(from codec.NodeID, hint control.AddressHint) {
	if metadata := m.r.metadata; metadata.IsMember(from) {
		metadata.Registry().Hint(hint.Node, hint.Address)
		m.hurry()
	}
}
