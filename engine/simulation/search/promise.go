package search

import (
	"math"

	"github.com/millrace/millrace/codec"
)

// The promise of docs/data.md: a committed entry is never replaced if a voter still has it, and
// each restored node was told of its loss before it first voted or acknowledged. A node counts as
// told of an entry, too, once a peer that knew it to be committed has answered its greeting.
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
	// told is set once it was told that it was rolled back.
	told bool
}

func (r *run) wasRestored(id codec.NodeID) bool { return id != 0 && r.replaced[positionOf(id)] != 0 }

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
	// Such a node asks the wrong voters what it has lost. One without any membership knows better.
	if was, is := r.logs.membership(had.log), r.logs.membership(copied.log); is != nil && was != is {
		r.excuse(r.logs.shared(had.log, copied.log)+1, "the copy is from before a change of the membership")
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
		u.told, u.heard = true, 0
	case factHeard:
		if !u.told {
			u.heard = max(u.heard, uint8(f.id.Index))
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
	if !u.told {
		r.excuse(codec.Index(max(u.harmsFrom, u.heard+1)), "a restored node votes or acknowledges before it was told")
		*u = unawareNode{}
	}
}
