package peers

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/internal/blocks"
	"github.com/millrace/millrace/internal/origin"
)

// history has a digest of the log up to each frame's end, to tell apart logs that have the same log
// IDs (rule 5).
//
// The digest is a sum over the mixed frame checksums, which cover leader and first index, so the
// order counts. One known digest yields all others, so a snapshot stores that of its last entry. If
// no node knows any, as after an upgrade, the leader picks a random one and the others adopt it.
//
// A witness has no frames. With each vote it repeats the newest digest that its leader has sent, so
// that a candidate with another log does not count the vote.
type history struct {
	core    *consensus.Core
	witness bool
	// origin says where the digests come from: [fromBeginning], a leader's random choice, or
	// [noOrigin] while there are none. Only digests of one origin can be compared.
	origin uint64
	// offset turns the sum of a mark into its digest: digest = offset + sum.
	offset uint64
	// marks ascend. The first is the entry from which the sums count, then each frame has one.
	marks blocks.List[digestMark]
	// snapshot is the last entry of the snapshot with which this node started, and snapshotSum
	// the digest that was stored with it.
	snapshot    codec.LogID
	snapshotSum control.LogDigest
	// repeated is the digest that a witness sends with its votes: the newest from its leader.
	repeated control.Digest
}

// digestMark is the sum up to the last entry of a frame.
type digestMark struct {
	last codec.Index
	sum  uint64
}

const (
	// noOrigin is the origin of a digest that is unknown.
	noOrigin = 0
	// fromBeginning is the origin of digests over whole logs. Random origins are even.
	fromBeginning = 1
)

// isKnown reports whether a digest says anything about a log.
func isKnown(d control.LogDigest) bool { return d.Origin != noOrigin }

// IsFromBeginning reports whether a digest covers the whole log up to its entry.
func IsFromBeginning(d control.LogDigest) bool { return d.Origin == fromBeginning }

// hasDigests reports whether the digests of this log's frames are known.
func (h *history) hasDigests() bool { return h.origin != noOrigin }

// newHistory reads the log of a member.
func newHistory(core *consensus.Core, witness bool, state *codec.LogState) history {
	h := history{core: core, witness: witness, snapshot: state.Snapshot.ID, snapshotSum: state.Past}
	if witness {
		h.repeated = control.Digest{Entry: state.Snapshot.ID, Sum: state.Past}
		return h
	}
	h.reset(state.Base.ID, control.LogDigest{})
	for f, sum := range state.All() {
		h.add(f, sum)
	}
	// The frames of a purged log give only the differences between its digests. The one that was
	// stored with the snapshot fixes all of them.
	if m, ok := h.find(h.snapshot.Index); ok && !h.hasDigests() {
		h.adopt(m, h.snapshotSum)
	}
	return h
}

// reset forgets all frames: the log starts after id. told is the digest that a peer has sent for
// id, if any.
func (h *history) reset(id codec.LogID, told control.LogDigest) {
	h.marks.Cut(0)
	h.marks.Push(digestMark{last: id.Index})
	h.origin, h.offset = told.Origin, told.Digest
	switch {
	case id.Index == 0:
		h.origin, h.offset = fromBeginning, 0
	case origin.IsFirst(id):
		h.origin, h.offset = fromBeginning, firstDigest(id)
	case id == h.snapshot:
		h.origin, h.offset = h.snapshotSum.Origin, h.snapshotSum.Digest
	}
}

// firstDigest is the digest of a cluster's first entry. Its bytes differ between nodes that were
// initialized side by side; the fingerprint covers the membership.
func firstDigest(id codec.LogID) uint64 { return mix(uint64(id.Leader.Node)) | 1 }

// frameDigest returns what a frame adds to the sum.
func frameDigest(f *codec.FrameMeta, checksum uint32) uint64 {
	if first := (codec.LogID{Leader: f.Leader, Index: f.First}); origin.IsFirst(first) {
		return firstDigest(first)
	}
	return mix(uint64(f.First)<<32 ^ uint64(checksum))
}

// mix is the finalizer of SplitMix64: it spreads a number over all bits.
func mix(x uint64) uint64 {
	x += 0x9e3779b97f4a7c15
	x = (x ^ x>>30) * 0xbf58476d1ce4e5b9
	x = (x ^ x>>27) * 0x94d049bb133111eb
	return x ^ x>>31
}

func (h *history) last() digestMark { return *h.marks.At(h.marks.Len() - 1) }

// add appends a frame with its checksum, 0 if unknown. A recovery starts a new chain, because it
// rewrites the memberships before it.
func (h *history) add(f *codec.FrameMeta, checksum uint32) {
	before, _ := h.core.LogIDAt(f.First - 1)
	if f.Kind == codec.EntryMembership && origin.Recovers(before.Leader, f.Leader) {
		h.reset(f.LastID(), control.LogDigest{})
		h.origin, h.offset = fromBeginning, mix(uint64(f.Leader.Term))^uint64(f.First)
		return
	}
	if checksum == 0 && !origin.IsFirst(codec.LogID{Leader: f.Leader, Index: f.First}) {
		// Every later digest would include this frame. No digest is better than a wrong one, which
		// would make an equal log look diverged. [Table.compareDigest] gets one from a peer again.
		h.reset(f.LastID(), control.LogDigest{})
		return
	}
	h.marks.Push(digestMark{last: f.Last(), sum: h.last().sum + frameDigest(f, checksum)})
}

// adopt takes over the digest of one frame's end, and with it those of all the others.
func (h *history) adopt(at digestMark, known control.LogDigest) {
	h.origin, h.offset = known.Origin, known.Digest-at.sum
}

// find returns the mark at an index, or false if no known frame ends there.
func (h *history) find(index codec.Index) (digestMark, bool) {
	i := h.marks.FindLast(func(m *digestMark) bool { return m.last <= index })
	if i < 0 || h.marks.At(i).last != index {
		return digestMark{}, false
	}
	return *h.marks.At(i), true
}

// at returns the digest of an entry, zero if unknown.
func (h *history) at(id codec.LogID) control.LogDigest {
	if h.witness || !h.hasDigests() || id.Index == 0 || !h.core.Holds(id) {
		return control.LogDigest{}
	}
	m, ok := h.find(id.Index)
	if !ok {
		return control.LogDigest{}
	}
	return control.LogDigest{Origin: h.origin, Digest: h.offset + m.sum}
}

// wrote updates the digests after a write to the log. meta describes the write's frame, and
// received is the one that came with the step's input.
func (h *history) wrote(w *codec.LogWrite, meta *codec.FrameMeta, received codec.Frame) {
	if h.witness {
		return
	}
	if w.HasTruncate {
		if _, ends := h.find(w.Truncate); ends {
			h.marks.Cut(h.marks.FindLast(func(m *digestMark) bool { return m.last <= w.Truncate }) + 1)
		} else {
			// No sum is known where the log now ends, as when a frame is cut in two, so the
			// digests are lost. Only the index of this ID is real. Its leader is made up so that
			// reset can't take it for an entry whose digest it knows: a cluster's first entry has
			// term 0, a real leader of term 1 has a node ID, and a frame ends at an import.
			unknownEntry := codec.LogID{Index: w.Truncate, Leader: codec.LeaderID{Term: 1}}
			h.reset(unknownEntry, control.LogDigest{})
		}
	}
	if !w.Frame.IsZero() {
		sum := w.Frame.Checksum()
		// A leader may write a frame of its own in the step in which it refuses another leader's.
		isReceived := !received.IsZero() && received.Meta().Leader == meta.Leader
		if isReceived && len(received.Bytes()) != len(w.Frame.Bytes()) {
			// Only the part of the frame that this log lacked was written. Its checksum is not
			// that of the leader's frame, so it counts as unknown.
			sum = 0
		}
		h.add(meta, sum)
	}
	if w.Purge != nil {
		if m, ok := h.find(w.Purge.ID.Index); ok {
			h.marks.DropFirst(h.marks.FindLast(func(x *digestMark) bool { return x.last <= m.last }))
		}
	}
}

// splitsFrame reports whether an index lies inside a known frame, not at its end. Frames are sent
// whole, so a log in which a frame ends there has other entries.
func (h *history) splitsFrame(index codec.Index) bool {
	if index <= h.marks.At(0).last || index >= h.last().last {
		return false
	}
	_, ends := h.find(index)
	return !ends
}

// compare compares a frame with the one that this log holds: the logs may have matched where the
// stream started and diverged since. If they differ, it returns an entry up to which they are not
// the same, else the zero ID. Frames are sent whole.
func (h *history) compare(meta *codec.FrameMeta, frame codec.Frame) codec.LogID {
	if meta.Count == 0 || h.witness {
		return codec.LogID{}
	}
	base := codec.LogID{Leader: meta.Leader, Index: h.marks.At(0).last}
	if meta.First <= base.Index {
		// There is no sum to compare before the first mark. But only the end of a frame has a
		// digest, so a frame that runs past that entry is not the one that this log had.
		if meta.Last() > base.Index && h.hasDigests() && h.core.Holds(base) {
			return base
		}
		return codec.LogID{}
	}
	if !h.core.Holds(codec.LogID{Leader: meta.Leader, Index: meta.First}) {
		// The frame is new, or conflicts by its log ID, which the core resolves. Only equal log
		// IDs can hide different entries.
		return codec.LogID{}
	}
	before := h.marks.FindLast(func(m *digestMark) bool { return m.last < meta.First })
	ours, sumBefore := h.marks.At(before+1), h.marks.At(before).sum
	if ours.last != meta.Last() || ours.sum != sumBefore+frameDigest(meta, frame.Checksum()) {
		return codec.LogID{Leader: meta.Leader, Index: ours.last}
	}
	return codec.LogID{}
}
