package consensus

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// catchUp measures how fast a learner takes entries, in rounds (thesis 4.2.1). A round lasts until
// everything that was in flight at its start is acknowledged.
//
// That all entries were sent is not enough for a promotion: a full window takes seconds on a slow
// link, and commits would wait that long. Nor can the leader wait for an empty window, which a
// distant learner never has under load.
//
// Owner: the [Core] it is part of.
type catchUp struct {
	// began, last and bytes describe the current round. hasAll is set if it reaches the end of the
	// log.
	began  Instant
	last   codec.Index
	bytes  int
	hasAll bool
	// shortBytes is the largest backlog that counts as short.
	shortBytes int
	// stalls counts the rounds that have failed to shrink a long backlog.
	stalls int
}

const (
	// shortBacklogParts is the ratio of the maximum window to a backlog that always counts as
	// short.
	shortBacklogParts = 256
	// After catchUpStallsMax stalls, waiting gains nothing. One is too few: a burst may have been
	// arriving.
	catchUpStallsMax = 3
	// backlogSwing is how much a steady backlog may grow between two acknowledgements of a slow
	// disk.
	backlogSwing = 3
)

// noteCatchUp starts the next round if an acknowledgement has ended the current one.
func (c *Core) noteCatchUp(p *progress) {
	ended := p.catchUp
	if p.match < ended.last {
		return
	}
	allowed := p.window.base + c.cfg.HeartbeatInterval
	took := max(1, time.Duration(c.now-ended.began))
	done, left := float64(ended.bytes), float64(p.inflightBytes)
	// A backlog is short if the learner, at the rate of this round, takes it in the allowed time.
	short := done * float64(allowed) / float64(took)
	stalls := ended.stalls
	switch {
	case left <= short || !ended.hasAll || left > 2*backlogSwing*done:
		stalls = 0
	case left >= done*7/8:
		// The round has shrunk the backlog by an eighth at most. So small a gain may be noise, and
		// counting it as progress could postpone the promotion forever.
		stalls++
	}
	// The result must not flicker, since a change needs all its learners caught up at the same
	// moment. So it allows for the swing, and fades only over several rounds.
	if left <= short || stalls >= catchUpStallsMax {
		short = max(short, backlogSwing*left)
	}
	// The threshold falls by at most an eighth in a round, so it takes five slow rounds to halve
	// it.
	short = max(short, float64(ended.shortBytes)*7/8)
	p.catchUp = catchUp{
		began: c.now, last: p.next - 1, bytes: p.inflightBytes, hasAll: p.next > c.log.flushed,
		shortBytes: int(min(short, float64(c.cfg.WindowBytesMax))), stalls: stalls,
	}
}

// hasShortBacklog reports whether a learner will soon have acknowledged what is in flight, or is no
// further behind than a quorum.
func (c *Core) hasShortBacklog(p *progress) bool {
	return p.match >= c.commit || p.inflightBytes <= max(p.catchUp.shortBytes, c.cfg.WindowBytesMax/shortBacklogParts)
}
