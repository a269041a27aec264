package search

import (
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/origin"
)

// The searched group may be a later one of hosts that have run other groups for long. Those are not
// run. Two steps stand for what they do: they tell a host that it was rolled back, and they ask a
// peer for its highest group. A host that was replaced is one that nobody asks.

// askHighestGroup lets host i ask host j in another group. A host that has stored nothing in the
// searched group answers as if it had not opened it yet. If it is asked in this group, it has.
func (r *run) askHighestGroup(i, j int) {
	highest := searchedGroup - 1
	if n := r.node(j); n.log != 0 || !n.vote.IsZero() {
		highest = searchedGroup
	}
	r.give(i, input{kind: inputHighestGroup, peer: uint16(idOf(j)), arg: uint32(highest)})
}

// initialize gives node i the first membership. On a restored node, that is a copy from the group's
// first moment.
func (r *run) initialize(i int) {
	first := origin.FingerprintOf(r.cluster.membership(r.cluster.first))
	changed := func(d *disk) bool {
		m := r.logs.membership(d.log)
		return m != nil && origin.FingerprintOf(m.membership) != first
	}
	if r.everHad(changed)(idOf(i)) {
		r.excuse(2, "a restored node is given a membership of the past")
	}
	r.give(i, input{kind: inputInitialize})
}

// emptyCopyWaits reports whether a node that was restored to an empty log waits for a leader to
// name the voters, in a group in which it had voted before.
func (r *run) emptyCopyWaits() bool {
	voted := r.everHad(func(d *disk) bool { return !d.vote.IsZero() })
	for i := range r.size() {
		if n := r.node(i); n.log == 0 && n.floor == consensus.MoreThanAny && voted(idOf(i)) {
			return true
		}
	}
	return false
}
