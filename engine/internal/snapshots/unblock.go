package snapshots

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// A leader can't capture its state while a restore through the log is open, while it rebuilds its
// sessions, or while it withholds its state. These end only when further entries are committed. If
// that needs a voter which lacks purged entries, and no snapshot with a state exists, each would wait
// for the other for ever. That is the usual situation with state machines on disk, whose snapshots
// have no state.
//
// The leader then sends that voter only the base of its newest snapshot, as it would to a witness.
// The voter begins its log there and acknowledges entries, but applies none. It asks for the state
// like a node whose snapshot is damaged, and gets it once the leader can capture it.

// stall measures for how long a leader has committed none of its waiting entries.
type stall struct {
	commit codec.Index
	since  consensus.Instant
}

// onlyBase reports whether the peer gets no state.
func (s *send) onlyBase() bool { return s.to.MetadataOnly || s.unblocks }

// unblock decides whether a peer gets a base first.
func (ss *sending) unblock(s *send, peer *consensus.PeerStatus) {
	g := ss.g
	status, now := g.member.Status(), g.member.Now()
	// Commits have not stalled if one has happened, or if no entry waits for one.
	if status.Commit != s.stall.commit || status.Commit == status.LastLog.Index {
		s.stall = stall{status.Commit, now}
	}
	stalled := now >= s.stall.since.Add(g.cfg.ElectionTimeoutMax)
	needed := stalled && ss.needsBase(s, peer)
	if needed {
		// The peer will acknowledge entries before it reports that it lacks the state. A membership
		// change in between could remove all members that have the state.
		g.member.HoldChanges()
	}
	if needed == s.unblocks {
		return
	}
	s.stop()
	s.unblocks = needed
	if needed {
		g.log.Info("nothing is committed without a peer that needs a snapshot, and none can be taken yet; the peer gets the log first",
			"peer", peer.Node, "snapshot", g.newest.Base.ID)
	}
}

// needsBase reports whether only a base lets a voter accept entries again.
func (ss *sending) needsBase(s *send, peer *consensus.PeerStatus) bool {
	g := ss.g
	// A witness gets only a base anyway, and a base helps only a voter that gets no entries.
	if s.to.MetadataOnly || !peer.Voter || peer.Streaming {
		return false
	}
	// A leader that leaves does so as soon as the peer acknowledges. If no other voter had the
	// state, the peer would never get it.
	if !g.member.Core().StateStays() {
		return false
	}
	if base := g.newest.Base.ID.Index; base <= peer.Match || base < s.to.AtLeast {
		return false
	}
	getsState := (s.sender != nil && !s.unblocks) || g.create.running != nil
	if getsState {
		return false
	}
	// If the state can be captured, the peer only has to wait for the next snapshot.
	if !g.collects() && !g.rebuildsSessions() && g.member.Withheld() == nil {
		return false
	}
	_, exists := g.find(s.to.AtLeast, withState)
	return !exists
}
