package peers

import "github.com/millrace/millrace/engine/internal/control"

// Rule 10. Package replica decides when to ask, and what to believe.

// MayConfirmRemoval reports whether this node may tell the sender of a query that it was removed,
// if the membership is committed. One of the two nodes may have files of another cluster, so it is
// not enough that the sender is no member here.
func (t *Table) MayConfirmRemoval(q control.RemovalQuery) bool {
	if t.core.Membership() == nil || t.store.IsMember(q.Sender) {
		return false
	}
	p := t.find(q.Sender)
	ours, held := t.core.LogIDAt(q.Committed.Index)
	contradicts := held && ours != q.Committed
	// A match of the first entries proves nothing, since other clusters may have them too.
	sameLog := q.Committed.Index > SharedEntries && t.matchesUpTo(p, q.Committed)
	return !contradicts && (sameLog || p.trust.wasMember)
}
