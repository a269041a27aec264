package peers

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/internal/blocks"
)

// history has a digest of the log up to each frame's end, to tell apart logs that have the same log IDs (rule 5).
//
// The digest is a sum over the mixed frame checksums, which cover leader and first index, so the order counts. One
// known digest yields all others, so a snapshot stores that of its last entry. If no node knows any, as after an
// upgrade, the leader picks a random one and the others adopt it.
//
// A witness has no frames. With each vote it repeats the newest digest that its leader has sent, so that a candidate with another
// log does not count the vote.
type history struct {
	core     *consensus.Core
	witness  bool
	origin   uint64
	offset   uint64                  // digest = offset + sum
	marks    blocks.List[digestMark] // ascending: the entry before the first one in the log, then one per frame
	known    codec.LogID             // the last entry of this node's snapshot; on a witness, the entry whose digest its leader has sent
	knownSum control.LogDigest       // that digest
}

// digestMark is the sum up to the last entry of a frame.
type digestMark struct {
	last codec.Index
	sum  uint64
}

// fromBeginning is the origin of digests over whole logs. Random origins are even.
const fromBeginning = 1

// newHistory reads the log of a member.
func newHistory(core *consensus.Core, witness bool, state *codec.LogState) history {
	h := history{core: core, witness: witness, known: state.Snapshot.ID, knownSum: state.Past}
	if witness {
		return h
	}
	h.reset(state.Base.ID, control.LogDigest{})
	for f, sum := range state.All() {
		h.add(f, sum)
	}
	if m, ok := h.find(h.known.Index); ok && h.origin == 0 {
		h.adopt(m, h.knownSum)
	}
	return h
}

// reset forgets all frames: the log starts after id. told is the digest that a peer has told for id, if any.
func (h *history) reset(id codec.LogID, told control.LogDigest) {
	h.marks.Cut(0)
	h.marks.Push(digestMark{last: id.Index})
	h.origin, h.offset = told.Origin, told.Digest
	switch {
	case id.Index == 0:
		h.origin, h.offset = fromBeginning, 0
	case isFirst(id):
		h.origin, h.offset = fromBeginning, firstDigest(id)
	case id == h.known: // the log begins with this node's own snapshot
		h.origin, h.offset = h.knownSum.Origin, h.knownSum.Digest
	}
}

// firstDigest is the digest of a cluster's first entry. Its bytes differ between nodes that were initialized side by
// side; the fingerprint covers the membership.
func firstDigest(id codec.LogID) uint64 { return mix(uint64(id.Leader.Node)) | 1 }

// frameDigest returns what a frame adds to the sum.
func frameDigest(f *codec.FrameMeta, checksum uint32) uint64 {
	if first := (codec.LogID{Leader: f.Leader, Index: f.First}); isFirst(first) {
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

// add appends a frame with its checksum, 0 if unknown. A recovery starts a new chain, because it rewrites the
// memberships before it.
func (h *history) add(f *codec.FrameMeta, checksum uint32) {
	if before, _ := h.core.LogIDAt(f.First - 1); f.Kind == codec.EntryMembership && consensus.Recovers(before.Leader, f.Leader) {
		h.reset(f.LastID(), control.LogDigest{})
		h.origin, h.offset = fromBeginning, mix(uint64(f.Leader.Term))^uint64(f.First)
		return
	}
	if checksum == 0 && !isFirst(codec.LogID{Leader: f.Leader, Index: f.First}) {
		h.reset(f.LastID(), control.LogDigest{})
		return
	}
	h.marks.Push(digestMark{last: f.Last(), sum: h.last().sum + frameDigest(f, checksum)})
}

func (h *history) adopt(at digestMark, known control.LogDigest) {
	h.origin, h.offset = known.Origin, known.Digest-at.sum
}

func (h *history) find(index codec.Index) (digestMark, bool) {
	i := h.marks.FindLast(func(m *digestMark) bool { return m.last <= index })
	if i < 0 || h.marks.At(i).last != index {
		return digestMark{}, false
	}
	return *h.marks.At(i), true
}

// at returns the digest of an entry, zero if unknown.
func (h *history) at(id codec.LogID) control.LogDigest {
	if h.witness || h.origin == 0 || id.Index == 0 || !h.core.Holds(id) {
		return control.LogDigest{}
	}
	m, ok := h.find(id.Index)
	if !ok {
		return control.LogDigest{}
	}
	return control.LogDigest{Origin: h.origin, Digest: h.offset + m.sum}
}

// wrote follows a write to the log. meta describes its frame, and came is the frame that came with the step's input.
func (h *history) wrote(w *codec.LogWrite, meta *codec.FrameMeta, came codec.Frame) {
	if h.witness {
		return
	}
	if w.HasTruncate {
		if _, ends := h.find(w.Truncate); ends {
			h.marks.Cut(h.marks.FindLast(func(m *digestMark) bool { return m.last <= w.Truncate }) + 1)
		} else {
			h.reset(codec.LogID{Index: w.Truncate, Leader: codec.LeaderID{Term: 1}}, control.LogDigest{})
		}
	}
	if !w.Frame.IsZero() {
		sum := w.Frame.Checksum()
		if !came.IsZero() && len(came.Bytes()) != len(w.Frame.Bytes()) {
			sum = 0 // a part of a frame has a checksum of its own
		}
		h.add(meta, sum)
	}
	if w.Purge != nil {
		if m, ok := h.find(w.Purge.ID.Index); ok {
			h.marks.DropFirst(h.marks.FindLast(func(x *digestMark) bool { return x.last <= m.last }))
		}
	}
}

// splitsFrame reports whether an index lies inside a known frame, not at its end. Frames are sent whole, so a log in
// which a frame ends there has other entries.
func (h *history) splitsFrame(index codec.Index) bool {
	if index <= h.marks.At(0).last || index >= h.last().last {
		return false
	}
	_, ends := h.find(index)
	return !ends
}

// compare compares a frame with the one that this log holds: the logs may have matched where the stream started and diverged since. If they
// differ, it returns an entry up to which they are not the same, else the zero ID. Frames are sent whole.
func (h *history) compare(meta *codec.FrameMeta, frame codec.Frame) codec.LogID {
	if meta.Count == 0 || h.witness {
		return codec.LogID{}
	}
	if base := (codec.LogID{Leader: meta.Leader, Index: h.marks.At(0).last}); meta.First <= base.Index {
		if meta.Last() > base.Index && h.origin != 0 && h.core.Holds(base) { // only ends of frames have a digest, and so another frame ends here
			return base
		}
		return codec.LogID{}
	}
	if !h.core.Holds(codec.LogID{Leader: meta.Leader, Index: meta.First}) {
		return codec.LogID{}
	}
	before := h.marks.FindLast(func(m *digestMark) bool { return m.last < meta.First })
	if ours := h.marks.At(before + 1); ours.last != meta.Last() || ours.sum != h.marks.At(before).sum+frameDigest(meta, frame.Checksum()) {
		return codec.LogID{Leader: meta.Leader, Index: ours.last}
	}
	return codec.LogID{}
}
