package simulation

import (
	"slices"
	"time"
)

// slowRestore is long enough for a follower to ask for another snapshot meanwhile, and to get it.
const slowRestore = 3 * time.Second

// spendRestoreTime runs the rest of the cluster, and the node's own rounds, while its state machine
// is in Restore. The applier must not be entered again meanwhile, not even by a timer that an
// earlier load has left.
func (n *node) spendRestoreTime() {
	if n.load.restore == 0 {
		return
	}
	n.load.busy, n.load.restoring = true, true
	n.s.pass(n.load.restore)
	n.load.busy, n.load.restoring = false, false
}

// catchUpAfterSlowRestore pauses a follower's state machine until it needs a snapshot. Its Restore
// is slow but its Apply is fast, so it must then catch up although the writes go on.
func (s *run) catchUpAfterSlowRestore() {
	if !s.shape.overloads || s.over() {
		return
	}
	l := s.leader()
	if l == nil {
		return
	}
	i := slices.IndexFunc(s.nodes, func(n *node) bool { return n != l && s.member(n) && !n.witness })
	if i < 0 {
		return
	}
	slow, vote := s.nodes[i], l.status.Vote
	slow.load = load{hangs: s.now + int64(2*time.Second), entry: time.Microsecond, restore: slowRestore}
	c := s.startCrowd(l, capacity/2, 1)
	s.pass(2 * time.Second)

	// The follower must pass an entry that was committed a moment ago. A snapshot is not enough
	// for that, since it is older than the Restore that loads it.
	caughtUp := func() bool { return slow.appliedTo()+capacity/4 >= l.out.Commit }
	s.within(5*slowRestore, caughtUp)
	if s.failure == nil && !caughtUp() && l.leads() && l.status.Vote == vote {
		s.violate("node %d never catches up, because its Restore is slow", slow.id)
	}
	c.over = true
	slow.free()
	s.await("equal states after a slow Restore", s.settled)
	s.finally()
}
