package snapshots

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

const (
	// A follower skips its unapplied entries once they would make a snapshot due, or exceed skipBytesMax, and are
	// skipRatio times as large as its state. While it restores a state, the ratio is keptForPeersRatio: it may be about to
	// catch up.
	skipBytesMax = 256 << 20
	skipRatio    = 2
	// It must have been behind for so many times ElectionTimeoutMax, and for longer if its state could be of any size
	// and the backlog is not yet four times skipBytesMax.
	skipTimeouts, skipTimeoutsUnknownSize = 1, 15
)

// skipping bounds the log of a follower whose state machine is slower than the writes. Only applied entries can be
// purged, so the follower asks its leader for a snapshot instead.
type skipping struct {
	// since is when the state machine fell behind; 0 while it keeps up.
	since consensus.Instant
	// bytes is the size of the committed frames up to counted that the applier was not given. before is what it was at
	// the previous check, and checkAt the time of the next.
	counted       codec.Index
	bytes, before int64
	checkAt       consensus.Instant
	warned        bool
	// purges says that a snapshot was installed whose entries are still in the log.
	purges bool
}

func (g *Group) skipRound() {
	k, s, now := &g.skip, g.member.Status(), g.member.Now()
	if k.purges {
		k.purges = false
		g.purge()
	}
	if s.Apply == consensus.ApplyCurrent || s.Role == consensus.Leader || s.WantsSnapshot || g.store == nil {
		if k.since != 0 {
			*k = skipping{}
			g.member.SkipTo(0)
		}
		return
	}
	if k.since == 0 {
		k.since = max(1, now)
	}
	g.countBacklog()
	if now < k.checkAt {
		return
	}
	if grows := k.bytes > k.before; grows && k.checkAt != 0 && g.isFarBehind() {
		g.skipAhead()
	}
	k.before, k.checkAt = k.bytes, now.Add(g.cfg.ElectionTimeoutMax/4)
}

// countBacklog adds the frames that were committed since the last round.
func (g *Group) countBacklog() {
	k := &g.skip
	if given := g.member.Given(); k.counted <= given {
		k.counted, k.bytes = given, 0
	}
	for {
		f, ok := g.member.Core().FrameAt(k.counted + 1)
		if !ok || f.Last() > g.member.Commit() {
			return
		}
		k.counted, k.bytes = f.Last(), k.bytes+int64(f.Size)
	}
}

// noteGiven removes a frame from the backlog.
func (k *skipping) noteGiven(f *codec.FrameMeta) {
	if f.Last() <= k.counted {
		k.bytes -= int64(f.Size)
	}
}

func (g *Group) isFarBehind() bool {
	k := &g.skip
	ratio, timeouts := int64(skipRatio), skipTimeouts
	if g.installing {
		ratio = keptForPeersRatio
	}
	if g.onDisk && g.size() == 0 && k.bytes < 4*skipBytesMax {
		timeouts = skipTimeoutsUnknownSize
	}
	due := g.cfg.Policy.due(logSince{entries: uint64(k.counted - g.member.Given()), bytes: k.bytes})
	large := (due || k.bytes >= skipBytesMax) && k.bytes >= ratio*g.size()
	return large && g.member.Now() >= k.since.Add(time.Duration(timeouts)*g.cfg.ElectionTimeoutMax)
}

// skipAhead asks for a snapshot of at least half of the backlog. The leader usually has one already.
func (g *Group) skipAhead() {
	k, given := &g.skip, g.member.Given()
	if g.member.Skips() || k.counted <= given {
		return
	}
	if !k.warned {
		k.warned = true
		g.log.Warn("state machine is slower than the writes; skipping ahead by snapshots from the leader until it keeps up",
			"entries", uint64(k.counted-given), "bytes", k.bytes)
	}
	g.member.SkipTo(k.counted - (k.counted-given)/2)
}

// skipForSpace skips ahead at once, if that frees more than so many bytes and more than the snapshot takes.
func (g *Group) skipForSpace(keep int64) {
	if k := &g.skip; k.since != 0 && k.bytes > max(keep, g.size()) {
		g.skipAhead()
	}
}

// measureUpTo begins the log's sizes anew after a snapshot was installed. If the log has its entries, they can be purged now.
func (g *Group) measureUpTo(last codec.Index) {
	core := g.member.Core()
	g.sizes = newLogSizes()
	for next := core.Status().Purged.Index + 1; next <= last; {
		f, ok := core.FrameAt(next)
		if !ok || f.Last() > last {
			break
		}
		g.sizes.add(f.Last(), f.Size)
		next = f.Last() + 1
	}
	g.marked = g.sizes.total
	g.skip.counted, g.skip.purges = 0, g.marked > 0
}
