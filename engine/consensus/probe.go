package consensus

import "github.com/millrace/millrace/codec"

// Replication starts with an empty append, the probe. An acknowledgement gives the match, after
// which frames stream within the window. A conflict carries a hint: the follower's greatest entry
// at or below the probed index whose leader is not above the probed one. The leader applies the
// same rule to its own log, so each probe skips a whole leadership (Raft 5.3; the idea is
// etcd/raft's). A gap, a failed connection or a stall starts a new stream with a probe at the
// match. The answer shows how far the peer got, so nothing that arrived is sent twice.

// probesByHint is the number of probes that use hints alone. Logs with many short alternating
// leaderships would need one probe for each, so every later probe also halves the remaining range.
const probesByHint = 3

// searchGap is the number of entries above the match that are resent rather than searched.
const searchGap = 1024

// handleConflict handles a peer that lacks the entry before the last append. It probes again at the
// highest entry that the peer's hint and this log allow. Each probe is below the failed one, but
// never below the match, unless the peer may have lost acknowledged entries.
func (c *Core) handleConflict(p *progress, hint codec.LogID) {
	top := hint.Index
	switch p.state {
	case stateSnapshot:
		return
	case stateProbe:
		if p.next == 1 {
			c.malformed++ // every log matches before its first entry
			return
		}
		if p.next-1 <= p.match {
			// The peer denies an entry that it has acknowledged.
			if !c.acceptReversion(p) {
				return
			}
		}
		p.end = p.next - 1
		p.probes++
		top = min(top, p.next-2)
	}
	if top < c.log.base.Index {
		c.handleConflictBelowBase(p, hint)
		return
	}
	guess := c.log.lastNotAbove(top, hint.Leader).Index
	if p.probes > probesByHint {
		guess = min(guess, p.match+(p.end-p.match)/2)
	}
	c.breakStream(p, c.frameStart(guess+1))
}

// frameStart returns the first index of the frame that contains an index. Probes name the entry
// before it, because only the end of a frame has a digest, by which a peer can tell that it has
// other entries under the same log IDs.
func (c *Core) frameStart(index codec.Index) codec.Index {
	if index <= c.log.base.Index || index > c.log.last.Index {
		return index
	}
	return c.log.frameAt(index).First
}

// handleConflictBelowBase handles a conflict below this log's base. If the peer also denies what it
// acknowledged, it is first probed there.
func (c *Core) handleConflictBelowBase(p *progress, hint codec.LogID) {
	switch {
	case hint.Index >= p.match:
		c.needSnapshot(p)
	case p.state == stateStream:
		c.breakStream(p, p.match+1)
	default:
		if c.acceptReversion(p) {
			c.needSnapshot(p)
		}
	}
}

// searchOn returns where to probe next after a successful probe, if the match may be far above it.
func (c *Core) searchOn(p *progress) (next codec.Index, more bool) {
	if p.probes <= probesByHint || p.end <= p.match+searchGap {
		return 0, false
	}
	next = c.frameStart(p.match + (p.end-p.match)/2 + 1)
	return next, next > p.match+1
}

// acceptReversion handles a peer that denies entries it had acknowledged: its disk lost them.
// Unless that is allowed, the peer is lost. Its copies don't count towards commits, and it gets
// only periodic probes from this leader. If it is allowed, the match is reset and the peer
// refilled.
//
// A new leader does not know the old match and would refill the peer. The handshake detects a wiped
// disk by the node's incarnation.
func (c *Core) acceptReversion(p *progress) bool {
	allowed := c.cfg.AllowLogReversion || p.mayRevert || c.isImport(p.match)
	if !allowed {
		if !p.lost {
			c.tell(Event{Kind: PeerLost, Peer: p.node})
		}
		p.lost = true
		return false
	}
	p.mayRevert, p.lost = false, false
	p.match = 0
	return true
}

func (c *Core) allowReversion(in *Input) {
	p := c.peer(in.Peer)
	if p == nil {
		c.refuse(ErrNotMember)
		return
	}
	p.mayRevert = true
	// The permission is for the peer's next denial, but a lost peer has already denied its entries.
	if p.lost {
		c.acceptReversion(p)
	}
}

// probeMissing handles a peer that acknowledges an entry of an older leader which this log lacks. A
// peer acknowledges its committed entries without comparison, since every later leader must have
// them, so committed entries were lost. A probe at that index, or at the end of this shorter log,
// shows the peer the contradiction, and it stops with [ErrCommittedConflict]. Without it the two
// would repeat the same messages forever.
func (c *Core) probeMissing(p *progress, id codec.LogID) {
	at := min(id.Index, c.log.last.Index)
	ofOlderLeader := id.Leader.Compare(c.vote.Leader) < 0
	belowKnownMismatch := p.end == 0 || at < p.end
	if id.Index > p.match && ofOlderLeader && belowKnownMismatch {
		c.breakStream(p, at+1)
	}
}
