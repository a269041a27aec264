package simulation

import (
	"slices"

	"github.com/millrace/millrace/codec"
)

// abandonLog restores all voters but one while that one is down, and lets them commit other
// entries. Then all start together. The one that was down says that the others have lost entries,
// but they must elect one of themselves. It reports whether the cluster was fit for this.
func (s *run) abandonLog(l *node, followers []*node, m *codec.Membership) bool {
	away, restored := followers[0], append(slices.Clone(followers[1:]), l)
	isRestored := func(id codec.NodeID) bool { return slices.Contains(restored, s.node(id)) }
	special := func(n codec.Node) bool { return (n.Witness && n.ID == away.id) || !m.IsVoter(n.ID) }
	if len(s.groups) > 1 || slices.ContainsFunc(m.Nodes, special) || !elects(m, isRestored) || !writes(m, isRestored) {
		return false
	}
	for _, n := range restored {
		n.image = nil
		n.takeImage()
	}
	if slices.ContainsFunc(restored, func(n *node) bool { return !n.image.isOf(n.host) }) {
		return false
	}
	r := s.faults.rolls[ClassSetBack]
	crashAll := func() {
		// A restart that an earlier fault has scheduled may come during the wait.
		for !s.over() && slices.ContainsFunc(s.nodes, func(n *node) bool { return n.up }) {
			for _, n := range s.nodes {
				n.crash(r, false)
			}
			gone := false // their packets
			s.after(2*s.shape.timeout, func() { gone = true })
			s.loop(func() bool { return gone })
		}
	}
	start := func(nodes ...*node) {
		for _, n := range nodes {
			n.start()
		}
	}
	all := append(slices.Clone(restored), away)
	for range 4 { // the log that is given up gets greater terms than the other will
		crashAll()
		start(all...)
		s.await("equal logs after all nodes crashed", s.settled)
		if s.over() {
			return true
		}
	}
	if slices.ContainsFunc(restored, func(n *node) bool { return !n.image.isOf(n.host) }) {
		return true
	}
	crashAll()
	end := away.ghost.mem.last()
	for _, n := range restored {
		n.restoreWithLoss()
	}
	start(restored...)
	var leader *node
	led := func() bool {
		i := slices.IndexFunc(restored, func(n *node) bool { return n.up && n.leads() && n.status.Established })
		if i >= 0 {
			leader = restored[i]
		}
		return i >= 0
	}
	if s.within(20*s.shape.timeout, led); !led() {
		return true
	}
	for range 20 {
		if led() {
			s.workload.submit(leader, s.workload.add(op{}))
		}
		s.within(s.shape.timeout/4, func() bool { return false })
	}
	crashAll()
	start(restored...)
	start(away)
	s.within(s.shape.timeout/10, func() bool { return false })

	// Only a node that knows of a commit at that index can tell from the other's report alone.
	unaware := func(n *node) bool {
		return !n.up || n.status.Commit < end.Index || n.status.Purged.Index >= end.Index || n.ghost.mem.holds(end)
	}
	if slices.ContainsFunc(restored, unaware) {
		return true
	}
	if s.within(2*healTimeouts*s.shape.timeout, led); !led() {
		s.violate("the voters elect nobody after node %d has returned with a log that they gave up%s", away.id, s.describeNodes())
	}
	return true
}
