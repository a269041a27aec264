package consensus

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// Some rules let one node go first, or wait for it: a former leader campaigns at once, and package
// peers waits for a voter's answer and for a longer log. A node that crashes or reconnects for ever
// would get that favor again and again, and a sound majority would never get to work. So each such
// rule gives a node one turn, which nothing that the node does can renew.

// turnTimeouts is the length of a turn in the longest election timeouts. It has room for the timeout
// of the lowest priority, or for a split vote and the next election.
const turnTimeouts = 3

// Turn returns for how long one node may hold up the others.
func (cfg *Config) Turn() time.Duration { return turnTimeouts * cfg.ElectionTimeoutMax }

// succession notices a leader that succeeds itself, as one does that restarts. The lease of its
// followers is its own, and its heartbeats have restarted their timeouts. If it kept crashing, it
// would therefore win every election before another node campaigns.
type succession struct {
	// last is the newest leadership that this node has followed.
	last codec.LeaderID
	// until is the end of the turn of a leader that has succeeded itself.
	until Instant
	// candidate is the node of this node's last vote, if that is not committed. candidateUntil is the
	// end of its turn.
	candidate      codec.NodeID
	candidateUntil Instant
}

// noteVote is called with each new vote of this node.
func (s *succession) noteVote(c *Core, v codec.Vote) {
	switch {
	case !v.Committed:
		if v.Leader.Node != s.candidate {
			s.candidate, s.candidateUntil = v.Leader.Node, c.now.Add(c.cfg.Turn())
		}
	case v.Leader == s.last:
	case v.Leader.Node == s.last.Node:
		*s = succession{last: v.Leader, until: c.now.Add(c.cfg.Turn())}
	default:
		*s = succession{last: v.Leader}
	}
}

// waitsForCandidate reports whether the candidate that has this node's vote gets a whole timeout to
// win. One that dies each time before it is heard as leader must not restart that timeout for ever.
func (s *succession) waitsForCandidate(c *Core) bool { return c.now < s.candidateUntil }

// hasHadItsTurn reports whether a candidate has just succeeded itself, and must let the others try.
// That doesn't apply if they need its vote anyway.
func (c *Core) hasHadItsTurn(request *Input) bool {
	s, m := &c.succession, c.members.membership
	if c.now >= s.until || request.Peer != s.last.Node || request.Needed || m == nil {
		return false
	}
	isOther := func(id codec.NodeID) bool { return id != request.Peer && !c.IgnoresVotes(id) }
	return HasQuorum(m, isOther)
}
