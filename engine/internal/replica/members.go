package replica

import (
	"cmp"
	"maps"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
)

// members tracks the membership, and which peers this member connects to.
type members struct {
	r          *common
	compare    *comparing
	operations *operations
	serving    *serving
	silence    *silenceWatch

	// incomplete is set while the membership may lack incarnations that this node knows. An
	// incarnation identifies a node's data directory.
	incomplete bool
	// witnessErr is set if this member was opened as a witness but is none, or the reverse.
	witnessErr error
	// ownChange is the newest membership that this leader wrote by itself, or to add learners as
	// the first step of a caller's change. Other changes wait for it instead of failing.
	ownChange codec.LogID
	// uncommitted is set until the current membership is known to be committed.
	uncommitted bool
	// connected has the peers to which the transport connects, with former members until partAt.
	connected []codec.Node
	// partAt is when former members are disconnected. It is not set while uncommitted is.
	partAt timer
	// heldUntil is how long the changes of callers wait; see [Replica.HoldChanges].
	heldUntil consensus.Instant
	moves     moves
	data      memberData
}

// changed is called when the core has a new effective membership.
func (m *members) changed() {
	r := m.r
	now := r.core.Membership()
	m.updateUncommitted()
	r.table.SetMembership()
	if now != nil {
		m.operations.noteFinal(now, r.status.MemberAt)
		forgetFormer(m.serving.traced, now)
		forgetFormer(m.silence.peers, now)
		forgetFormer(m.compare.peers, now)
	}
	m.witnessErr = r.CheckWitness()
	if err := cmp.Or(checkLevel(&r.cfg, now), checkVersion(&r.cfg, now)); err != nil {
		r.Fail(err)
	}
	m.setPeers(now)
	m.moves.hurry()
}

// forgetFormer deletes the records of nodes that are no longer members. They send nothing more that
// would clear them.
func forgetFormer[V any](byPeer map[codec.NodeID]V, now *codec.Membership) {
	maps.DeleteFunc(byPeer, func(id codec.NodeID, _ V) bool {
		_, isMember := now.Node(id)
		return !isMember
	})
}

// enforceWitness stops this member if it was opened as the wrong kind.
func (m *members) enforceWitness() {
	r := m.r
	if m.witnessErr == nil {
		return
	}
	// An old membership that is replayed on the way to the commit index may have been corrected
	// since. So a follower stops only once its log has reached the leader's commit index.
	fromLeader := r.in.Kind == consensus.InputMessage && isAppendOrHeartbeat(&r.in.Message)
	caughtUp := fromLeader && r.in.Message.Commit <= r.status.LastLog.Index
	if r.status.Role == consensus.Leader || caughtUp {
		r.Fail(m.witnessErr)
	}
}

// noteCommitted disconnects former members some time after the current membership is committed.
func (m *members) noteCommitted() {
	if m.uncommitted && m.r.status.MemberAt.Index <= m.r.out.Commit {
		m.updateUncommitted()
		// Not at once: requests to and from former members still need their answers, and those
		// members must learn of their removal.
		m.partAt = timerAt(m.r.now.Add(2 * m.r.cfg.ElectionTimeoutMax))
	}
	if m.partAt.expired(m.r.now) {
		m.partAt = timer{}
		m.setPeers(m.r.core.Membership())
	}
}

func (m *members) deadline() consensus.Instant { return m.partAt.deadline() }

// updateUncommitted notes whether the current membership is committed. Former members stay
// connected while it is not.
func (m *members) updateUncommitted() {
	status := m.r.core.Status()
	m.uncommitted = status.MemberAt.Index > status.Commit
	if m.uncommitted {
		m.partAt = timer{}
	}
}

// setPeers tells the transport which peers to connect to. Earlier ones stay for now: a leader that
// removes itself needs their answers.
func (m *members) setPeers(now *codec.Membership) {
	reached := m.peersOf(now)
	if !m.uncommitted && !m.partAt.set {
		m.connected = nil
	}
	if now != nil {
		for _, n := range m.connected {
			if !slices.ContainsFunc(reached, func(p codec.Node) bool { return p.ID == n.ID }) {
				if member, stays := now.Node(n.ID); stays {
					n = member
				}
				reached = append(reached, n)
			}
		}
	}
	m.connected = reached
	m.r.connectTo(reached)
}

// peersOf returns the members that this one may need to talk to. Learners don't talk to each other
// unless one leads, so that connections don't grow with the square of their number.
func (m *members) peersOf(now *codec.Membership) []codec.Node {
	if now == nil {
		return nil
	}
	self := m.r.cfg.Node
	all := m.r.status.Role == consensus.Leader || now.IsVoter(self)
	return slices.DeleteFunc(slices.Clone(now.Nodes), func(n codec.Node) bool {
		return n.ID == self || (!all && !now.IsVoter(n.ID))
	})
}

// settled reports whether no change of the membership or the leader is under way. An operation that
// only waits, such as for a node to catch up, does not count.
func (m *members) settled(now *codec.Membership) bool {
	r := m.r
	return !now.Transient && !r.status.Blocked && r.committed(r.status.MemberAt)
}

// autoReason is a reason for which a leader changes the membership by itself.
type autoReason uint8

const (
	forLevel autoReason = iota
	forData
	forAddresses
	forIncarnations
)

// mayChange reports whether this member may change the membership by itself now.
func (m *members) mayChange() bool {
	return m.r.status.Role == consensus.Leader && m.settled(m.r.core.Membership())
}

// changeAutomatically changes the membership for an [autoReason], and reports whether it did. If a
// change is allowed now, edit gets a copy of the membership, and reports whether that is to be
// appended. The open changes of callers wait for it, and their conditions don't fail because of it.
func (m *members) changeAutomatically(why autoReason, edit func(next *codec.Membership) bool) bool {
	r := m.r
	if !m.mayChange() {
		return false
	}
	next := r.core.Membership().Clone()
	if !edit(&next) {
		return false
	}
	// Complete adds the known incarnations to next, and fails only on a conflict. Without them
	// these entries would be the same in every cluster that began alike, and only the first
	// [peers.SharedEntries] may be.
	if (why == forLevel || why == forData) && r.metadata.Complete(&next) != nil {
		return false
	}
	before := r.status.MemberAt
	if !r.changeTo(&next, nil) {
		return false
	}
	m.noteOwnChange()
	for _, op := range m.operations.open {
		if c, is := op.(*change); is {
			c.noteAutomatic(before, m.ownChange)
		}
	}
	return true
}

// noteOwnChange makes other changes wait for the membership that was just appended, and not fail.
func (m *members) noteOwnChange() { m.ownChange = m.r.status.MemberAt }

// HoldChanges makes the membership changes of callers wait for an election timeout. It is called
// when commits have stalled and a peer needs a snapshot's base, without the state, to unblock them.
// That peer acknowledges entries before it reports that it lacks the state, and a change in between
// could remove all members that have it.
func (r *Replica) HoldChanges() { r.members.hold() }

func (m *members) hold() { m.heldUntil = m.r.now.Add(m.r.cfg.ElectionTimeoutMax) }

// recheckIncarnations makes [members.writeIncarnations] look at the membership again.
func (m *members) recheckIncarnations() { m.incomplete = true }

// writeIncarnations adds the members' incarnations to the membership once a leader knows them all.
// Otherwise members that never met one's data directory could accept another in its place, and lose
// entries.
func (m *members) writeIncarnations() {
	r := m.r
	now := r.core.Membership()
	// Only a leader can write them. An election sets incomplete again.
	m.incomplete = m.incomplete && r.status.Role == consensus.Leader && now != nil
	if !m.incomplete {
		return
	}
	written := m.changeAutomatically(forIncarnations, func(next *codec.Membership) bool {
		err := r.metadata.Complete(next)
		// The first contact with an unknown member sets incomplete again.
		unknown := slices.ContainsFunc(next.Nodes, func(n codec.Node) bool {
			return n.Incarnation.IsZero()
		})
		m.incomplete = err == nil && !unknown && !sameMembership(now, next)
		return m.incomplete
	})
	if written {
		m.incomplete = false
	}
}

// CheckWitness returns an error if this node was opened as a witness but is an ordinary member, or
// the reverse.
func (r *common) CheckWitness() error {
	m := r.core.Membership()
	if m == nil {
		return nil
	}
	if n, member := m.Node(r.cfg.Node); member && n.Witness != r.cfg.Witness {
		return &contract.WitnessError{
			Node: n.ID, Opened: r.cfg.Witness, Member: n.Witness, LogID: r.core.Status().MemberAt,
		}
	}
	return nil
}
