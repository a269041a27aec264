package wal

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/blocks"
)

// frameRef describes a stored frame and its location. If the log was truncated within the frame,
// meta.Count is lower than in the record.
type frameRef struct {
	meta codec.FrameMeta
	at   location
	sum  uint32 // CRC32C of the frame; 0 if truncated
	cut  bool   // truncated, and meta.Size is still that of the whole frame
}

// indexed is the compact form of frameRef in an index: 32 bytes, and 6 to 10 once packed. The
// number of entries and their leader follow from the next frame and the leader runs.
type indexed struct {
	first codec.Index
	at    location
	sum   uint32 // CRC32C of the frame, or its size after truncation if sized is set
	kind  codec.EntryKind

	headerOnly, cut, sized bool
}

func (at *location) payload() int {
	for n := 1; ; n++ {
		if length := int(at.bytes) - n; uvarintSize(uint64(length)) == n {
			return length - headerSize
		}
	}
}

func (f *indexed) setSize(size int) {
	f.sum = uint32(size)
	f.cut, f.sized = false, true
}

// leaderRun says that leader proposed the entries from first up to the next run.
type leaderRun struct {
	leader codec.LeaderID
	first  codec.Index
}

// index lists the frames of a group's log and their locations.
//
// Owner: the catalog.
//
// Invariant: frames are consecutive, from base up to end.
type index struct {
	group  codec.GroupID
	base   codec.LogID // last entry before the log; zero for none
	end    codec.Index // last entry; base.Index if the log is empty
	frames blocks.List[indexed]
	// runs ascend in both fields. The first run may begin before the first frame.
	runs  blocks.List[leaderRun]
	cuts  bool  // a frame may have been truncated
	bytes int64 // size of the records of all frames
}

func newIndex(group codec.GroupID, base codec.LogID) index {
	return index{group: group, base: base, end: base.Index}
}

func (x *index) last() codec.Index { return x.end }

func (x *index) find(i codec.Index) int {
	if i <= x.base.Index || i > x.end {
		return -1
	}
	return x.frames.FindLast(func(f *indexed) bool { return f.first <= i })
}

func (x *index) ref(position int) frameRef {
	f, end := x.frames.At(position), x.end
	if position+1 < x.frames.Len() {
		end = x.frames.At(position+1).first - 1
	}
	leader := x.runs.At(x.runs.FindLast(func(r *leaderRun) bool { return r.first <= f.first })).leader
	size, sum := f.at.payload(), f.sum
	if f.sized {
		size, sum = int(f.sum), 0
	}
	return frameRef{at: f.at, sum: sum, cut: f.cut, meta: codec.FrameMeta{Group: x.group, Leader: leader, First: f.first,
		Count: uint32(end-f.first) + 1, Kind: f.kind, Size: size, HeaderOnly: f.headerOnly}}
}

// append adds a frame. The error wraps [codec.ErrCorrupt] if it does not follow the last one.
func (x *index) append(ref frameRef) error {
	m := &ref.meta
	if want := x.end + 1; m.First != want {
		return fmt.Errorf("frame of group %d starts at index %d, want %d: %w", m.Group, m.First, want, codec.ErrCorrupt)
	}
	if n := x.runs.Len(); n == 0 || x.runs.At(n-1).leader != m.Leader {
		x.runs.Push(leaderRun{m.Leader, m.First})
	}
	x.cuts = x.cuts || ref.cut
	x.frames.Push(indexed{first: m.First, at: ref.at, sum: ref.sum, kind: m.Kind, headerOnly: m.HeaderOnly, cut: ref.cut})
	x.end = m.Last()
	x.bytes += int64(ref.at.bytes)
	return nil
}

// upTo returns the number of frames up to an entry. The error wraps [codec.ErrCorrupt] if the entry
// is not the last of a frame.
func (x *index) upTo(to codec.LogID) (frames int, err error) {
	position := x.find(to.Index)
	if position < 0 {
		return 0, fmt.Errorf("purge up to %v, but the log holds %d to %d: %w", to, x.base.Index+1, x.end, codec.ErrCorrupt)
	}
	if last := x.ref(position).meta.LastID(); last != to {
		return 0, fmt.Errorf("purge up to %v, but its frame ends with %v: %w", to, last, codec.ErrCorrupt)
	}
	return position + 1, nil
}

func (x *index) purge(frames int, to codec.LogID) {
	x.base = to
	x.frames.DropFirst(frames)
	x.runs.DropFirst(max(0, x.runs.FindLast(func(r *leaderRun) bool { return r.first <= to.Index+1 })))
}

// behind returns the position of the first frame that starts after an entry.
func (x *index) behind(i codec.Index) int {
	return x.frames.FindLast(func(f *indexed) bool { return f.first <= i }) + 1
}

// truncate removes all entries after an index, and cuts the frame that contains it.
func (x *index) truncate(to codec.Index) {
	keep := x.behind(to)
	if keep > 0 && x.ref(keep-1).meta.Last() > to {
		f := *x.frames.At(keep - 1)
		f.sum = 0
		f.cut, f.sized = true, false
		x.frames.Set(keep-1, f)
		x.cuts = true
	}
	x.frames.Cut(keep)
	x.end = to
	x.runs.Cut(x.runs.FindLast(func(r *leaderRun) bool { return r.first <= to }) + 1)
}

// part returns the part of a stored frame that ref describes, after checking that it is the right
// frame.
func (ref *frameRef) part(f codec.Frame) (codec.Frame, error) {
	m := f.Meta()
	if m.Group != ref.meta.Group || m.Leader != ref.meta.Leader || m.First != ref.meta.First ||
		m.Kind != ref.meta.Kind || m.Count < ref.meta.Count {
		return codec.Frame{}, fmt.Errorf("record holds %d entries up to %v of group %d, want %d up to %v of group %d: %w",
			m.Count, m.LastID(), m.Group, ref.meta.Count, ref.meta.LastID(), ref.meta.Group, codec.ErrCorrupt)
	}
	if m.Count == ref.meta.Count {
		return f, nil
	}
	return codec.CutFrame(f, m.First, ref.meta.Last())
}
