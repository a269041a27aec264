package simulation

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// standsFor returns the entries covered by a snapshot that replaces a node's log. They must all be
// committed, its membership must be the one in force there, and the node must move forward.
func (k *checker) standsFor(n *node, jump *codec.LogBase) []ghostEntry {
	if jump == nil {
		return nil
	}
	i := jump.ID.Index
	if x, imported := k.imports[jump.Membership.ID]; imported && x.last() == jump.ID {
		if len(n.ghost.mem.entries) > 0 && !k.provisional(&n.ghost.mem) && k.seen[n.id].commit > 0 {
			k.s.violate("node %d, which holds %v, replaces its log by the imported state %v", n.id, n.ghost.mem.last(), jump.ID)
		}
		k.s.counts[CountJumps]++
		return x.entries
	}
	h := k.historyWith(jump.ID, n)
	switch {
	case h == nil:
		k.s.violate("node %d replaces its log by a snapshot up to %v, which is not committed", n.id, jump.ID)
		return nil
	case i <= k.seen[n.id].commit && !k.provisional(&n.ghost.mem):
		k.s.violate("node %d replaces its log by a snapshot up to %v, having committed %d", n.id, jump.ID, k.seen[n.id].commit)
	case n.ghost.mem.holds(jump.ID):
		k.s.violate("node %d replaces its log by a snapshot up to %v, which the log holds", n.id, jump.ID)
	}
	if k.provisional(&n.ghost.mem) {
		k.seen[n.id].commit, k.seen[n.id].fed = 0, 0 // an import counts for nothing once it is replaced
	}
	k.names(n, jump, h)
	k.s.counts[CountJumps]++
	return h.committed[:i]
}

// purges checks that purged entries are in a durable snapshot of the node.
func (k *checker) purges(n *node, purge *codec.LogBase) {
	if purge == nil {
		return
	}
	i := purge.ID.Index
	switch {
	case !n.ghost.mem.holds(purge.ID) || i <= n.ghost.mem.base:
		k.s.violate("node %d purges its log up to %v, which it lacks; it begins after %d", n.id, purge.ID, n.ghost.mem.base)
		return
	case i > n.kept():
		k.s.violate("node %d purges its log up to %v, its newest snapshot ends at %d", n.id, purge.ID, n.kept())
	}
	k.names(n, purge, k.historyOf(n))
	k.keepsForMembers(n, i)
	k.s.counts[CountPurges]++
}

// keepsForMembers checks that a leader's purge forces no snapshot on a member that is within the
// bound.
func (k *checker) keepsForMembers(n *node, purged codec.Index) {
	in, _ := n.member.Newest()
	if in.Kind != consensus.InputPurge || in.KeptFrom == 0 || n.snaps.healed {
		return
	}
	for _, p := range n.core.Peers(nil) {
		within := p.Match >= max(1, in.KeptFrom-1, n.ghost.mem.base, n.unreadable) // otherwise the log is of no use to it
		gone := n.now >= max(p.LastAnswer, p.Since).Add(consensus.KeptSilenceMax)
		if within && p.Match < purged && !gone && !p.Lost && !p.Snapshot && !k.s.node(p.Node).witness {
			k.s.violate("node %d purges up to %d, although it keeps the entries from %d on for members, and node %d has only %d",
				n.id, purged, in.KeptFrom, p.Node, p.Match)
		}
	}
}

// starts checks that the snapshot from which a node starts contains committed entries. Its state is
// compared later, when loaded.
func (k *checker) starts(n *node, id codec.LogID) {
	if k.isImport(id) || n.fromEarlierCluster {
		return
	}
	if k.historyWith(id, n) == nil {
		k.s.violate("node %d has a snapshot up to %v, which is not committed", n.id, id)
	}
}

// names checks the membership of a base, which must be the newest one up to there.
func (k *checker) names(n *node, b *codec.LogBase, h *history) {
	want := h.memberUpTo(b.ID.Index)
	switch {
	case b.Membership.ID != want:
		k.s.violate("node %d: the log begins after %v with the membership of %v, want that of %v", n.id, b.ID, b.Membership.ID, want)
	case !want.IsZero() && describe(&b.Membership.Membership) != describe(k.membershipIn(h.committed, want)):
		k.s.violate("node %d: the log begins after %v with the membership %v, that of %v is %v", n.id, b.ID,
			describe(&b.Membership.Membership), want, describe(k.membershipIn(h.committed, want)))
	}
}
