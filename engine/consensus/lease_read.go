package consensus

import "time"

// A leader with a valid lease answers reads at once: no other node can have been elected, so it
// knows every committed entry. Leases depend on clocks, so they are off unless [Config.LeaseReads]
// is set.
//
// A follower that hears its leader refuses other candidates for ElectionTimeoutMin from the arrival
// of the message. The leader counts from the message's stamp, which is earlier. Let the clock rates
// of two nodes differ by at most a fraction d ([Config.ClockDriftMax] in millionths): while one
// clock advances by T, any other advances by at least T(1-d). Until the leader's clock has advanced
// by ElectionTimeoutMin(1-d) since the stamp, the follower's has advanced by less than
// ElectionTimeoutMin. The lease therefore lasts until
//
//	the stamp that a write quorum has answered + ElectionTimeoutMin - ElectionTimeoutMin x d
//
// and during it every election quorum contains a voter that refuses other candidates. This requires
// that every member has at least this node's ElectionTimeoutMin, that none forgets its leader (a
// node with LeaseReads refuses to; only members that have promised both
// count), that clocks advance while a machine sleeps, and that the instant of a step is never
// before the arrival of its input. Two clocks whose rates are off by a fraction e in opposite
// directions differ by d = 1 - (1-e)/(1+e), just below 2e.
//
// There is no lease
//
//   - before the leader has committed an entry of its own, because it may not know every committed
//     entry;
//   - while a peer that was asked to campaign may still do so, with votes that ignore leases
//     (thesis 3.10);
//   - after a membership change, until a quorum of the new membership has answered a later message.
//
// A lease is a statement about the present. A process can pause for any time between the check and
// the read, so a reader must check the lease again after reading the state machine.

// leaseUntil returns the exclusive end of this leader's lease: 0 without a lease, [Never] if the
// leader is a quorum by itself.
func (c *Core) leaseUntil() Instant {
	l := &c.lead
	if c.role != Leader || !c.cfg.LeaseReads || c.commit < l.first || c.leaseWaived() {
		return 0
	}
	heard := c.keepersHeard()
	switch {
	case heard == Never:
		return Never
	case heard <= l.leaseAfter:
		return 0
	}
	return heard.Add(leaseLength(&c.cfg))
}

// keepersHeard is [Core.quorumHeard] for the peers that keep the lease.
func (c *Core) keepersHeard() Instant {
	l := &c.lead
	for i := range l.peers {
		p := &l.peers[i]
		l.answered[i] = 0
		// A peer's promise covers only the messages that were sent after it.
		if p.keepsLease && p.answered > p.keepsSince {
			l.answered[i] = p.answered
		}
	}
	return c.quorumInstant()
}

func (c *Core) noteLeaseKeeper(in *Input) {
	if p := c.peer(in.Peer); p != nil && p.keepsLease != in.Lease {
		p.keepsLease, p.keepsSince = in.Lease, c.now
	}
}

// ClockDriftDefault is a [Config.ClockDriftMax] that holds while the clocks of two Linux machines
// are corrected in opposite directions. NTP clients change the rate of the clock to remove an
// error, and the kernel lets them change it by 10 %: 1 - 0.9/1.1 is 182,000 millionths. chrony uses
// up to 8.3 % by default.
const ClockDriftDefault = 200_000

func leaseLength(cfg *Config) time.Duration {
	least := int64(cfg.ElectionTimeoutMin)
	whole, part := least/driftParts, least%driftParts
	drift := int64(cfg.ClockDriftMax)
	return time.Duration(least - whole*drift - (part*drift+driftParts-1)/driftParts)
}

// driftParts is the unit of [Config.ClockDriftMax].
const driftParts = 1_000_000
