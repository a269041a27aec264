package live

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/join"
	"github.com/millrace/millrace/engine/internal/join/search"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/calls"
	"github.com/millrace/millrace/internal/datadir"
)

// joinFile returns the path of the file in which a node stores the promises that it makes to others
// before it belongs to a cluster.
func (o *Owner) joinFile(group codec.GroupID) string {
	name := datadir.Join
	if group != LoneGroup {
		name = fmt.Sprintf("%s-%d", datadir.Join, group)
	}
	return filepath.Join(o.dir(), name)
}

// forgetJoin durably deletes the join file, so that the node can join the group again.
func (o *Owner) forgetJoin(group codec.GroupID) error {
	if o.dir() == "" {
		return nil
	}
	fsys := o.cfg.Storage.DataFS()
	err := fsys.Remove(o.joinFile(group))
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	return fsys.SyncDir(o.dir())
}

// newJoiner returns nil for a node without Config.Join, or one that belongs to a cluster.
func (srv *Server) newJoiner(l *loop) (*search.Joiner, error) {
	if len(srv.Config.Join.Entries) == 0 || l.Member.Core().Membership() != nil {
		return nil, nil
	}
	var later func() bool
	if on := srv.Hosted; on != nil {
		later = on.host.belongsToAny
	}
	return search.New(search.Config{
		Self:    codec.Node{ID: srv.Config.Node, Address: srv.Transport.Addr(), Incarnation: srv.Owner.Log.Incarnation()},
		Witness: srv.Config.Witness,
		Entries: srv.Config.Join.Entries,
		Literal: srv.Owner.cfg.Network.Dialer != nil,
		Expect:  srv.Config.Join.Expect,
		Group:   asked(srv.Group),
		File:    srv.Owner.joinFile(srv.Group),
		Ask:     srv.Owner.Transport.(located).Ask,
		Log:     srv.Config.Logs.Consensus,
		Belongs: func() bool { return srv.Status().Membership != nil },
		Create:  srv.Initialize,
		Learner: srv.Config.Join.Learner,
		Shared:  srv.joiners,
		FS:      srv.Owner.cfg.Storage.Simulation.FS,

		Founders: srv.Config.Join.Founders, Removed: srv.WasRemoved, Later: later,
	})
}

// newFinder returns nil without Config.Join.
func (o *Owner) newFinder() *search.Finder {
	c := o.cfg
	if len(c.Join) == 0 {
		return nil
	}
	lacksLeader := func(srv *Server) bool {
		now := srv.Status()
		return now.Membership != nil && now.Leader.ID == 0
	}
	return &search.Finder{
		Self: o.node(), Entries: c.Join, Literal: c.Network.Dialer != nil, After: c.ElectionTimeoutMax,
		Needed: func() bool { return slices.ContainsFunc(o.members.Open(), lacksLeader) },
		Ask:    o.Transport.(located).Ask, Address: o.Transport.Addr, Log: c.Network.Logger,
	}
}

// asked returns a group's ID as join requests carry it: they have 0 for group 1.
func asked(group codec.GroupID) codec.GroupID {
	if group == LoneGroup {
		return 0
	}
	return group
}

// answer is called by the transport for two kinds of requests: those of a
// new node that looks for its cluster ([search.Joiner]), and those of a member that looks for the
// other members ([search.Finder]). It reports the address of such a member to the roster.
func (o *Owner) answer(ctx context.Context, from codec.Handshake, request []byte) []byte {
	q, err := join.ReadMessage(request)
	if err != nil {
		o.cfg.Logs.Consensus.Debug("malformed join request", "peer", from.From, "error", err)
		return nil
	}
	answer := join.Message{Group: q.Group, You: from.Address}
	group := cmp.Or(q.Group, LoneGroup)
	if q.State == nil {
		// The request comes from a Finder. That may be this node's own, which Join lists too.
		if from.From != o.node() {
			o.members.sought(from.Address)
		}
		answer.Member = new(join.Member)
		if srv, _ := o.members.memberOf(group); srv != nil {
			answer.Member.Leader = srv.Status().Leader
		}
		return answer.Encode()
	}
	srv, mayHaveData := o.members.memberOf(group)
	switch {
	case srv != nil:
		if !srv.answerRequest(ctx, from, q, &answer) {
			return nil
		}
	case o.members.Removed(group):
		answer.Member = &join.Member{Awaits: join.AwaitsAfterRemoval(o.node())}
	case mayHaveData:
		// The group may exist, although it is not open here. If this node answered as a new
		// one, the others could form the group a second time.
		return nil
	default:
		// Answer as a new node that forms no cluster itself.
		answer.State = new(join.State)
	}
	return answer.Encode()
}

// answerRequest answers a new node. It returns false if it can't.
func (srv *Server) answerRequest(ctx context.Context, from codec.Handshake, q, answer *join.Message) bool {
	switch now := srv.Status(); {
	case len(srv.Config.Join.Entries) == 0 && isMember(now.Membership, &from):
		// The program has added it, so there is nothing to refuse.
		answer.Member = &join.Member{Leader: now.Leader, Awaits: "the log of its cluster from the leader"}
	case len(srv.Config.Join.Entries) == 0:
		answer.Member = &join.Member{
			Refused: fmt.Sprintf("node %d does not accept new nodes, because its Config.Join is not set", srv.Config.Node),
		}
	case now.Membership != nil:
		answer.Member = srv.admit(ctx, &from, q)
		answer.Member.Cluster = srv.Status().Cluster
	default:
		if err := srv.joiner.Answer(&from, q.State, answer); err != nil {
			return false // the joiner logs it
		}
	}
	return true
}

// isMember reports whether a membership, which may be nil, has a node with its present disk.
func isMember(m *codec.Membership, node *codec.Handshake) bool {
	if m == nil {
		return false
	}
	n, member := m.Node(node.From)
	return member && (n.Incarnation.IsZero() || n.Incarnation == node.Incarnation)
}

// admit adds a node to the cluster if this one leads it. A repeated request has no further effect.
func (srv *Server) admit(ctx context.Context, from *codec.Handshake, q *join.Message) *join.Member {
	now := srv.Status()
	leader := now.Leader
	if !now.Leads {
		return &join.Member{Leader: leader}
	}
	n, member := now.Membership.Node(from.From)
	var edit Edit
	switch {
	case member && !isMember(now.Membership, from):
		return &join.Member{Refused: fmt.Sprintf("node %d is a member with another data directory: "+
			"restore that, or open this one under a different Config.NodeID, or under none", from.From)}
	case member && (n.Address == from.Address || !q.State.Added):
		return &join.Member{Leader: leader, Added: now.Committed, Awaits: srv.sharedAddress(ctx, &n)}
	case member:
		// The node was added, but has moved before the leader could reach it.
		n.Address = from.Address
		edit = moveNode(n)
	case q.State.Added:
		// The node was added once, but is no member here: another cluster added it, this one has
		// removed it, or this leader was deposed and lacks the change.
		bothKnown := q.State.Cluster != 0 && now.Cluster != 0
		if bothKnown && q.State.Cluster != now.Cluster {
			return &join.Member{Refused: fmt.Sprintf("node %d belongs to another cluster named %q, which had added it: "+
				"open it with an empty directory to add it to this one", from.From, srv.Config.ClusterID)}
		}
		return srv.ConfirmRemoval(ctx, from.From, leader)
	default:
		lost, answering := srv.learnersAt(ctx, from.Address)
		if answering != 0 {
			return &join.Member{Leader: leader, Awaits: fmt.Sprintf("learner %d, which had the same address, "+
				"to be silent; if both run, give them different ones", answering)}
		}
		joining := codec.Node{
			ID: from.From, Address: from.Address, Witness: q.Witness, Promote: !q.Learner, Incarnation: from.Incarnation,
		}
		edit = addJoiningNode(joining, lost)
	}
	c := NewCaller("a node to be added")
	err := srv.RequestDurable(ctx, c, srv.Change(ctx, c, edit))
	if err != nil {
		srv.Box.PostRequest(replica.Cancel{Caller: c, Cause: err})
	}
	switch {
	case err == nil:
		srv.Config.Logs.Consensus.Info("added a node that asked to join",
			"peer", from.From, "address", from.Address)
		return &join.Member{Leader: leader, Added: true}
	case errors.Is(err, consensus.ErrMembership) || errors.As(err, new(*contract.IncarnationError)):
		return &join.Member{Refused: err.Error()}
	}
	// Any other error may be temporary, and the node will ask again.
	return &join.Member{Leader: leader}
}

// sharedAddress explains why a new member can't be reached, if another one answers at its address.
func (srv *Server) sharedAddress(ctx context.Context, n *codec.Node) string {
	now, err := srv.leading(ctx)
	if err != nil {
		return ""
	}
	for _, other := range srv.Status().Membership.Nodes {
		answers := other.ID == srv.Config.Node || now.hasHeard(other.ID, srv.Config.ElectionTimeoutMin)
		if answers && other.ID != n.ID && other.Address == n.Address {
			return fmt.Sprintf("an address of its own: member %d answers at %s, too; set Config.Advertise if necessary",
				other.ID, n.Address)
		}
	}
	return ""
}

// learnersAt returns the learners at an address that no longer answer this leader. It also returns
// one that still does, or 0 if there is none.
func (srv *Server) learnersAt(ctx context.Context, address string) (lost []codec.NodeID, answering codec.NodeID) {
	now, err := srv.leading(ctx)
	if err != nil {
		return nil, 0 // the change will fail too
	}
	for _, p := range now.peers {
		n, _ := srv.Status().Membership.Node(p.Node)
		if p.Voter || n.Address != address {
			continue
		}
		if p.Silent(now.at) < srv.Config.ElectionTimeoutMax {
			answering = p.Node
		} else {
			lost = append(lost, p.Node)
		}
	}
	return lost, answering
}

// addJoiningNode adds a node as a learner, which becomes a voter if its Promote is set and the
// quorum system is a majority. The node replaces the learners that were lost at its address. Lost
// voters stay for now: the leader replaces them when it promotes the node.
func addJoiningNode(n codec.Node, lost []codec.NodeID) Edit {
	return func(now *codec.Membership) (replica.Wanted, error) {
		wanted := replica.Wanted{Membership: now.Clone(), Added: []codec.NodeID{n.ID}}
		m := &wanted.Membership
		if m.IsVoter(n.ID) {
			// Another request has added it meanwhile.
			return wanted, fmt.Errorf("%w: node %d is a voter already", consensus.ErrMembership, n.ID)
		}
		n.Promote = n.Promote && m.Configs[len(m.Configs)-1].Quorum.Kind == codec.QuorumMajority
		replaced := func(old codec.Node) bool { return slices.Contains(lost, old.ID) && !m.IsVoter(old.ID) }
		for _, old := range m.Nodes {
			if replaced(old) {
				// A node that was demoted must not become a voter again by losing its disk.
				n.Promote = n.Promote && old.Promote
				n.Priority = max(n.Priority, old.Priority)
			}
		}
		m.Nodes = slices.DeleteFunc(m.Nodes, replaced)
		replica.SetNode(m, n)
		return wanted, nil
	}
}

// moveNode gives a member its new address.
func moveNode(n codec.Node) Edit {
	return func(now *codec.Membership) (replica.Wanted, error) {
		wanted := replica.Wanted{Membership: now.Clone()}
		if _, member := now.Node(n.ID); !member {
			return wanted, fmt.Errorf("set node %d: %w", n.ID, contract.ErrNotMember)
		}
		replica.SetNode(&wanted.Membership, n)
		return wanted, nil
	}
}

// ConfirmRemoval answers a node that was added once, but is not in this leader's membership.
func (srv *Server) ConfirmRemoval(ctx context.Context, id codec.NodeID, leader codec.Node) *join.Member {
	// This node may have been deposed without knowing it, and lack the change that added the other.
	_, err := srv.EnsureLinearizable(calls.Exempt(ctx))
	if err != nil || srv.Status().Has(id) {
		return &join.Member{Leader: leader}
	}
	return &join.Member{Leader: leader, Removed: true}
}
