package consensus

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/blocks"
)

// frameRef is what the core stores per frame, in 16 bytes. The count follows from the next frame's
// start, the leader from the log's runs.
type frameRef struct {
	first codec.Index
	size  uint32
	kind  codec.EntryKind

	headerOnly bool
}

// frameList is ascending by first index.
type frameList struct{ blocks.List[frameRef] }

// find returns the position of the frame that contains index, which must exist.
func (l *frameList) find(index codec.Index) int {
	return l.FindLast(func(r *frameRef) bool { return r.first <= index })
}
