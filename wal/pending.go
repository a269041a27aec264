package wal

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
)

// bounds are the limits of a group's log at some record: the entries after base up to last, all
// written since the group was last removed.
type bounds struct {
	base, last codec.Index
	removed    codec.Removal // zero if the group was never removed
}

// pending tracks the moved records that Open still expects for a group. When the first segments of
// a log were reclaimed, their live records were copied to later ones. Until these copies are read,
// the bounds of the group's log are known, but not its frames. [catalog.finish] reports missing
// copies as corruption.
//
// Invariant: while entries are pending, index begins after the last of them.
type pending struct {
	last  codec.Index // last pending entry; the first one follows base
	found []frameRef  // moved frames in the order of the log; some may occur twice
	vote  bool        // a moved vote must follow
}

// isPending reports whether the frame of an entry is still expected.
func (g *groupInfo) isPending(i codec.Index) bool { return i > g.base.ID.Index && i <= g.pending.last }

// expectMoved initializes the catalog from the low-water mark.
func (c *catalog) expectMoved(f *mark) {
	for _, e := range f.groups {
		g := c.group(e.id)
		g.base.ID.Index, g.index = e.base, newIndex(e.id, codec.LogID{Index: e.last})
		g.pending = pending{last: e.last, vote: e.voted}
		g.removed = e.removed
		c.start[e.id] = e.bounds
	}
	c.last = f.last
}

func (c *catalog) addPending(g *groupInfo, f codec.Frame, at location) error {
	meta := f.Meta()
	if !g.isPending(meta.Last()) {
		return fmt.Errorf("moved frame of group %d holds %d to %v, but only %d to %d are missing: %w", g.id, meta.First, meta.LastID(),
			g.base.ID.Index+1, g.pending.last, codec.ErrCorrupt)
	}
	g.pending.found = append(g.pending.found, frameRef{meta: meta, at: at, sum: f.Checksum()})
	c.addLive(at)
	return g.addMembership(f, meta)
}

// truncatePending removes the entries after an index that is pending.
func (c *catalog) truncatePending(g *groupInfo, to codec.Index) {
	kept := g.pending.found[:0]
	for _, ref := range g.pending.found {
		if ref.meta.First > to {
			c.markDead(ref.at)
			continue
		}
		if ref.meta.Last() > to {
			ref.meta.Count = uint32(to-ref.meta.First) + 1
			ref.sum = 0
			ref.cut = true
		}
		kept = append(kept, ref)
	}
	g.pending.last, g.pending.found = to, kept
	g.index = newIndex(g.id, codec.LogID{Index: to})
}

// dropPending marks the moved frames as dead and expects no more.
func (c *catalog) dropPending(g *groupInfo) {
	for i := range g.pending.found {
		c.markDead(g.pending.found[i].at)
	}
	g.pending.last, g.pending.found = 0, nil
}

// purgePending removes entries up to one that is pending.
func (c *catalog) purgePending(g *groupInfo, to codec.LogID) error {
	kept := g.pending.found[:0]
	for _, ref := range g.pending.found {
		switch {
		case ref.meta.Last() <= to.Index:
			c.markDead(ref.at)
		case ref.meta.First <= to.Index:
			return fmt.Errorf("purge up to %v, but its frame ends with %v: %w", to, ref.meta.LastID(), codec.ErrCorrupt)
		default:
			kept = append(kept, ref)
		}
	}
	g.pending.found = kept
	g.purgeMemberships(to.Index)
	return nil
}

// finish checks that all expected records were found. Errors wrap [codec.ErrCorrupt].
func (c *catalog) finish() error {
	for id := range c.start {
		if err := c.resolvePending(c.group(id)); err != nil {
			return fmt.Errorf("group %d: %w", id, err)
		}
	}
	return nil
}

// resolvePending checks that everything expected of a group was found, and sorts its frames.
func (c *catalog) resolvePending(g *groupInfo) error {
	switch {
	case g.removed.Lives > 0 && g.removedAt.seq == 0:
		return fmt.Errorf("the log has no copy of its removal, whose segment was reclaimed: %w", codec.ErrCorrupt)
	case g.pending.vote && g.voteAt.seq == 0:
		return fmt.Errorf("the log has no copy of its vote, whose segment was reclaimed: %w", codec.ErrCorrupt)
	case g.base.ID.Index > 0 && g.baseAt.seq == 0:
		return fmt.Errorf("the log has no copy of its base at index %d, whose segment was reclaimed: %w",
			g.base.ID.Index, codec.ErrCorrupt)
	}
	byPlace := func(x, y frameRef) int {
		return cmp.Or(cmp.Compare(x.meta.First, y.meta.First), cmp.Compare(x.at.seq, y.at.seq))
	}
	slices.SortFunc(g.pending.found, byPlace)
	whole := newIndex(g.id, g.base.ID)
	for i, ref := range g.pending.found {
		if i+1 < len(g.pending.found) && g.pending.found[i+1].meta.First == ref.meta.First {
			if again := g.pending.found[i+1].meta; again.LastID() != ref.meta.LastID() || again.Kind != ref.meta.Kind {
				return fmt.Errorf("moved frame holds %d to %v, but its second copy, record %d, ends at %v: %w", ref.meta.First, ref.meta.LastID(),
					g.pending.found[i+1].at.seq, again.LastID(), codec.ErrCorrupt)
			}
			// Of two copies, the later one is live, as it was when the log was written.
			c.markDead(ref.at)
			continue
		}
		// A copy that does not follow the previous one leaves a gap, which the next check reports.
		if err := whole.append(ref); err != nil {
			break
		}
	}
	if whole.last() != max(g.pending.last, g.base.ID.Index) {
		return fmt.Errorf("entries %d to %d were in reclaimed segments, and the log has no copies from %d on: %w",
			g.base.ID.Index+1, g.pending.last, whole.last()+1, codec.ErrCorrupt)
	}
	for i := range g.index.frames.Len() {
		if err := whole.append(g.index.ref(i)); err != nil {
			return err
		}
	}
	g.index = whole
	slices.SortStableFunc(g.memberships, func(x, y codec.MembershipRecord) int { return cmp.Compare(x.ID.Index, y.ID.Index) })
	g.memberships = slices.CompactFunc(g.memberships, func(x, y codec.MembershipRecord) bool { return x.ID == y.ID })
	g.pending = pending{}
	return nil
}
