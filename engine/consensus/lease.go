package consensus

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// leaseRuns reports whether an established leader is protected from a candidate (thesis 4.2.3): a
// leader heard less than ElectionTimeoutMin ago, or this node itself while a write quorum answers
// it. A leader that stepped down may campaign against its own lease.
func (c *Core) leaseRuns(candidate codec.NodeID) bool {
	if c.role == Leader {
		return !c.leaseWaived() && c.now < c.quorumAnswered().Add(c.cfg.ElectionTimeoutMin)
	}
	ownsLease := c.vote.Committed && c.vote.Leader.Node == candidate
	return c.now < c.election.leaseEnd && !ownsLease
}

// leaseWaived reports whether this leader has given up its lease: a peer that it asked to campaign
// may still do so, with votes that ignore leases.
func (c *Core) leaseWaived() bool {
	for i := range c.lead.peers {
		if c.lead.peers[i].campaignRequest != 0 {
			return true
		}
	}
	return c.lead.leaseWaived
}

// quorumAnswered returns when the newest message answered by a write quorum was sent, but at least
// when this node became leader or the membership changed. Those two are enough to refuse votes and
// keep leading, but not to serve reads.
func (c *Core) quorumAnswered() Instant {
	l := &c.lead
	for i := range l.peers {
		l.answered[i] = l.peers[i].answered
	}
	if c.members.self >= 0 {
		l.answered[c.members.self] = c.now
	}
	return max(l.since, l.changed, reached(&c.members, l.answered, l.answeredScratch))
}

// checkQuorum steps down when no write quorum has answered for ElectionTimeoutMin (thesis 6.2).
// Such a leader can commit nothing, and its heartbeats would stop followers from electing another.
// A process that was frozen or starved first gets time to read the waiting answers, once per
// answered quorum. After a slow campaign the first check comes later; see slow_election.go. It
// returns false if the leadership ended.
//
// If only one node can reach a majority, this lets it win within about two maximum timeouts, or
// several more without pre-votes. It can't win while it lacks entries that a majority of the others
// has and the old leader is gone too. Raft has no remedy for that until another link works.
func (c *Core) checkQuorum() bool {
	l := &c.lead
	wasPaused := c.now > c.due && time.Duration(c.now-c.due) > c.cfg.HeartbeatInterval
	if wasPaused {
		c.grantGrace(2 * c.cfg.HeartbeatInterval)
		// The goroutines that write may have stood still too; see [Core.checkDisk].
		c.waitingSince = min(c.now, c.waitingSince+(c.now-c.due))
	}
	if c.now < l.quorumDue {
		return true
	}
	l.quorumDue = max(c.quorumAnswered().Add(c.cfg.ElectionTimeoutMin), l.graceEnd)
	if c.now < l.quorumDue {
		return true
	}
	c.ended = EndedQuorum
	c.stepDown()
	return false
}

// diskStalledFor returns how long the disk has made no progress with pending writes, 0 if there are
// none.
func (c *Core) diskStalledFor() time.Duration {
	if c.flushedSeq == c.seq {
		return 0
	}
	return time.Duration(c.now - c.waitingSince)
}

// checkDisk steps down when this leader's disk hangs. The others could still commit with their
// copies, but a node that can't write should not decide for them. It returns false if the
// leadership ended.
func (c *Core) checkDisk() bool {
	if c.cfg.DiskStallTimeout == 0 || c.diskStalledFor() < c.cfg.DiskStallTimeout {
		return true
	}
	c.ended = EndedDisk
	c.stepDown()
	return false
}

func (c *Core) diskDeadline() Instant {
	if c.cfg.DiskStallTimeout == 0 || c.flushedSeq == c.seq {
		return Never
	}
	return c.waitingSince.Add(c.cfg.DiskStallTimeout)
}

// forgetLeader drops the lease of the leader that this node follows, because the caller knows that
// the leader is gone. If it is not, its next message restores the lease.
func (c *Core) forgetLeader(*Input) {
	if c.cfg.LeaseReads {
		c.refuse(ErrLeaseReads)
		return
	}
	if !c.dropLeader() {
		c.refuse(ErrNoLeaderToForget)
	}
}

// dropLeader stops following the leader, which ends the lease that this node has granted it. It
// reports whether there was a leader to drop.
func (c *Core) dropLeader() bool {
	e := &c.election
	if c.role >= Candidate || !c.vote.Committed || c.spent || e.forgot {
		return false
	}
	e.leaseEnd, e.forgot = c.now, true
	return true
}

// peerEnded lets this node vote and campaign without waiting for the timeout, if the process that
// has ended was that of its leader.
func (c *Core) peerEnded(in *Input) {
	// The leader may be alive, since a firewall that rejects connections looks the same from here.
	// Entries are safe whenever an election starts, but reads by lease are not.
	if c.cfg.LeaseReads || in.Peer != c.vote.Leader.Node {
		return
	}
	if !c.dropLeader() {
		return
	}
	c.election.hurry = c.cfg.HeartbeatInterval
	c.election.reset(c)
}

// grantGrace postpones the next check of the quorum, once for each time that a quorum has answered.
func (c *Core) grantGrace(d time.Duration) {
	if l, answered := &c.lead, c.quorumAnswered(); answered > l.graceFor {
		l.graceFor, l.graceEnd = answered, c.now.Add(d)
		l.quorumDue = max(l.quorumDue, l.graceEnd)
	}
}
