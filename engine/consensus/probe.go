package consensus

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Replication starts with an empty append, the probe. An acknowledgement gives the match, after
// which frames stream within the window. A conflict carries a hint: the follower's greatest entry
// at or below the probed index whose leader is not above the probed one. The leader applies the
// same rule to its own log, so each probe skips a whole leadership (Raft 5.3; the idea is
// etcd/raft's). A gap, a failed connection or a stall starts a new stream with a probe at the
// match. The answer shows how far the peer got, so the new stream skips what the old one delivered.

// probesByHint is the number of probes that use hints alone. Logs with many short alternating
// leaderships would need one probe for each, so every later probe also halves the remaining range.
const probesByHint = 3

// searchGap ends the halving: a range of at most this many entries is sent rather than searched,
// although the peer may have some of them.
const searchGap = 1024

// handleConflict handles a peer that lacks the entry before the last append. It probes again at the
// highest entry that the peer's hint and this log allow. Each probe is below the failed one.
// [progress.probeFrom] keeps it from going below the match, so to go lower the match is reset.
func (c *Core) handleConflict(p *progress, hint codec.LogID) {
	top := hint.Index
	switch p.state {
	case stateSnapshot:
		return
	case stateStream:
		// No probe has failed yet, so the hint alone limits the search.
	case stateProbe:
		denied := p.next - 1
		if denied == 0 {
			c.malformed++ // every log matches before its first entry
			return
		}
		if denied <= p.match {
			// The peer denies an entry that it has acknowledged.
			if !c.reversionAllowed(p) {
				c.markLost(p)
				return
			}
			p.resetMatch()
		}
		p.end = denied
		p.probes++
		top = min(top, denied-1)
	}
	if top < c.log.base.Index {
		c.handleConflictBelowBase(p, hint)
		return
	}
	guess := c.log.lastNotAbove(top, hint.Leader).Index
	if p.probes > probesByHint {
		// If the middle is below this log's base, [Core.breakStream] probes at the base instead.
		guess = min(guess, p.match+(p.end-p.match)/2)
	}
	c.breakStream(p, c.frameStart(guess+1))
}

// frameStart returns the first index of the frame that contains an index. Probes name the entry
// before it, because only the end of a frame has a digest, by which a peer can tell that it has
// other entries under the same log IDs. An index that no frame of this log contains is returned
// as it is.
func (c *Core) frameStart(index codec.Index) codec.Index {
	if index <= c.log.base.Index || index > c.log.last.Index {
		return index
	}
	return c.log.frameAt(index).First
}

// handleConflictBelowBase handles a conflict below this log's base, which only a snapshot can
// resolve. A hint below the match also says that the peer has lost entries that it acknowledged.
func (c *Core) handleConflictBelowBase(p *progress, hint codec.LogID) {
	switch {
	case hint.Index >= p.match:
		c.needSnapshot(p)
	case p.state == stateStream:
		// Only a failed probe counts as a denial, as in [Core.handleConflict]. If this one fails
		// too, its answer reaches the cases below.
		c.breakStream(p, p.match+1)
	case c.reversionAllowed(p):
		p.resetMatch()
		c.needSnapshot(p)
	default:
		c.markLost(p)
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

// reversionAllowed reports whether a peer may be refilled after it has denied entries that it had
// acknowledged, which means that its disk lost them.
//
// A new leader does not know the old match and would refill the peer. Package peers covers that:
// its rule 1 refuses a wiped disk, and its rule 7 detects an older copy if a node remembers more.
func (c *Core) reversionAllowed(p *progress) bool {
	return c.cfg.AllowLogReversion || p.mayRevert || c.isImport(p.match)
}

// markLost handles a reversion that is not allowed. The peer's copies don't count towards commits,
// and it gets only periodic probes from this leader.
func (c *Core) markLost(p *progress) {
	if !p.lost {
		c.tell(Event{Kind: PeerLost, Peer: p.node})
	}
	p.lost = true
}

// resetMatch forgets what the peer had acknowledged, so that it is refilled. That uses up its
// permission to revert.
func (p *progress) resetMatch() {
	p.mayRevert, p.lost = false, false
	p.match = 0
}

func (c *Core) allowReversion(in *Input) {
	p := c.peer(in.Peer)
	if p == nil {
		c.refuse(contract.ErrNotMember)
		return
	}
	p.mayRevert = true
	// The permission is for the peer's next denial, but a lost peer has already denied its entries.
	if p.lost {
		p.resetMatch()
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
	// The peer has answered a probe at p.end with a conflict, and the search only goes on below it.
	belowFailedProbe := p.end == 0 || at < p.end
	if id.Index > p.match && ofOlderLeader && belowFailedProbe {
		c.breakStream(p, at+1)
	}
}
