package peers

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/internal/origin"
)

// Rule 3, for nodes whose fingerprints differ. If they began with the same membership, they may
// have been prepared for one cluster, with different states. They then elect a leader by Raft's
// rules, and a node that holds only its beginning takes that leader's snapshot.

// holding says what a node's log holds.
type holding uint8

const (
	// onlyFirst is a first membership, which may stand for an import of a version up to 0.9.
	onlyFirst holding = iota
	// onlyImport is an import, and nothing after it.
	onlyImport
	// entries includes an entry of a leader. It also stands for a log that is unknown.
	entries
	// storedImport is an onlyImport at which the log on disk begins: a leader has sent it, or
	// version 0.10 has opened it. Only the node itself knows that.
	storedImport
)

func holdingOf(last codec.LogID) holding {
	switch {
	case origin.IsFirst(last):
		return onlyFirst
	case origin.IsImport(last):
		return onlyImport
	}
	return entries
}

// condition says when two nodes that began differently exchange votes.
type condition uint8

const (
	always condition = iota
	// ifLonger requires a peer whose log ends beyond the import, since a log on disk can only begin
	// anew at a higher index.
	ifLonger
	// unlessRival excludes a candidate with an import of the same index. It would get the vote, but
	// could not replace this import.
	unlessRival
	// ifOldVoter requires a voter of a membership that has outlived the first one. Version 0.1
	// accepted such nodes, whatever their logs began with.
	ifOldVoter
)

// verdicts has a row for what this node holds, and a column for what its peer holds.
//
// Two nodes with entries stay apart even if one knows of no commit: it may have the last copy of a
// write that another cluster has acknowledged.
var verdicts = [...][entries + 1]condition{
	onlyFirst:    {onlyFirst: always, onlyImport: always, entries: always},
	onlyImport:   {onlyFirst: always, onlyImport: always, entries: always},
	storedImport: {onlyFirst: always, onlyImport: unlessRival, entries: ifLonger},
	entries:      {onlyFirst: always, onlyImport: always, entries: ifOldVoter},
}

func (t *Table) holding() holding {
	own := holdingOf(t.member.Status().LastLog)
	if own == onlyImport && t.baseStored {
		return storedImport
	}
	return own
}

// differs reports whether a fingerprint is known to differ from this node's.
func (t *Table) differs(fingerprint uint64) bool {
	return t.fingerprint != 0 && fingerprint != 0 && fingerprint != t.fingerprint
}

// sameCluster reports whether a vote request or its reply may come from this cluster.
func (t *Table) sameCluster(p *peer, m *codec.Message) bool {
	fingerprint := control.VoteInfoOf(m).Fingerprint
	if !t.differs(fingerprint) {
		return true
	}
	ours, theirs := t.member.Status().LastLog, p.cluster.lastLogAfter(m)
	if !origin.SameMembers(t.fingerprint, fingerprint) {
		return !origin.IsImport(theirs) && t.isOldVoter(p.id)
	}
	switch verdicts[t.holding()][holdingOf(theirs)] {
	case ifLonger:
		return theirs.Index > ours.Index
	case unlessRival:
		return m.Kind != codec.MessageVote || m.Log != ours
	case ifOldVoter:
		return t.isOldVoter(p.id)
	}
	return true
}

// isOldVoter implements [ifOldVoter]. An import purges nothing, although the log begins after it.
func (t *Table) isOldVoter(id codec.NodeID) bool {
	now, purged := t.core.Membership(), t.member.Status().Purged
	return now != nil && purged.Index >= 1 && !origin.IsImport(purged) && now.IsVoter(id)
}

// excludesEntriesOf reports whether the verdict for two nodes with entries keeps this node from a
// peer, provided that the peer has entries too. Either may have held only its beginning when they
// exchanged votes, so their verdict of that time is not enough.
func (t *Table) excludesEntriesOf(p *peer) bool {
	theirs := p.cluster.fingerprint
	if !t.differs(theirs) || !origin.SameMembers(t.fingerprint, theirs) {
		return false
	}
	hasEntries := !origin.IsLeaderless(t.member.Status().LastLog)
	return hasEntries && !t.isOldVoter(p.id)
}

// builtOnOtherImport reports whether a peer has reported entries that this leader must not replace.
func (t *Table) builtOnOtherImport(p *peer) bool {
	return t.excludesEntriesOf(p) && !origin.IsLeaderless(p.cluster.lastLog)
}

// leadsOtherImport reports whether a message comes from a leader that must not replace this node's
// entries. A leader always has an entry of its own.
func (t *Table) leadsOtherImport(p *peer, m *codec.Message) bool {
	return isFromLeader(m.Kind) && t.excludesEntriesOf(p)
}

func isFromLeader(kind codec.MessageKind) bool {
	return kind == codec.MessageAppend || kind == codec.MessageHeartbeat ||
		kind == codec.MessageTransfer || kind == codec.MessageSnapshot
}

// GivesWayTo reports whether this node holds only an import, which a leader must replace with its
// own state.
func (t *Table) GivesWayTo(leader codec.NodeID) bool {
	own := t.member.Status().LastLog
	if !origin.IsImport(own) {
		return false
	}
	theirs := &t.find(leader).cluster
	// Once the log on disk begins at the import, it can only begin anew at a higher index.
	replaceable := !t.baseStored || theirs.lastLog.Index > own.Index
	return t.differs(theirs.fingerprint) && replaceable
}

// OtherImport returns a reachable member that began with another state, while this node holds
// only its import; 0 for none. The node then lacks that peer's entries without having lost any.
func (t *Table) OtherImport() codec.NodeID {
	if t.disk.rolledBack || t.holding() == entries {
		return 0
	}
	for _, p := range t.peers {
		if t.differs(p.cluster.fingerprint) && t.store.IsMember(p.id) && t.Reaches(p.id) {
			return p.id
		}
	}
	return 0
}

// needsStateFirst reports whether a peer must get no appends, because it holds another import that
// reaches into this log. Older versions would compare them with that import by log ID.
func (t *Table) needsStateFirst(p *peer) bool {
	theirs := &p.cluster
	holdsOtherImport := origin.IsImport(theirs.lastLog) && t.differs(theirs.fingerprint)
	return holdsOtherImport && theirs.lastLog.Index >= t.member.Status().Purged.Index
}

// mayContinueOtherImport reports whether the core could take an append for one that matches this
// node's import, although its sender has not reported this node's fingerprint. The leader's own
// check is not enough: this node may have been empty then, and have received its import from an
// earlier leader since.
func (t *Table) mayContinueOtherImport(p *peer, m *codec.Message) bool {
	if m.Kind != codec.MessageAppend || p.cluster.fingerprint == t.fingerprint {
		return false
	}
	if own := t.member.Status().LastLog; origin.IsImport(own) {
		return m.Log.Index <= own.Index
	}
	// An entry below the base matches without comparison, and a conflict would bring a snapshot.
	return origin.IsImport(m.Log) && (t.core.Holds(m.Log) || origin.IsImport(t.member.Status().Purged))
}

// importTimeouts is the number of election timeouts after its start for which a node waits for a
// later import.
const importTimeouts = 3

// isOverdueImport reports whether a floor is an import for which this node has waited long enough.
// Peers report their imports as committed (rule 8), so the latest wins if nodes start together. But
// no quorum holds it, and its node may never return.
func (t *Table) isOverdueImport(floor codec.LogID) bool {
	return origin.IsImport(floor) && t.member.Now() >= t.startedAt.Add(importTimeouts*t.cfg.ElectionTimeoutMax)
}
