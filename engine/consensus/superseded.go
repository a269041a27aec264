package consensus

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/origin"
)

// If a quorum is lost for good, a new cluster can be created from one remaining node. It begins
// with a membership entry whose leader's term is at least RecoveryTerms above all earlier ones. If
// that is repeated with better data, the second cluster lacks entries that the first one committed.
// A node of the first that joins the second therefore contradicts its leader. Usually that proves a
// lost log and stops the node. But if the logs diverge at or before the entry of this log's
// recovery, and the leader has a later recovery there, this log is merely obsolete.

// RecoveryTerms is the minimum distance between a recovered cluster's first term and all earlier
// terms.
const RecoveryTerms codec.Term = origin.RecoveryTerms

// Recovers reports whether leader, which follows before in a log, can be that of a recovery. The
// terms alone don't prove it, since a node that was cut off may have counted as many. A recovery's
// first entry is a membership, whereas every elected leader begins with a blank entry.
func Recovers(before, leader codec.LeaderID) bool { return origin.Recovers(before, leader) }

// recovered returns the first entry of the newest recovery in the log, if there is one.
func (l *raftLog) recovered() (codec.LogID, bool) {
	for i, run := range slices.Backward(l.runs) {
		before := l.base.Leader
		if i > 0 {
			before = l.runs[i-1].leader
		}

		if Recovers(before, run.leader) && l.frames.At(l.frames.find(run.first)).kind == codec.EntryMembership {
			return codec.LogID{Leader: run.leader, Index: run.first}, true
		}
	}
	return codec.LogID{}, false
}

// beforeRecovery returns the last entry before this log's own recovery, if the leader's probe must
// be answered with it. A later recovery may have left out everything after that entry, so the
// answer must not claim all entries committed here.
func (c *Core) beforeRecovery(in *Input) (before codec.LogID, ok bool) {
	if !in.Frame.IsZero() {
		// This is no probe. [Core.takeFrame] recognizes a later recovery by its first entry.
		return codec.LogID{}, false
	}
	own, recovered := c.log.recovered()
	if !recovered || !c.probeMaySupersede(in, own) {
		return codec.LogID{}, false
	}
	before, _ = c.log.idAt(own.Index - 1)
	return before, true
}

// probeMaySupersede reports whether the sender of a probe may belong to a later
// recovery than this log's, which begins with the entry own.
func (c *Core) probeMaySupersede(in *Input, own codec.LogID) bool {
	probed := in.Message.Log
	switch {
	case own.Index > c.commit:
		// The recovery is not committed here, so the leader can truncate it like any other entry.
		return false
	case own.Index <= c.log.base.Index+1:
		// The log has no entries from before its recovery. As with a log whose recovery was purged
		// too, a probe that contradicts it stops the node.
		return false
	case c.logObsolete:
		// The log no longer counts, and the node already waits for the leader's snapshot.
		return false
	case in.Message.Vote.Leader.Term <= own.Leader.Term:
		// Every leader of a later recovery has a greater term.
		return false
	case probed.Index > c.commit:
		// A mismatch there is an ordinary conflict, which does not stop a node that was recovered.
		return false
	case probed.Index >= own.Index && c.log.holds(probed):
		// The logs are identical up to the probed entry, so the leader has this recovery too.
		return false
	}
	return true
}

// supersededBy reports whether the leader's entry id is at the index where this log's recovery
// began, and belongs to a later recovery.
func (c *Core) supersededBy(id codec.LogID) bool {
	own, recovered := c.log.recovered()
	if !recovered || id.Index != own.Index || id.Leader.Term <= own.Leader.Term {
		return false
	}
	before, _ := c.log.idAt(own.Index - 1)
	return Recovers(before.Leader, id.Leader)
}
