package search

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/engine/internal/simulation/internal/quorums"
	"github.com/millrace/millrace/internal/origin"
)

// beginning is what a node holds before its first start. It is zero for an empty disk.
type beginning struct {
	// state names an imported state, 0 for none, and index is that of its export. An index of 1
	// stands for an import by a version up to 0.9.
	state rune
	index codec.Index
	// stored is set if the log on disk begins at the import, as after a start of version 0.10.
	stored bool
	// initialized is set if the node has no import, and is given the first membership.
	initialized bool
}

func (b beginning) String() string {
	switch {
	case b.initialized:
		return "initialized"
	case b.state == 0:
		return "empty"
	case b.stored:
		return fmt.Sprintf("%c@%d(stored)", b.state, b.index)
	}
	return fmt.Sprintf("%c@%d", b.state, b.index)
}

// prepare starts all nodes from their beginnings, and elects nobody.
func (r *run) prepare() {
	for i, b := range r.cluster.beginnings {
		r.start(i, r.disks.number(r.importedDisk(b)))
		if b.initialized {
			r.give(i, input{kind: inputInitialize})
		}
	}
}

func (r *run) importedDisk(b beginning) (d disk) {
	if b.state == 0 {
		return d
	}
	m, state := r.cluster.membership(r.cluster.first), uint64(b.state)<<8|uint64(b.index)
	first := origin.FirstOfImport(m, state)
	base := codec.LogBase{ID: first, Membership: codec.MembershipRecord{ID: first, Membership: *m}}
	if b.index > 1 {
		base.ID = origin.Import(b.index)
		d.vote, d.snapshot.past = origin.ImportVote(base.ID), peers.RandomDigest(state)
	}
	d.log, d.purged = r.logs.ofImport(&base), b.index
	d.snapshot.base, d.snapshot.state = encodeBase(&base), d.log
	if b.stored {
		d.base = d.snapshot.base
	}
	return d
}

// ofImport returns the log for which an import stands. Its entries have no frames, and differ from
// those of every other import.
func (l *logs) ofImport(base *codec.LogBase) (log logID) {
	for index := codec.Index(1); index <= base.ID.Index; index++ {
		key := fmt.Sprint(base.Membership.ID, index)
		switch {
		case l.byBytes[key] != nil:
		case index == 1:
			l.byBytes[key] = &entry{id: base.Membership.ID, membership: &base.Membership.Membership}
		default:
			l.byBytes[key] = &entry{id: origin.Import(index)}
		}
		log = l.with(log, l.byBytes[key])
	}
	return log
}

// isImport reports whether a log is an import and nothing else.
func (l *logs) isImport(log logID) bool {
	return log != 0 && l.items[log][l.length(log)-1].frame.IsZero()
}

// keepsBeginning reports whether node i began with another state than a leader, and need not give
// that up; see "New clusters" in docs/operations.md.
func (r *run) keepsBeginning(i, leader int) bool {
	ours, theirs := r.node(i).log, r.node(leader)
	if ours == 0 || r.logs.shared(ours, theirs.log) > 0 {
		return false
	}
	last := r.logs.last(ours)
	switch {
	case !r.logs.isImport(ours):
		return !origin.IsFirst(last)
	case r.diskOf(i).base != "":
		return theirs.commit <= last.Index
	}
	return r.logs.last(r.logs.upTo(theirs.log, theirs.commit)).Compare(last) < 0
}

// needsOtherBeginning reports whether a node that has been elected, or follows one that was, has no
// quorum without nodes that keep another beginning.
func (r *run) needsOtherBeginning() bool {
	found := false
	for i := range r.size() {
		log := r.node(i).log
		if !r.runs(i) || origin.IsLeaderless(r.logs.last(log)) {
			continue
		}
		helps := func(id codec.NodeID) bool { return id != r.down && !r.keepsBeginning(positionOf(id), i) }
		if quorums.Writes(r.logs.membership(log).membership, helps) {
			return false
		}
		found = true
	}
	return found
}
