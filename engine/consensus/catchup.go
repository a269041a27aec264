package consensus

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// catchUp measures how fast a learner takes entries, in rounds (thesis 4.2.1). A round lasts until
// everything that was in flight at its start is acknowledged.
//
// That all entries were sent is not enough for a promotion: a full window takes seconds on a slow link,
// and commits would wait that long. Nor can the leader wait for an empty window, which a distant
// learner never has under load.
//
// Owner: the [Core] it is part of.
type catchUp struct {
	// began, last and bytes describe the current round. hasAll is set if it reaches the end of the log.
	began  Instant
	last   codec.Index
	bytes  int
	hasAll bool
	// shortBytes is the largest backlog that the previous round has shown to be short.
	shortBytes int
}

// shortBacklogParts is the ratio of the maximum window to a backlog that always counts as short.
const shortBacklogParts = 256

// noteCatchUp follows an acknowledgement, and starts the next round if that has ended one.
func (c *Core) noteCatchUp(p *progress) {
	ended := p.catchUp
	if p.match < ended.last {
		return
	}
	allowed, took := p.window.base+c.cfg.HeartbeatInterval, max(1, time.Duration(c.now-ended.began))
	share := float64(allowed) / float64(took)
	if ended.hasAll && p.inflightBytes >= ended.bytes-ended.bytes/8 {
		share = max(share, 1.25) // the backlog no longer shrinks, so waiting would gain nothing
	}
	p.catchUp = catchUp{
		began: c.now, last: p.next - 1, bytes: p.inflightBytes, hasAll: p.next > c.log.flushed,
		shortBytes: int(min(share*float64(ended.bytes), float64(c.cfg.WindowBytesMax))),
	}
}

// hasShortBacklog reports whether a learner will soon have acknowledged what is in flight, or is no
// further behind than a quorum.
func (c *Core) hasShortBacklog(p *progress) bool {
	return p.match >= c.commit || p.inflightBytes <= max(p.catchUp.shortBytes, c.cfg.WindowBytesMax/shortBacklogParts)
}
