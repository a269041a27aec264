package simulation

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal/vfs"
)

// Nodes may lose their disk only while the remaining ones can still elect a leader with every
// entry, and commit. The simulator decides that; the nodes don't know it.
//
// Witnesses don't count. Damage hits only bytes that a later record proves to be durable: a lost
// last write looks like a torn one, so a node with a lost last write never starts again. A node
// with a damaged log stays away or repairs itself, and a new id replaces it by a membership change.
// A disk is wiped only if all nodes know its incarnation.

// lost reports whether a node will never count as a member again, or may have a damaged disk.
func (n *node) lost() bool {
	return n.gone || n.wiped || n.fromEarlierCluster || n.disk.damaged || n.disk.givenUp != nil || n.disk.lose || n.disk.stray || n.s.check.onOtherBeginning(n)
}

// mayLose reports whether the group survives the loss of a node.
func (s *run) mayLose(n *node) bool {
	if n.lost() || n.snapshotDamaged || n.catchingUp() || s.check.newest() == nil || s.healing {
		return false
	}
	for _, m := range s.inForce() {
		if !s.survives(m, n) {
			return false
		}
	}
	return true
}

// mayLoseDisk reports whether all groups survive the loss of a host.
func (h *host) mayLoseDisk() bool {
	return !slices.ContainsFunc(h.members, func(n *node) bool { return !n.gone && !n.s.mayLose(n) })
}

// survives reports whether the ordinary members that are not lost, except without, contain both
// quorums of a membership, and of the one after automatic promotions. Witnesses don't count,
// because they may know of entries whose only other copy was lost. Nodes with an obsolete import
// count once they have a snapshot.
func (s *run) survives(m *codec.Membership, without *node) bool {
	for ; m != nil; m = s.promoted(m, without) {
		left := func(id codec.NodeID) bool {
			n := s.node(id)
			if n.life == 0 && len(s.check.imports) > 0 { // it may start with another import
				return false
			}
			return n != without && !isWitness(m, id) && !n.lost() && !n.snapshotDamaged && !n.catchingUp() && !s.check.hasObsoleteImport(n)
		}
		if !elects(m, left) || !writes(m, left) {
			return false
		}
	}
	return true
}

// inForce returns the memberships that may decide now or soon: the newest committed one, later ones
// that were ever written, since a message may bring them back, and requested ones.
func (s *run) inForce() []*codec.Membership {
	k := &s.check
	out := append([]*codec.Membership{k.newest()}, s.admin.wanted...)
	k.open = slices.DeleteFunc(k.open, func(id codec.LogID) bool { return id.Index <= codec.Index(len(k.committed)) })
	for _, id := range k.open {
		out = append(out, k.pasts[id].membership)
	}
	return out
}

// promoted returns the hardest membership to survive after automatic promotions: with those
// learners that don't count. It returns nil if there are none.
func (s *run) promoted(m *codec.Membership, without *node) *codec.Membership {
	next := m.Clone()
	next.Configs = next.Configs[len(next.Configs)-1:]
	c := &next.Configs[0]
	before := len(c.Voters)
	for i := range next.Nodes {
		if n := &next.Nodes[i]; n.Promote && (n.Witness || s.node(n.ID).lost() || s.node(n.ID) == without) {
			n.Promote = false
			c.Voters = append(c.Voters, n.ID)
		}
	}
	if len(c.Voters) == before {
		return nil
	}
	slices.Sort(c.Voters)
	return &next
}

// strikeDisk causes a fault that may cost a node its disk, and reports whether to count it now.
func (f *faults) strikeDisk(c Class, r *rand.Rand, n *node) bool {
	switch {
	case c == ClassReversion:
		return f.revert(r, n)
	case c == ClassSetBack:
		return f.setBack(r, n)
	case c == ClassWipe:
		return f.wipe(r, n)
	case !n.up || !f.s.mayLose(n) || c != ClassSnapshotRot && !n.mayLoseDisk():
		return false
	}
	switch c {
	case ClassSnapshotRot:
		return n.rotSnapshot(r)
	case ClassRot:
		if !n.disk.rot(r) {
			return false
		}
	case ClassLostWrite:
		n.disk.lose = true
	case ClassStrayWrite:
		n.disk.stray = true
	}
	f.s.after(exponential(r, 2*time.Second), func() { f.restartToDetect(r, n) })
	return c == ClassRot // others are counted when they occur
}

// restartToDetect restarts a node with a damaged disk, since it reads all of it only then.
func (f *faults) restartToDetect(r *rand.Rand, n *node) {
	if n.up && n.disk.damaged && !f.s.healing {
		n.crash(r, true)
		n.startLater()
	}
}

// wipe empties the disk of the given node, or of the next suitable one. It returns under its id,
// and all nodes must refuse it, so all must know the old disk.
func (f *faults) wipe(r *rand.Rand, n *node) bool {
	for range f.s.nodes {
		if n.up && f.s.mayLose(n) && f.s.diskKnownToAll(n) {
			break
		}
		n = f.s.next(n)
	}
	if !n.up || !f.s.mayLose(n) || !f.s.diskKnownToAll(n) {
		return false
	}
	n.crash(r, false)
	lostLog := n.ghost.disk.clone()
	n.lostLog, n.ghost = &lostLog, ghost{}
	n.disk.mem, n.incarnation, n.closing, n.wiped = vfs.NewMem(), codec.Incarnation{}, between, true
	n.loseState()
	clear(n.known)
	delete(f.s.check.seen, n.id)
	n.startLater()
	return true
}

// diskKnownToAll reports whether every node knows a node's incarnation, from its membership or
// because it has met the node and remembers that durably. A node that joined later learns it with
// the first membership in which it can decide anything. A founder could decide by the first
// membership, which contains no incarnations.
func (s *run) diskKnownToAll(n *node) bool {
	return !slices.ContainsFunc(s.nodes, func(o *node) bool {
		at := o.ghost.mem.memberAt()
		_, founder := s.shape.membership.Node(o.id)
		if o == n || o.gone || at.IsZero() && !founder {
			return false
		}
		named := codec.Node{}
		if !at.IsZero() {
			named, _ = s.check.membershipIn(o.ghost.mem.entries, at).Node(n.id)
		}
		return named.Incarnation != n.incarnation && (o.known[n.id] != n.incarnation || !named.Incarnation.IsZero())
	})
}

// promised reports whether a node has acknowledged an entry to a leader as durable and not
// truncated it since. What it had before its group was removed counts only for a leader that does
// not know that the node had left.
func (n *node) promised(id codec.LogID, to *node) bool {
	former := n.lostLog != nil && n.lostLog.holds(id)
	return n.ghost.disk.holds(id) || former && (n.leftBy.IsZero() || !to.ghost.mem.holds(n.leftBy))
}
