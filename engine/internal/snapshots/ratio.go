package snapshots

import (
	"math"

	"github.com/millrace/millrace/codec"
)

// ratioReport lets a leader say once that [Keep].Ratio is why a peer needs a snapshot. An operator
// would otherwise raise the other two limits, to no effect.
//
// Owner: the member's rounds.
type ratioReport struct {
	gaps   map[codec.NodeID]ratioGap
	logged bool
}

// ratioGap describes entries that a peer lacked, and that were purged only because of the ratio.
type ratioGap struct {
	// held is the peer's last entry, and purged the last one of that purge.
	held, purged codec.Index
	// heldBytes is the size of the log up to held, which [logTotals] forgets with the purge.
	heldBytes int64
}

// noteRatioGaps is called before the log is purged up to target, as keep demands.
func (ss *sending) noteRatioGaps(keep Keep, target codec.Index) {
	g := ss.g
	keep.Ratio = math.Inf(1)
	withoutRatio := keep.target(g.newest.Base.ID.Index, g.currentSize(), &g.sizes)
	withoutRatio = max(withoutRatio, g.member.Status().Purged.Index)

	gaps := map[codec.NodeID]ratioGap{}
	for _, p := range g.member.Core().Peers(nil) {
		if gap, ok := ss.ratio.gaps[p.Node]; ok && p.Match < gap.purged {
			gaps[p.Node] = gap
			continue
		}
		held := p.Match
		if held == 0 && !p.Snapshot {
			// The peer has not answered this leader, for example because it is the previous one
			// and has crashed. The entry that is being probed is the best estimate.
			held = p.Next - 1
		}
		if withoutRatio <= held && held < target {
			gaps[p.Node] = ratioGap{held: held, purged: target, heldBytes: g.sizes.upTo(held)}
		}
	}
	ss.ratio.gaps = gaps
}

// reportRatio is called when a peer begins to receive a state.
func (ss *sending) reportRatio(peer codec.NodeID) {
	g := ss.g
	gap, ok := ss.ratio.gaps[peer]
	if !ok || ss.ratio.logged {
		return
	}
	for _, p := range ss.peers {
		if p.Node == peer && p.Match >= gap.purged {
			return // it has closed that gap, and needs this snapshot for another reason
		}
	}
	entries := int64(g.newest.Base.ID.Index - gap.held)
	bytes := g.marked - gap.heldBytes
	if entries > g.cfg.Keep.Entries || bytes > g.cfg.Keep.Bytes {
		return // another limit would have purged the entries by now
	}
	ss.ratio.logged = true
	g.log.Info("a peer needs a snapshot because Config.Keep.Ratio limits the log to a multiple of the snapshot's size; "+
		"raise it to keep more", "peer", peer, "entries", entries, "bytes", bytes)
}
