package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
)

// newestLevel is the level to which every cluster rises by itself, once all members have announced
// it. Its guarantees are no features that a program asks for.
//
// The leader waits even for a member that has never connected. A host that is not upgraded yet may
// be about to open a new group, and would be locked out of it.
const newestLevel = codec.Level6

// belowNewest reports whether this member has [newestLevel], and leads a cluster that does not.
func (l *levels) belowNewest() bool {
	r := l.r
	return r.status.Role == consensus.Leader && r.cfg.level() >= newestLevel && !l.reached(newestLevel)
}

// mayRaiseToNewest reports whether this leader's next membership may have [newestLevel].
func (l *levels) mayRaiseToNewest() bool {
	return l.belowNewest() && l.r.table.AllUnderstand(newestLevel)
}

// awaitsNewest reports whether proposals should wait for [newestLevel], which the leader raises
// after its first commit. A cluster that was upgraded while it was stopped then has it for all
// writes. A new one need not wait, since its first command follows the commit of a registration.
func (l *levels) awaitsNewest() bool {
	return !l.r.status.Established && !l.isNew() && l.mayRaiseToNewest()
}

// raiseToNewest raises the level if that is possible now.
func (l *levels) raiseToNewest() {
	r := l.r
	if !r.status.Established || !l.belowNewest() {
		return
	}
	// A node that starts a cluster alone stays open to older members until its first write.
	if l.isNew() && len(r.core.Membership().Nodes) == 1 {
		return
	}
	if !r.table.AllUnderstand(newestLevel) {
		r.table.DoubtLevelsBelow(newestLevel)
		return
	}
	raised := r.members.changeAutomatically(forLevel, func(next *codec.Membership) bool {
		next.Level = newestLevel
		return true
	})
	if raised {
		r.notice(event.LevelRaisedToNewest{Membership: r.status.MemberAt})
		r.requestRound() // to take the proposals that waited
	}
}
