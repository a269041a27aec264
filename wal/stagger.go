package wal

import (
	"math"

	"github.com/millrace/millrace/codec"
)

// stagger ends the first segment of a new log early, by an amount that depends on the node. The
// nodes of a new cluster write the same bytes, and would all begin their segments with the same
// frame, whose commit would wait for a sync of the directory. When they take turns, a quorum of the
// others commits it.
//
// Owner: the writer goroutine.
type stagger struct {
	left int // bytes until the first segment ends; 0 once it has
}

// staggeredBytesMin is the smallest segment size for that. Smaller segments end too often to stay
// apart.
const staggeredBytesMin = 1 << 20

// newStagger returns the stagger of a new log. Multiples of the golden ratio spread any number of
// nodes evenly.
func newStagger(node codec.NodeID, segmentBytes int) stagger {
	_, early := math.Modf(float64((node-1)%1024) * math.Phi)
	if segmentBytes < staggeredBytesMin || early == 0 {
		return stagger{}
	}
	return stagger{left: 1 + int((1-early)*float64(segmentBytes))}
}

// noteBatch counts a batch, which may have begun a segment, and reports whether the first segment
// ends with it.
func (s *stagger) noteBatch(bytes int, rolled bool) (ends bool) {
	if s.left == 0 || rolled {
		s.left = 0
		return false
	}
	s.left = max(0, s.left-bytes)
	return s.left == 0
}
