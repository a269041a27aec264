package replica

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// logWriteTo converts a step's writes for the log. inputFrame is the frame of an append, the sealed
// frame of a proposal, or zero. Errors wrap [codec.ErrCorrupt] if it is damaged.
func logWriteTo(out *codec.LogWrite, w *consensus.Write, inputFrame codec.Frame) (err error) {
	*out = codec.LogWrite{}
	out.Seq, out.Commit = w.Seq, w.Commit
	out.HasVote, out.Vote = w.HasVote, w.Vote
	out.HasTruncate, out.Truncate = w.HasTruncate, w.Truncate
	out.Jump, out.Purge = w.Jump, w.Purge
	if w.Frame.IsZero() {
		return nil
	}
	if out.Frame, err = frameOf(w, inputFrame); err != nil {
		return fmt.Errorf("frame at index %d: %w", w.Frame.First, err)
	}
	return nil
}

// frameOf returns the frame to append: inputFrame, or its suffix if the log already holds the
// start. For an entry that the core created, it builds a no-op or membership frame.
func frameOf(w *consensus.Write, inputFrame codec.Frame) (codec.Frame, error) {
	meta := w.Frame
	if got := inputFrame.Meta(); holdsWrite(&got, &meta) {
		if got.First == meta.First {
			return inputFrame, nil
		}
		return codec.CutFrame(inputFrame, meta.First, meta.Last())
	}
	var data []byte
	switch {
	case meta.Kind == codec.EntryMembership && w.Membership != nil:
		data = codec.AppendMembership(nil, w.Membership)
	case meta.Kind != codec.EntryBlank:
		panic(fmt.Sprintf("BUG: a write names a frame %+v that its input did not bring", meta))
	}
	body := make([]byte, codec.FrameHeaderSize, codec.FrameHeaderSize+len(data)+8)
	body = codec.AppendEntry(body, data)
	f, err := codec.SealFrame(body, meta, codec.CompressionNone)
	// The core has already recorded meta as part of its log, so the frame must match it exactly.
	if err == nil && f.Meta() != meta {
		panic(fmt.Sprintf("BUG: a write names a frame %+v, and it became %+v", meta, f.Meta()))
	}
	return f, err
}

// holdsWrite reports whether a step's frame holds a write's entries. It need not: a leader that refuses
// a deposed leader's append may append an entry of its own in the same step.
func holdsWrite(got, meta *codec.FrameMeta) bool {
	return !got.IsZero() && got.Leader == meta.Leader && got.Kind == meta.Kind &&
		got.First <= meta.First && got.Last() == meta.Last()
}
