package wal

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/blocks"
)

// recent is the view that a group's loop has of its log: the bounds, and the newest frames, in
// memory. Only the [catalog] knows where older frames are stored, so the loop does not need to
// follow them when they are moved.
//
// Owner: the group's loop.
//
// Invariant: frames are consecutive and end at last.
type recent struct {
	base   codec.LogID // last entry before the log; zero for none
	last   codec.Index // last entry; base.Index if the log is empty
	frames blocks.List[recentFrame]
	bytes  int // size of frames

	vote    codec.Vote    // latest vote
	removed codec.Removal // last removal before the group was opened; zero if there was none
	ended   string        // why there can be no more writes, or ""
}

// Values of recent.ended.
const (
	endedByRemoval = "removed"
	endedByClose   = "closed"
)

// recentFrame is a frame in memory. Its frame is zero if the log was truncated within it and it
// could not be cut.
type recentFrame struct {
	first codec.Index
	order uint64 // position of its record among all submitted ones
	frame codec.Frame
}

func (x *recent) holds(i codec.Index) bool { return i > x.base.Index && i <= x.last }

// find returns the position of the frame in memory that contains an entry of the log, or -1.
func (x *recent) find(i codec.Index) int {
	return x.frames.FindLast(func(f *recentFrame) bool { return f.first <= i })
}

func (x *recent) frame(i codec.Index) (codec.Frame, bool) {
	if !x.holds(i) {
		return codec.Frame{}, false
	}
	position := x.find(i)
	if position < 0 {
		return codec.Frame{}, false
	}
	f := x.frames.At(position).frame
	return f, !f.IsZero()
}

// end returns the last entry that can share a frame with entry i, which is not in memory. Anything
// after that in the stored frame was truncated.
func (x *recent) end(i codec.Index) codec.Index {
	if next := x.find(i) + 1; next < x.frames.Len() {
		return x.frames.At(next).first - 1
	}
	return x.last
}

func (x *recent) append(f codec.Frame, meta codec.FrameMeta, order uint64) {
	x.frames.Push(recentFrame{meta.First, order, f})
	x.bytes += len(f.Bytes())
	x.last = meta.Last()
}

func (x *recent) drop(frames int) {
	for i := range frames {
		x.bytes -= len(x.frames.At(i).frame.Bytes())
	}
	x.frames.DropFirst(frames)
}

// evict releases the oldest durable frames until no more than max bytes remain.
func (x *recent) evict(durable uint64, max int) {
	for x.bytes > max && x.frames.Len() > 0 && x.frames.At(0).order <= durable {
		x.drop(1)
	}
}

// release is evict for frames that end at an index or before it, and keeps the newest frame.
func (x *recent) release(upTo codec.Index, durable uint64, max int) {
	for x.bytes > max && x.frames.Len() > 1 && x.frames.At(0).order <= durable && x.frames.At(1).first <= upTo+1 {
		x.drop(1)
	}
}

// purge removes all entries up to the last entry of a frame.
func (x *recent) purge(to codec.LogID) {
	x.drop(x.find(to.Index) + 1)
	x.base = to
}

// truncate removes all entries after an index, and cuts the frame that contains it. If that frame's
// body does not decompress, it returns an error that wraps [codec.ErrCorrupt] and drops the frame
// from memory.
func (x *recent) truncate(to codec.Index) error {
	keep := x.find(to) + 1
	for i := keep; i < x.frames.Len(); i++ {
		x.bytes -= len(x.frames.At(i).frame.Bytes())
	}
	x.frames.Cut(keep)
	x.last = to
	if keep == 0 {
		return nil
	}
	tail := x.frames.At(keep - 1)
	if tail.frame.IsZero() || tail.frame.Meta().Last() <= to {
		return nil
	}
	x.bytes -= len(tail.frame.Bytes())
	cut, err := codec.CutFrame(tail.frame, tail.first, to)
	tail.frame = cut
	x.bytes += len(cut.Bytes())
	return err
}

// apply applies a checked write whose first record has the given order. If truncate fails, apply
// still does the rest and returns that error.
func (x *recent) apply(w *codec.LogWrite, meta codec.FrameMeta, order uint64) (err error) {
	if w.HasVote {
		order++
	}
	if w.Jump != nil {
		order++
		*x = recent{base: w.Jump.ID, last: w.Jump.ID.Index, vote: x.vote, removed: x.removed}
	}
	if w.HasTruncate {
		order++
		err = x.truncate(w.Truncate)
	}
	if !w.Frame.IsZero() {
		x.append(w.Frame, meta, order)
	}
	if w.Purge != nil {
		x.purge(w.Purge.ID)
	}
	if w.HasVote {
		x.vote = w.Vote
	}
	if w.Remove {
		*x = recent{vote: x.vote, removed: x.removal(w), ended: endedByRemoval}
	}
	return err
}

// removal returns the description of the group that the log keeps after a write that removes it.
func (x *recent) removal(w *codec.LogWrite) codec.Removal {
	vote := x.vote
	if w.HasVote {
		vote = w.Vote
	}
	return codec.Removal{Vote: vote, Lives: x.removed.Lives + 1}
}

// follows reports whether a node can change from vote o to v in any mode.
func follows(v, o codec.Vote) bool {
	return v.Covers(o, codec.SeveralLeadersPerTerm) || v.Covers(o, codec.OneLeaderPerTerm)
}

// notHeld returns the error for an entry that the log does not hold.
func (x *recent) notHeld(id codec.GroupID, i codec.Index) error {
	if x.ended == endedByClose {
		return fmt.Errorf("wal: group %d: read of index %d: %w", id, i, ErrClosed)
	}
	if x.last == x.base.Index {
		return fmt.Errorf("wal: group %d: index %d, but the log is empty and continues at %d: %w", id, i, x.base.Index+1, ErrNotHeld)
	}
	return fmt.Errorf("wal: group %d: index %d, but the log holds %d to %d: %w", id, i, x.base.Index+1, x.last, ErrNotHeld)
}
