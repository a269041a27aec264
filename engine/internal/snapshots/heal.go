package snapshots

import (
	"errors"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/wal/snapshot"
)

// Heal implements [replica.Snapshots]. A log with a damaged record can't be opened again, so the
// group purges the entries up to there as soon as a snapshot contains them, whatever its policies
// say. The log then deletes the file. Heal is called in a round.
func (g *Group) Heal(upTo codec.Index, cause error) bool {
	canPurge := g.CanPurge()
	// The damage is already known, or no longer in the log.
	if upTo <= max(g.damaged, g.member.Status().Purged.Index) {
		return canPurge
	}
	g.damaged = upTo
	if canPurge {
		g.log.Error("an entry in the log can't be read: the node keeps running and replaces it with a snapshot; check the disk, "+
			"and don't restart the node before that snapshot, or Open fails",
			"index", uint64(upTo), "error", cause)
	} else {
		g.log.Error("an entry in the log can't be read, and the state machine takes no snapshots: the node keeps running, "+
			"but may fail to restart; replace it", "index", uint64(upTo), "error", cause)
	}
	return canPurge
}

// CanPurge reports whether the group can ever purge entries. It may be called from any goroutine.
func (g *Group) CanPurge() bool { return g.store != nil || g.cfg.Witness }

// healWants reports whether a damaged entry needs a snapshot that does not exist yet.
func (g *Group) healWants() bool {
	return g.damaged > g.newest.Base.ID.Index && g.damaged <= g.member.Given()
}

// healRound purges a damaged entry once that is possible. The core refuses while a peer is catching
// up from an earlier one.
func (g *Group) healRound() {
	covered := g.newest.Base.ID.Index
	// A witness has no state, so it needs no snapshot to purge.
	if g.cfg.Witness {
		covered = g.member.Given()
	}
	if g.damaged <= covered && g.damaged > g.member.Status().Purged.Index {
		g.member.Step(consensus.Input{Kind: consensus.InputPurge, Index: g.damaged})
	}
	if g.damaged <= g.member.Status().Purged.Index {
		g.damaged = 0
	}
}

// Unreadable reports whether an error means that a snapshot can't be read to its end: its file is
// damaged, cut short or gone, or the disk fails to read it.
func Unreadable(err error) bool {
	return errors.Is(err, codec.ErrCorrupt) || errors.Is(err, snapshot.ErrUnreadable)
}

// SetAside gives up an unreadable snapshot. If the node would start from it, another one is taken
// whatever the policy says, since the log before it may be purged. SetAside waits for the disk, so
// it must not run in a round.
func (g *Group) SetAside(info snapshot.Info, reason error) error {
	err := g.store.SetAside(info, reason)
	g.env.Post(func() { g.create.replaces = true })
	return err
}

// recheckNewest reports whether the snapshot from which the node would start was set aside, and is
// still missing. If not, it clears replaces.
func (t *creating) recheckNewest() (missing bool) {
	g := t.g
	if t.replaces {
		_, held := g.find(g.newest.Base.ID.Index, anyKind)
		t.replaces = !held && g.newest.Size > 0
	}
	return t.replaces
}
