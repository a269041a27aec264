package search

import (
	"math"
	"slices"

	"github.com/millrace/millrace/codec"
)

// The promise of docs/operations.md: no log ID is used twice, and a committed entry is replaced only if a
// restored node votes or acknowledges while it knows nothing of its loss, and is out of reach of
// all voters that still have the entry.
//
// A run that leaves the promise is searched further. Only the entries from some index on lose their
// protection, and that index is as high as the reason allows.

// disksID is the number of a list of disks.
type disksID uint32

// promise tracks for which entries the promise holds.
type promise struct {
	// replaced has the disks that each node had when it was restored.
	replaced [nodesMax]disksID
	unaware  [nodesMax]unawareNode
	// excusedFrom is the first index for which nothing is promised, 0 for none.
	excusedFrom uint8
}

// unawareNode describes a restored node until it first votes or acknowledges. It is zero for other
// nodes, and for one that has lost neither a vote nor an entry.
type unawareNode struct {
	// harmsFrom is the first index at which the node's loss can do harm. That is the first lost
	// entry, or 1 if it has lost a vote.
	harmsFrom uint8
	// heard is the greatest commit index of a peer that has answered its greeting.
	heard uint8
	// offered is the last committed entry on a voter that has answered, and is still in reach.
	// timeouts counts those that have passed since.
	offered, timeouts uint8
	// answered has a bit for each node that has answered, and waited is set once time has passed.
	answered uint8
	waited   bool
	// told is set once it was told that it was rolled back.
	told bool
}

func (r *run) wasRestored(id codec.NodeID) bool { return id != 0 && r.replaced[positionOf(id)] != 0 }

// mayRepeat reports whether a node may lead a term of which its disk has forgotten. One that was
// restored without a new start has got its memory back too, and is still the process of that term.
func (r *run) mayRepeat(id codec.NodeID) bool {
	return r.wasRestored(id) && (r.cluster.repeatsTerms || r.lives[positionOf(id)] == 0)
}

func (r *run) anyRestored() bool { return r.replaced != [nodesMax]disksID{} }

// promisedUpTo returns the last index at which a committed entry must stay.
func (r *run) promisedUpTo() codec.Index {
	if r.excusedFrom == 0 {
		return math.MaxUint8
	}
	return codec.Index(r.excusedFrom) - 1
}

func (r *run) excuse(from codec.Index, why string) {
	if from > r.promisedUpTo() {
		return
	}
	r.excusedFrom = uint8(from)
	if r.trace != nil {
		r.trace.note("nothing is promised from index %d on: %s", from, why)
	}
}

// restore starts a node from the copy of its disk.
func (r *run) restore(i int) {
	had, copied := r.diskOf(i), &r.disks.values[r.copies[i]]
	r.replaced[i] = r.diskLists.with(r.replaced[i], r.node(i).disk)
	// A node that is restored a second time still lacks what it lost the first time.
	harmsFrom := codec.Index(math.MaxUint8)
	for _, d := range r.diskLists.items[r.replaced[i]] {
		if lost := &r.disks.values[d]; lost.vote != copied.vote {
			harmsFrom = 1
		} else if !r.logs.extends(copied.log, lost.log) {
			harmsFrom = min(harmsFrom, r.logs.shared(copied.log, lost.log)+1)
		}
	}
	r.unaware[i] = unawareNode{}
	if harmsFrom < math.MaxUint8 {
		r.unaware[i].harmsFrom = uint8(harmsFrom)
	}
	if !r.cluster.repeatsTerms {
		r.clocks[i] = max(r.clocks[i], uint8(had.vote.Leader.Term))
	}
	r.restart(i, r.copies[i])
	r.excuseIfOnNoDisk()
}

// excuseIfOnNoDisk excuses committed entries that all their holders have lost. A witness has only
// their headers, and a learner speaks only for those that it knows to be committed.
func (r *run) excuseIfOnNoDisk() {
	if !r.anyRestored() || r.committed == 0 {
		return
	}
	var held codec.Index
	m := r.logs.membership(r.committed).membership
	for i := range r.size() {
		d := r.diskOf(i)
		has := r.logs.shared(d.log, r.committed)
		if !m.IsVoter(idOf(i)) {
			has = min(has, d.commit)
		}
		if idOf(i) != r.cluster.witness {
			held = max(held, has)
		}
	}
	if held < r.logs.length(r.committed) {
		r.excuse(held+1, "no voter has that entry any more")
	}
}

// noteCrash is called before a node crashes. If its disk is stalled, it may not have stored what it
// was told.
func (r *run) noteCrash(i int) {
	if r.node(i).hasPending {
		r.unaware[i] = unawareNode{harmsFrom: r.unaware[i].harmsFrom}
	}
}

// outOfReachAfter is after how many timeouts a voter that has brought no leader is out of reach.
const outOfReachAfter = 3

func (r *run) noteTimeout(i int) {
	r.noteWait(i)
	if u := &r.unaware[i]; u.offered != 0 {
		if u.timeouts++; u.timeouts == outOfReachAfter {
			u.offered, u.timeouts = 0, 0
		}
	}
}

func (r *run) noteWait(i int) {
	u := &r.unaware[i]
	u.waited = u.harmsFrom != 0 && !u.told
}

// hasAskedAll reports whether a node has given every voter that it knows the time to answer.
func (r *run) hasAskedAll(i int) bool {
	u, e := &r.unaware[i], r.logs.membership(r.disks.values[r.copies[i]].log)
	return u.waited || e == nil || !slices.ContainsFunc(e.membership.Nodes, func(n codec.Node) bool {
		return n.ID != idOf(i) && e.membership.IsVoter(n.ID) && u.answered&(1<<n.ID) == 0
	})
}

// noteAnswer is called when a peer has answered the greeting of a node that is still unaware.
func (r *run) noteAnswer(u *unawareNode, peer codec.NodeID, commit, last codec.Index) {
	u.heard, u.answered = max(u.heard, uint8(commit)), u.answered|1<<peer
	log := r.node(positionOf(peer)).log
	if m := r.logs.membership(log); m != nil && m.membership.IsVoter(peer) && peer != r.cluster.witness {
		u.offered = max(u.offered, uint8(min(last, r.logs.shared(log, r.committed))))
	}
}

// notePromise follows a restored node until it first votes or acknowledges.
func (r *run) notePromise(i int, f *fact) {
	if f.kind == factTold && !r.wasRestored(idOf(i)) {
		r.violate("node %d is told that its disk is an older copy, but it never was restored", idOf(i))
	}
	u := &r.unaware[i]
	if u.harmsFrom == 0 {
		return
	}
	switch f.kind {
	case factTold:
		*u = unawareNode{harmsFrom: u.harmsFrom, told: true}
	case factHeard:
		if !u.told {
			r.noteAnswer(u, f.peer, f.commit, f.id.Index)
		}
	case factVoted:
		r.noteCounted(i)
	case factAcknowledged:
		// Nothing follows from the acknowledgement of an entry that is committed anyway.
		if !r.logs.holds(r.committed, f.id) {
			r.noteCounted(i)
		}
	case factFollowed:
		// Any answer to a deposed leader may confirm a read there.
		if r.hasher.exactTimes && f.id.Leader.Compare(r.logs.last(r.committed).Leader) < 0 {
			r.noteCounted(i)
		}
	}
}

func (r *run) noteCounted(i int) {
	u := &r.unaware[i]
	// A node that was told stays under observation, since a crash may make it forget.
	if !u.told && r.hasAskedAll(i) {
		r.excuse(codec.Index(max(u.harmsFrom, u.heard+1, u.offered+1)), "a restored node counts, and reaches nobody who has that entry")
		*u = unawareNode{}
	}
}
