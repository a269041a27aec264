package admin

import (
	"fmt"
	"net/http"
	"slices"
	"strconv"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/calls"
)

// Change adds and removes members in one step. The request is safe to repeat.
type Change struct {
	Add []NewMember `json:"add,omitempty"`
	// Remove names members by ID or address. An address selects every member that has it. Nodes
	// that are no longer members are ignored.
	Remove []string `json:"remove,omitempty"`
	// Force makes the change even if too few of the remaining voters answer for a quorum, and moves
	// an existing voter to another address.
	Force bool `json:"force,omitempty"`
}

// NewMember is a node to add. It must be running, and reachable at its address. An existing learner
// becomes a voter.
type NewMember struct {
	ID      engine.NodeID `json:"id"`
	Address string        `json:"address"`
	Learner bool          `json:"learner,omitempty"` // it gets all entries, but doesn't vote
	Witness bool          `json:"witness,omitempty"` // it votes, but has no state; the node must have been opened as one
	// Replaces is the ID or address of a member that is removed in the same step. The new one has
	// its role and priority.
	Replaces string `json:"replaces,omitempty"`
}

// Changed is the answer to a change that has been committed.
type Changed struct {
	Group   engine.GroupID `json:"group"`
	Entry   engine.Index   `json:"entry"` // that made the change
	Members []Member       `json:"members"`
}

func (h *handler) change(r *http.Request) (any, error) {
	var c Change
	if err := readBody(r, &c); err != nil {
		return nil, err
	}
	m, err := h.leading(r)
	if err != nil {
		return nil, err
	}
	edits, err := c.edits(&m)
	if err != nil {
		return nil, err
	}
	at, err := h.node.ChangeMembership(r.Context(), append(edits, engine.IfMembership(m.Membership.LogID))...)
	if err != nil {
		return nil, err
	}
	if m, err = h.metrics(r.Context()); err != nil {
		return nil, err
	}
	return Changed{h.node.Group(), at.Index, h.members(r, &m)}, nil
}

// leading returns the metrics of the leader, or an error that names it if that is another node.
func (h *handler) leading(r *http.Request) (engine.Metrics, error) {
	// This node may have been replaced as the leader, and not know it. Its state does not matter, and
	// may be withheld.
	if _, err := h.node.ReadIndex(calls.Exempt(r.Context())); err != nil {
		return engine.Metrics{}, err
	}
	m, err := h.metrics(r.Context())
	if err == nil && m.Role != engine.RoleLeader {
		leader, _ := h.node.Leader()
		err = &engine.NotLeaderError{Node: h.node.NodeID(), Leader: leader}
	}
	return m, err
}

// plan is a change as it is put together.
type plan struct {
	now, next engine.Membership
	edits     []engine.Change
	leaves    []engine.NodeID
	force     bool
}

// edits returns the edits that bring about what is wanted, none if it is so already.
func (c *Change) edits(m *engine.Metrics) ([]engine.Change, error) {
	if len(c.Add)+len(c.Remove) == 0 {
		return nil, refusedf("the change is empty, want nodes to add or remove")
	}
	p := &plan{now: m.Membership.Membership, next: m.Membership.Clone(), force: c.Force}
	for _, n := range c.Add {
		if err := p.add(n); err != nil {
			return nil, err
		}
	}
	for _, name := range c.Remove {
		for _, n := range p.now.Nodes { // a node that comes back with an empty disk has the address of the one that it replaces
			if isNamed(n, name) {
				p.remove(n.ID)
			}
		}
	}
	for _, n := range c.Add {
		at := slices.IndexFunc(p.now.Nodes, func(m engine.Node) bool {
			return m.Address == n.Address && m.ID != n.ID && !slices.Contains(p.leaves, m.ID)
		})
		if at >= 0 && !p.force && !p.now.IsVoter(n.ID) {
			return nil, refusedf("node %d is a member at %s: replace it with node %d, or correct the address", p.now.Nodes[at].ID, n.Address, n.ID)
		}
	}
	for _, id := range p.leaves {
		p.edits = append(p.edits, engine.Remove(id))
	}
	return p.edits, p.check(m)
}

// isNamed reports whether a member has this ID or address.
func isNamed(n engine.Node, name string) bool {
	id, err := strconv.ParseUint(name, 10, 64)
	return err == nil && uint64(n.ID) == id || n.Address == name
}

func (p *plan) add(n NewMember) error {
	if n.ID == 0 || n.Address == "" {
		return refusedf("node %d at %q can't be added, want an ID from 1 and the address for other nodes", n.ID, n.Address)
	}
	node := engine.Node{ID: n.ID, Address: n.Address, Witness: n.Witness}
	have, member := p.now.Node(n.ID)
	if n.Replaces != "" {
		at := slices.IndexFunc(p.now.Nodes, func(m engine.Node) bool { return isNamed(m, n.Replaces) && m.ID != n.ID }) // both may have one address
		switch {
		case n.Replaces == fmt.Sprint(n.ID):
			return refusedf("node %d can't replace itself: a node with a new data directory needs an ID that was never used in this cluster", n.ID)
		case at >= 0:
			old := p.now.Nodes[at]
			if voter := p.now.IsVoter; member && len(p.now.Configs) == 1 && (voter(n.ID) || !voter(old.ID)) { // a learner may be about to replace a voter
				return refusedf("node %d is already a member, so replacing node %d with it would shrink the cluster: want a node that is new to the cluster; members are %s",
					n.ID, old.ID, list(&p.now))
			}
			node.Priority, node.Witness, n.Learner = old.Priority, old.Witness, !p.now.IsVoter(old.ID)
			p.remove(old.ID)
		case member && have.Address == n.Address:
			return nil // it has replaced that node already
		default:
			return refusedf("%s is not a member, so node %d can't replace it; members are %s", n.Replaces, n.ID, list(&p.now))
		}
	}
	if member {
		if have.Address != n.Address && p.now.IsVoter(n.ID) && !p.force {
			return refusedf("node %d is already a voter at %s, want a new ID; a node that has moved is found without this command", n.ID, have.Address)
		}
		if node.Witness != have.Witness {
			return refusedf("node %d is already a member, with witness %t, want the same, or a new node", n.ID, have.Witness)
		}
		node.Priority = have.Priority
	}
	if n.Learner {
		if p.now.IsVoter(n.ID) {
			return refusedf("node %d is already a voter, want a new node as a learner", n.ID)
		}
		p.edits = append(p.edits, engine.AddLearner(node))
		return nil
	}
	p.edits = append(p.edits, engine.AddVoter(node))
	if voters := &p.next.Configs[0].Voters; !slices.Contains(*voters, n.ID) {
		*voters = append(*voters, n.ID)
		slices.Sort(*voters)
	}
	if !member {
		p.next.Nodes = append(p.next.Nodes, node)
		slices.SortFunc(p.next.Nodes, func(a, b engine.Node) int { return int(a.ID) - int(b.ID) })
	}
	return nil
}

func (p *plan) remove(id engine.NodeID) {
	if slices.Contains(p.leaves, id) {
		return
	}
	p.leaves = append(p.leaves, id)
	for i := range p.next.Configs {
		voters := &p.next.Configs[i].Voters
		*voters = slices.DeleteFunc(*voters, func(v engine.NodeID) bool { return v == id })
	}
	p.next.Nodes = slices.DeleteFunc(p.next.Nodes, func(n engine.Node) bool { return n.ID == id })
}

// check refuses a change after which the voters that answer have no quorum. New ones answer, or
// don't become voters.
func (p *plan) check(m *engine.Metrics) error {
	if len(p.leaves) > 0 && len(p.next.Configs[0].Voters) == 0 {
		return refusedf("without nodes %v the cluster would have no voter", p.leaves)
	}
	heard := hears(m)
	if p.force || len(p.leaves) == 0 || p.next.Validate() != nil || consensus.HasQuorum(&p.next, heard) { // the engine says what is invalid
		return nil
	}
	class, silent := engine.ClassRefused, []engine.NodeID(nil)
	for _, peer := range m.Peers {
		if p.next.IsVoter(peer.Node) && !heard(peer.Node) {
			silent = append(silent, peer.Node)
			if peer.Silent <= silentAfter && !peer.Lost {
				class = engine.ClassRetry // it may be about to answer a new leader
			}
		}
	}
	return &classifiedError{fmt.Sprintf("without nodes %v the cluster would have no quorum, because the voters %v don't answer: bring them back, or remove them first",
		p.leaves, silent), class}
}

// list returns the members as a text.
func list(m *engine.Membership) string {
	text := ""
	for i, n := range m.Nodes {
		if i > 0 {
			text += ", "
		}
		text += fmt.Sprintf("%d at %s", n.ID, n.Address)
	}
	return text
}
