package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/share"
)

// uncommitted tells the other groups of a host how many bytes this one has on the links and disks
// that they share. A follower counts too, since its leader on another host fills the same ones.
type uncommitted struct {
	// part is nil unless the member is on a host.
	part *share.Part
	// frames are in the log, and not known to be committed, oldest first from position head on.
	frames []frameSize
	head   int
}

type frameSize struct {
	last  codec.Index
	bytes int
}

func (u *uncommitted) add(f *codec.FrameMeta) {
	if u.part != nil && !f.IsZero() {
		u.frames = append(u.frames, frameSize{f.Last(), f.Size})
		u.part.Add(f.Size)
	}
}

func (u *uncommitted) commit(upTo codec.Index) {
	bytes := 0
	for ; u.head < len(u.frames) && u.frames[u.head].last <= upTo; u.head++ {
		bytes += u.frames[u.head].bytes
	}
	u.part.Add(-bytes)
	// Compact only when over half of the slice is unused, so that a commit takes constant time on
	// average.
	if u.head > len(u.frames)/2 {
		u.frames = append(u.frames[:0], u.frames[u.head:]...)
		u.head = 0
	}
}

// reset forgets all frames, when their leadership ends. Otherwise a group without a quorum would
// look busy for ever.
func (u *uncommitted) reset() {
	u.part.Add(-u.part.Held())
	u.frames = nil
	u.head = 0
}
