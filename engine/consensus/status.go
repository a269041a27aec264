package consensus

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// Status returns a copy of the core's state.
func (c *Core) Status() Status {
	var s Status
	c.StatusTo(&s)
	return s
}

// StatusTo is [Core.Status] without a copy, for callers that need it after every step. It sets
// every field of s.
func (c *Core) StatusTo(s *Status) {
	leads := c.role == Leader
	s.Role = c.role
	s.Vote, s.Leader = c.vote, c.knownLeader()
	s.LastLog, s.Flushed = c.log.last, c.log.flushedID()
	s.Commit = c.commit
	s.MemberAt = c.members.at
	s.Purged, s.Snapshot = c.log.base, c.snapshot
	s.WentBack, s.WantsSnapshot = c.BelowFloor(), c.wantsSnapshot()
	s.Voter = c.members.self >= 0 && c.members.voter[c.members.self]
	s.Established = leads && c.commit >= c.lead.first
	s.LeaseUntil = c.leaseUntil()
	s.Blocked, s.Transferee = leads && c.blocked(), 0
	if leads {
		s.Transferee = c.lead.transfer.to
	}
	s.Switches = c.switches
	s.Apply = c.apply
	s.Ended = c.ended
	s.Malformed = c.malformed
	s.Elections = c.told[ElectionStarted].count
	s.Disagreed, s.DisagreedWith = c.told[PeerDisagrees].count, c.told[PeerDisagrees].peer
	s.Denials, s.DeniedBy = c.told[PeerLost].count, c.told[PeerLost].peer
}

// Membership returns the effective membership, nil before initialization. It is immutable and may
// be kept; the caller must not change it.
func (c *Core) Membership() *codec.Membership { return c.members.membership }

// MembershipsInForce returns the newest membership that is known to be committed, and all later
// ones. A later leader may still remove those. The caller must not change them.
func (c *Core) MembershipsInForce() (inForce []*codec.Membership) {
	for _, m := range c.log.memberships {
		if m.id.Index <= c.commit {
			inForce = inForce[:0]
		}
		inForce = append(inForce, m.membership)
	}
	return inForce
}

// Flushed returns the last entry that is durable on this node.
func (c *Core) Flushed() codec.LogID { return c.log.flushedID() }

// Replicated returns the index up to which all peers of a leader have its log. In other roles it is
// the last index.
func (c *Core) Replicated() codec.Index {
	index := c.log.last.Index
	for i := range c.lead.peers {
		if i != c.members.self {
			index = min(index, c.lead.peers[i].match)
		}
	}
	return index
}

// FrameGap returns how far apart a leader should propose its frames, so that no peer reaches
// [Config].WindowFramesMax. Such a peer would fall behind, however fast its link and disk are.
func (c *Core) FrameGap() (gap time.Duration) {
	for i := range c.lead.peers {
		gap = max(gap, c.lead.peers[i].frameGap(&c.cfg))
	}
	return gap
}

// RoundTrip returns how long a peer took to answer this leader's newest heartbeat, 0 if unknown.
func (c *Core) RoundTrip(peer codec.NodeID) time.Duration {
	for i := range c.lead.peers {
		if p := &c.lead.peers[i]; p.node == peer {
			return p.roundTrip
		}
	}
	return 0
}

// CommitIsNews reports whether an [InputHeartbeat] would let a peer of this leader apply more.
func (c *Core) CommitIsNews() bool {
	for i := range c.lead.peers {
		p := &c.lead.peers[i]
		isNews := p.sentCommit < c.commit || (p.missedCommit && p.match >= p.sentCommit)
		if isNews && i != c.members.self && p.state == stateStream && !p.witness {
			return true
		}
	}
	return false
}

// Verified returns the index up to which this log is known to match that of the followed leader.
func (c *Core) Verified() codec.Index { return c.verified }

// Peers appends the leader's view of its peers to dst, ordered by id. In other roles it appends
// nothing.
func (c *Core) Peers(dst []PeerStatus) []PeerStatus {
	for i := range c.lead.peers {
		p := &c.lead.peers[i]
		if i == c.members.self {
			continue
		}
		dst = append(dst, PeerStatus{
			Node:          p.node,
			Match:         p.match,
			Next:          p.next,
			Voter:         p.voter,
			Streaming:     p.state == stateStream,
			CaughtUp:      c.caughtUp(p),
			InflightBytes: p.inflightBytes,
			WindowBytes:   p.window.bytes,
			Since:         p.since,
			LastAnswer:    p.answered,
			LastHeard:     max(p.answered, p.heard),
			Lost:          p.lost,
			Snapshot:      p.snapshot.active,
			Outpaced:      p.outpaced,
			Apply:         p.apply,
		})
	}
	return dst
}

// Unproven reports whether a member is not known yet to hold an entry of this leadership. Only a
// leader knows.
func (c *Core) Unproven(id codec.NodeID) bool {
	if c.role != Leader {
		return false
	}
	p := c.peer(id)
	return p != nil && p.match < c.lead.first
}

// Silent returns the time since the peer last answered this leader or, if that is later, since it
// became its peer.
func (p *PeerStatus) Silent(now Instant) time.Duration {
	return time.Duration(now - max(p.LastAnswer, p.LastHeard, p.Since))
}

// QuorumAnswered returns when the newest message that a write quorum has answered was sent, but at
// least when this node became leader. 0 in other roles.
func (c *Core) QuorumAnswered() Instant {
	if c.role != Leader {
		return 0
	}
	return max(c.lead.since, min(c.now, c.quorumHeard()))
}

// Vote returns the newest vote, without the rest of [Core.Status].
func (c *Core) Vote() codec.Vote { return c.vote }

// Leads reports whether this node is the leader.
func (c *Core) Leads() bool { return c.role == Leader }

// LeaderHeardAt returns when this node last accepted a message from a leader, 0 if it never has.
func (c *Core) LeaderHeardAt() Instant { return c.election.heardAt }

// HearsLeader reports whether this node leads or has heard its leader within ElectionTimeoutMin
// before now. If not, entries may be committed of which it won't hear.
func (c *Core) HearsLeader(now Instant) bool { return c.role == Leader || now < c.election.leaseEnd }

// Holds reports whether the log has exactly this entry, durable or not, or begins right after it.
// It knows nothing of earlier entries.
func (c *Core) Holds(id codec.LogID) bool { return c.log.holds(id) }

// LogIDAt returns the log id at an index, including that of the last purged entry. It returns false
// before that and beyond the end of the log. Index 0 has the zero log id.
func (c *Core) LogIDAt(index codec.Index) (codec.LogID, bool) { return c.log.idAt(index) }

// BaseAt describes a log that begins after the entry at index, including the membership in force
// there, as needed to describe a snapshot up to it. It returns false beyond the commit index and
// before the last purged entry. The caller may keep the result but not change it.
func (c *Core) BaseAt(index codec.Index) (*codec.LogBase, bool) {
	id, ok := c.log.idAt(index)
	if !ok || index == 0 || index > c.commit {
		return nil, false
	}
	return c.log.baseAt(id), true
}

// FrameAt describes the frame that contains the entry at index. After a truncation inside a frame,
// Size is still that of the whole frame.
func (c *Core) FrameAt(index codec.Index) (codec.FrameMeta, bool) {
	if index <= c.log.base.Index || index > c.log.last.Index {
		return codec.FrameMeta{}, false
	}
	return c.log.frameAt(index), true
}
