package snapshots

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/shipment"
)

const (
	// heldBackMax is how long the default rate may slow a transfer down before that is logged.
	heldBackMax = time.Minute
	// heldBackGapMax is the most time that one observation stands for, so that a pause does not
	// count.
	heldBackGapMax = time.Second
)

// heldBack measures for how long the default rate has been the bottleneck of one transfer.
type heldBack struct {
	snapshot codec.LogID
	seenAt   consensus.Instant
	total    time.Duration
}

// observe adds the time since its last call, if the limit is the bottleneck now. It returns true
// once for each snapshot, when the total reaches heldBackMax.
func (h *heldBack) observe(now consensus.Instant, snapshot codec.LogID, limited bool) bool {
	if h.snapshot != snapshot {
		*h = heldBack{snapshot: snapshot, seenAt: now}
	}
	passed := min(time.Duration(now-h.seenAt), heldBackGapMax)
	h.seenAt = now
	if !limited || h.total >= heldBackMax {
		return false
	}
	h.total += passed
	return h.total >= heldBackMax
}

func (g *Group) logHeldBack(peer codec.NodeID, snapshot codec.LogID) {
	g.log.Info("the default rate limit has slowed a snapshot transfer for a minute; "+
		"to speed it up, set Config.SnapshotBytesPerSecond on all nodes", "peer", peer, "snapshot", snapshot)
}

func (ss *sending) noteHeldBack(s *send) {
	g := ss.g
	pace := g.transferPace()
	if pace == nil || s.sender == nil || s.install != 0 {
		return
	}
	now := g.env.Now()
	limited := pace.Delays(shipment.Sending, now)
	// A sender that keeps up with the writer waits for that, and not for its own limit.
	if run := g.create.running; !limited && run != nil && ss.awaitsWriter(s) {
		keepsUp := run.written.Load()-s.held <= shipment.RateLimited
		limited = keepsUp && pace.Delays(shipment.Writing, now)
	}
	reachedMax := s.heldBack.observe(g.member.Now(), s.info.Base.ID, limited)
	if reachedMax {
		g.logHeldBack(s.to.To, s.info.Base.ID)
	}
}

// noteHeldBack is called for each chunk. The receiver's limit matters on a host whose other groups
// write, if only the leader has the setting.
func (r *receiving) noteHeldBack(chunk *codec.Packet) {
	g := r.g
	pace := g.transferPace()
	if pace == nil {
		return
	}
	limited := pace.Delays(shipment.Receiving, g.env.Now())
	reachedMax := r.heldBack.observe(g.member.Now(), chunk.Message.Log, limited)
	if reachedMax {
		g.logHeldBack(chunk.Node, chunk.Message.Log)
	}
}
