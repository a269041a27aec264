package consensus

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/origin"
)

// If a quorum is lost for good, a new cluster can be created from one remaining node. It begins with a membership entry
// whose leader's term is at least RecoveryTerms above all earlier ones. If that is repeated with better data, the
// second cluster lacks entries that the first one committed. A node of the first that joins the second therefore
// contradicts its leader. Usually that proves a lost log and stops the node. But if the logs diverge at or before the
// entry of this log's recovery, and the leader has a later recovery there, this log is merely obsolete.

// RecoveryTerms is the minimum distance between a recovered cluster's first term and all earlier terms.
const RecoveryTerms codec.Term = origin.RecoveryTerms

// Recovers reports whether leader, which follows before in a log, can be that of a recovery. Its first entry is then a membership;
// every elected leader begins with a blank entry, however many terms a node that was cut off has counted.
func Recovers(before, leader codec.LeaderID) bool { return origin.Recovers(before, leader) }

// recovered returns the first entry of the newest recovery in the log, if there is one.
func (l *raftLog) recovered() (codec.LogID, bool) {
	for i := len(l.runs) - 1; i >= 0; i-- {
		before := l.base.Leader
		if i > 0 {
			before = l.runs[i-1].leader
		}
		if first := l.runs[i].first; Recovers(before, l.runs[i].leader) && l.frames.At(l.frames.find(first)).kind == codec.EntryMembership {
			return codec.LogID{Leader: l.runs[i].leader, Index: first}, true
		}
	}
	return codec.LogID{}, false
}

// beforeRecovery returns the last entry before this log's own recovery, if the leader's probe must be answered with it.
// A later recovery may have left out everything after that entry, so the answer must not claim all entries committed
// here.
func (c *Core) beforeRecovery(in *Input) (before codec.LogID, ask bool) {
	at := in.Message.Log
	own, recovered := c.log.recovered()
	if !recovered || own.Index > c.commit || own.Index <= c.log.base.Index+1 || !in.Frame.IsZero() || c.logObsolete ||
		in.Message.Vote.Leader.Term <= own.Leader.Term || at.Index > c.commit || (at.Index >= own.Index && c.log.holds(at)) {
		return codec.LogID{}, false
	}
	before, _ = c.log.idAt(own.Index - 1)
	return before, true
}

// superseded reports whether the leader's entry id, at the index where this log's recovery began, belongs to a later
// recovery. It then marks the log as obsolete.
func (c *Core) superseded(id codec.LogID) bool {
	own, recovered := c.log.recovered()
	if !recovered || id.Index != own.Index || id.Leader.Term <= own.Leader.Term {
		return false
	}
	if before, _ := c.log.idAt(own.Index - 1); !Recovers(before.Leader, id.Leader) {
		return false
	}
	c.logObsolete = true
	return true
}
