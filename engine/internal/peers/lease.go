package peers

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// Rule 12. A leader's lease is safe only if its followers wait for their election timeout. So each
// side assumes the worst of the other until it is told otherwise:
//
//	leader                                         follower
//	  |-- LeaseTerms: I rely on you for time T --->  elects no other before that; with 0, it may when the leader's process ends
//	  |<-- LeaseAck: kept -------------------------  only now does the lease count this follower
//
// A follower that restarts has forgotten the terms, and so keeps the lease.

// leaseState is the agreement on a lease between this node and a peer.
type leaseState struct {
	// offered is the leadership of this node for which it has sent terms, and token identifies
	// those terms.
	offered codec.LeaderID
	token   uint64
	// agreed is set once the peer has answered them, even if it can't keep the lease.
	agreed bool

	// told is the leadership of the peer for which it has sent terms, and duration the longest in
	// any of them.
	told     codec.LeaderID
	duration time.Duration
}

// leases is rule 12. It sees only the [leaseState] of a peer.
type leases struct {
	cfg    *consensus.Config
	member Member
	core   *consensus.Core
	tokens uint64 // counts the terms that this node has offered
}

// sendTerms sends a member this leader's terms, unless it has answered them.
func (r *leases) sendTerms(id codec.NodeID, l *leaseState) {
	leadership := r.core.Vote().Leader
	if l.agreed && l.offered == leadership {
		return
	}
	if l.offered != leadership {
		r.tokens++
		l.offered = leadership
		l.token = mix(r.cfg.Life + r.tokens)
		l.agreed = false
	}
	terms := control.LeaseTerms{Leader: leadership, Token: l.token}
	if r.cfg.LeaseReads {
		terms.Duration = r.cfg.ElectionTimeoutMin
	}
	r.member.SendControl(id, terms)
}

func (r *leases) handleTerms(id codec.NodeID, l *leaseState, m control.LeaseTerms) {
	order := m.Leader.Compare(l.told)
	if order < 0 {
		return
	}
	if order > 0 {
		l.told, l.duration = m.Leader, 0
	}
	l.duration = max(l.duration, m.Duration)
	// This node may help to elect another leader after its own timeout, so it can't keep a longer
	// lease.
	kept := m.Duration <= r.cfg.ElectionTimeoutMin
	r.member.SendControl(id, control.LeaseAck{Leader: m.Leader, Token: m.Token, Kept: kept})
}

func (r *leases) handleAck(id codec.NodeID, l *leaseState, m control.LeaseAck) {
	// A late answer may be for an earlier leadership, or for terms that were withdrawn. The peer
	// may have restarted with other timeouts since.
	if m.Leader != r.core.Vote().Leader || m.Leader != l.offered || m.Token != l.token {
		return
	}
	l.agreed = true
	if r.cfg.LeaseReads {
		r.member.Step(consensus.Input{Kind: consensus.InputLeaseKeeper, Peer: id, Lease: m.Kept})
	}
}

// withdrawTerms stops counting on a peer whose connection broke. It may come back with other
// timeouts.
func (r *leases) withdrawTerms(id codec.NodeID, l *leaseState) {
	counted := l.agreed && r.cfg.LeaseReads
	l.offered, l.agreed = codec.LeaderID{}, false
	if counted {
		r.member.Step(consensus.Input{Kind: consensus.InputLeaseKeeper, Peer: id})
	}
}

// leaderTerms returns the duration in the terms of the leader that this node follows, or false if
// it has sent none.
func (t *Table) leaderTerms() (duration time.Duration, known bool) {
	leadership := t.core.Vote().Leader
	l := &t.find(leadership.Node).lease
	return l.duration, l.told == leadership
}

// LeaderHasNoLease reports whether the leader has said that it answers no reads under a lease. Only
// then may the end of its process start an election before the timeout: a firewall that rejects
// connections looks the same.
func (t *Table) LeaderHasNoLease() bool {
	duration, known := t.leaderTerms()
	return known && duration == 0
}

// LeaderMayCountOnLease reports whether the leader's lease may count on this node right now. If its
// terms are unknown, it may have agreed them with this node's last process.
func (t *Table) LeaderMayCountOnLease() bool {
	duration, known := t.leaderTerms()
	if !known {
		duration = t.cfg.ElectionTimeoutMin
	}
	return duration > 0 && !t.core.Leads() && t.core.HearsLeader(t.member.Now())
}
