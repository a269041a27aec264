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

// sendLeaseTerms sends a member this leader's terms, unless it has answered them.
func (t *Table) sendLeaseTerms(p *peer) {
	l, leadership := &p.lease, t.core.Vote().Leader
	if l.agreed && l.offered == leadership {
		return
	}
	if l.offered != leadership {
		t.tokens++
		l.offered = leadership
		l.token = mix(t.cfg.Life + t.tokens)
		l.agreed = false
	}
	terms := control.LeaseTerms{Leader: leadership, Token: l.token}
	if t.cfg.LeaseReads {
		terms.Duration = t.cfg.ElectionTimeoutMin
	}
	t.member.SendControl(p.id, terms)
}

func (t *Table) handleLeaseTerms(p *peer, m control.LeaseTerms) {
	l := &p.lease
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
	kept := m.Duration <= t.cfg.ElectionTimeoutMin
	t.member.SendControl(p.id, control.LeaseAck{Leader: m.Leader, Token: m.Token, Kept: kept})
}

func (t *Table) handleLeaseAck(p *peer, m control.LeaseAck) {
	l := &p.lease
	// A late answer may be for an earlier leadership, or for terms that were withdrawn. The peer
	// may have restarted with other timeouts since.
	if m.Leader != t.core.Vote().Leader || m.Leader != l.offered || m.Token != l.token {
		return
	}
	l.agreed = true
	if t.cfg.LeaseReads {
		t.member.Step(consensus.Input{Kind: consensus.InputLeaseKeeper, Peer: p.id, Lease: m.Kept})
	}
}

// withdrawLeaseTerms stops counting on a peer whose connection broke. It may come back with other
// timeouts.
func (t *Table) withdrawLeaseTerms(p *peer) {
	counted := p.lease.agreed && t.cfg.LeaseReads
	p.lease.offered, p.lease.agreed = codec.LeaderID{}, false
	if counted {
		t.member.Step(consensus.Input{Kind: consensus.InputLeaseKeeper, Peer: p.id})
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
