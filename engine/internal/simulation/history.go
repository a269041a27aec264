package simulation

import (
	"cmp"
	"slices"
	"sort"
	"time"

	"github.com/millrace/millrace/codec"
)

// history is a sequence of committed entries, and what followed from them. A group has one, unless
// restored disks have cost it committed entries (excuses.go). Another history then branches off
// before those, and each node is checked against the one that its log follows.
//
// Owner: the run.
type history struct {
	// committed has the entries that any node has committed, and by the leaderships that committed
	// them. Both begin with index 1.
	committed []ghostEntry
	by        []codec.LeaderID
	// effects has the states of the state machine, and memberships the indexes of membership
	// entries. Both ascend.
	effects     []effect
	memberships []codec.Index

	ackedTo codec.Index // the greatest index acknowledged to a client
	shownTo codec.Index // the greatest index shown to a reader

	timedTo   codec.Index // the last applied entry whose time was checked
	time      time.Time   // its time
	timedFrom codec.Index // the first applied entry with a time, 0 for none
}

// effect is the state of the state machine after an entry that changed it.
type effect struct {
	index codec.Index
	hash  uint64
}

// point is an index in a history.
type point struct {
	index codec.Index
	of    *history
}

func (h *history) last() codec.Index { return codec.Index(len(h.committed)) }

func (h *history) has(id codec.LogID) bool {
	return id.Index > 0 && id.Index <= h.last() && h.committed[id.Index-1].id == id
}

func (h *history) stateAt(i codec.Index) effect {
	if upTo := h.effectsUpTo(i); len(upTo) > 0 {
		return upTo[len(upTo)-1]
	}
	return effect{}
}

func (h *history) effectsUpTo(i codec.Index) []effect {
	end, _ := slices.BinarySearchFunc(h.effects, i+1, func(e effect, i codec.Index) int { return cmp.Compare(e.index, i) })
	return h.effects[:end]
}

func (h *history) membershipsUpTo(i codec.Index) []codec.Index {
	end, _ := slices.BinarySearch(h.memberships, i+1)
	return h.memberships[:end]
}

// memberUpTo returns the log id of the newest committed membership up to an index, or zero.
func (h *history) memberUpTo(i codec.Index) codec.LogID {
	if upTo := h.membershipsUpTo(i); len(upTo) > 0 {
		return h.committed[upTo[len(upTo)-1]-1].id
	}
	return codec.LogID{}
}

// keeps returns how much of the way to a point is also part of this history.
func (h *history) keeps(p point) codec.Index {
	if p.of == h || p.index == 0 {
		return p.index
	}
	return min(p.index, commonPrefix(h.committed, p.of.committed))
}

// acknowledged returns the point of the newest entry that was acknowledged to a client.
func (h *history) acknowledged() point { return point{h.ackedTo, h} }

// isKept reports whether an entry's point is part of this history.
func (h *history) isKept(p point) bool { return h.keeps(p) == p.index }

// commonPrefix returns the index up to which two logs are equal.
func commonPrefix(a, b []ghostEntry) codec.Index {
	return codec.Index(sort.Search(min(len(a), len(b)), func(i int) bool { return a[i].chain != b[i].chain }))
}

// branch starts a history that shares the entries up to an index with another.
func (k *checker) branch(h *history, upTo codec.Index) *history {
	k.s.tracef("another history begins after index %d", upTo)
	b := &history{
		committed: slices.Clone(h.committed[:upTo]), by: slices.Clone(h.by[:upTo]),
		effects: slices.Clone(h.effectsUpTo(upTo)), memberships: slices.Clone(h.membershipsUpTo(upTo)),
		ackedTo: min(h.ackedTo, upTo), shownTo: min(h.shownTo, upTo), timedTo: min(h.timedTo, upTo),
	}
	if h.timedFrom <= upTo {
		b.timedFrom = h.timedFrom
	}
	k.histories = append(k.histories, b)
	return b
}

// historyOf returns the history that has the most in common with a node's log, and the newest of
// several.
func (k *checker) historyOf(n *node) *history {
	best := k.histories[0]
	for _, h := range k.histories[1:] {
		if commonPrefix(h.committed, n.ghost.mem.entries) >= commonPrefix(best.committed, n.ghost.mem.entries) {
			best = h
		}
	}
	return best
}

// historyWith returns a history in which an entry is committed, or nil. If its log id was used
// twice, that of the given node's leader counts.
func (k *checker) historyWith(id codec.LogID, n *node) *history {
	if l := k.s.node(n.status.Leader); l != nil && k.historyOf(l).has(id) {
		return k.historyOf(l)
	}
	for _, h := range slices.Backward(k.histories) {
		if h.has(id) {
			return h
		}
	}
	return nil
}
