package search

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/simulation/internal/quorums"
)

// limit is a reason, named in docs/operations.md, why a cluster with restored disks or imports needs an
// operator.
type limit uint8

const (
	noLimit limit = iota
	limitNoVoterHasIt
	limitFloorLost
	limitFloorDiverged
	limitDiverged
	limitDenied
	limitImports
	limitEmptyCopy
	limitEnd
)

var limitNames = [limitEnd]string{
	limitNoVoterHasIt:  "only a witness or a learner has the last entry",
	limitFloorLost:     "a node waits for an entry whose holders were restored too",
	limitFloorDiverged: "a node waits for an entry of a log with other entries under the same log IDs",
	limitDiverged:      "no quorum has logs that agree",
	limitDenied:        "the leader waits for AllowReversion",
	limitImports:       "the quorum needs a node that keeps another import",
	limitEmptyCopy:     "the election needs a node whose copy lacks the group",
}

// limit returns why a cluster that has failed to heal could not.
func (r *run) limit() limit {
	if r.cluster.beginnings != nil && r.needsOtherBeginning() {
		return limitImports
	}
	if !r.anyRestored() {
		return noLimit
	}
	// best is the greatest last entry of a node that may lead.
	var best, ofAny codec.LogID
	var floorLost, floorDiverged, denied, tookOthers bool
	for i := range r.size() {
		n := r.node(i)
		last := r.logs.last(n.log)
		ofAny = codec.MaxLogID(ofAny, last)
		if n.log != 0 && idOf(i) != r.cluster.witness && r.logs.membership(n.log).membership.IsVoter(idOf(i)) {
			best = codec.MaxLogID(best, last)
		}
		floorLost = floorLost || r.waitsForLostEntry(i)
		floorDiverged = floorDiverged || r.waitsForDivergedLog(i)
		denied = denied || n.denied
		tookOthers = tookOthers || (r.wasRestored(idOf(i)) && r.logs.shared(n.log, r.committed) < min(last.Index, r.logs.length(r.committed)))
	}
	switch {
	case r.emptyCopyWaits():
		return limitEmptyCopy
	case ofAny != best:
		return limitNoVoterHasIt
	case floorLost:
		return limitFloorLost
	case floorDiverged:
		return limitFloorDiverged
	case !r.hasAgreeingQuorum():
		return limitDiverged
	case denied && (r.excusedFrom != 0 || tookOthers):
		// The node has taken other entries in place of those that it lost, and so can't tell.
		return limitDenied
	}
	return noLimit
}

// waitsForLostEntry reports whether a node's floor is an entry that a peer had before its own
// restore, and that no node has now.
func (r *run) waitsForLostEntry(i int) bool {
	floor, peerHad := r.node(i).floor, false
	holds := func(d *disk) bool { return r.logs.holds(d.log, floor) }
	for j := range r.size() {
		if r.logs.holds(r.node(j).log, floor) {
			return false
		}
		peerHad = peerHad || (j != i && r.everHad(holds)(idOf(j)))
	}
	return peerHad
}

// waitsForDivergedLog reports whether a node's floor is in a log that it can't take. The logs
// differ only after its committed entries, so it can't tell which of them the cluster has given up.
func (r *run) waitsForDivergedLog(i int) bool {
	n := r.node(i)
	for j := range r.size() {
		theirs := r.node(j).log
		diverged := !r.logs.reusedID(n.log, theirs).IsZero() && r.logs.shared(n.log, theirs) >= n.commit
		if diverged && !n.floor.IsZero() && r.logs.holds(theirs, n.floor) {
			return true
		}
	}
	return false
}

// canFollow reports whether node i can take the log of another. It can't if a log ID stands for
// different entries in the two, or if it would have to give up entries that it knows to be
// committed.
func (r *run) canFollow(i, leader int) bool {
	ours, theirs := r.node(i), r.node(leader)
	return r.logs.reusedID(ours.log, theirs.log).IsZero() && r.logs.shared(ours.log, theirs.log) >= ours.commit
}

// mayStayApart reports whether a leader may refuse node i. That includes a node with an entry of an
// abandoned history, even if it does not know that the entry was committed there.
func (r *run) mayStayApart(i, leader int) bool {
	if r.cluster.beginnings != nil {
		return r.keepsBeginning(i, leader)
	}
	ours := r.node(i).log
	differsAt := r.logs.shared(ours, r.node(leader).log) + 1
	isAbandoned := differsAt <= r.logs.length(ours) && r.wasCommitted(r.logs.upTo(ours, differsAt))
	return isAbandoned || !r.canFollow(i, leader)
}

// hasAgreeingQuorum reports whether some node has a quorum that can vote for it and follow it.
func (r *run) hasAgreeingQuorum() bool {
	for i := range r.size() {
		log := r.node(i).log
		if log == 0 || idOf(i) == r.cluster.witness {
			continue
		}
		agrees := func(id codec.NodeID) bool {
			j := positionOf(id)
			return r.canFollow(j, i) && r.logs.last(r.node(j).log).Compare(r.logs.last(log)) <= 0
		}
		if m := r.logs.membership(log).membership; quorums.Elects(m, agrees) && quorums.Writes(m, agrees) {
			return true
		}
	}
	return false
}

// canDoWithout reports whether the cluster must heal while a node is down. The other nodes must be
// intact, and be quorums of every membership that any node goes by.
func (r *run) canDoWithout(down codec.NodeID) bool {
	if r.excusedFrom != 0 {
		return false
	}
	helps := func(id codec.NodeID) bool { return id != down }
	var best codec.LogID
	for i := range r.size() {
		log := r.node(i).log
		if helps(idOf(i)) && r.wasRestored(idOf(i)) {
			return false
		}
		e := r.logs.membership(log)
		if e != nil && !(quorums.Elects(e.membership, helps) && quorums.Writes(e.membership, helps)) {
			return false
		}
		if helps(idOf(i)) && idOf(i) != r.cluster.witness {
			best = codec.MaxLogID(best, r.logs.last(log))
		}
	}
	if best.IsZero() { // only the missing node was initialized
		return false
	}
	if w := r.cluster.witness; w != 0 && w != down {
		// A witness votes for no node with a shorter log, and has no entries to send. It must not
		// get one that its leader may still lose, so only those on the missing disk are a reason.
		last := r.logs.last(r.diskOf(positionOf(down)).log)
		return last.Compare(best) <= 0 && !r.wasRestored(down)
	}
	return true
}
