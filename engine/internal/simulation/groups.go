package simulation

import (
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/wal"
)

// Several groups on the same hosts. Each has a membership, clients, administrators, faults and
// checks of its own, and a different subset of the hosts. Faults of processes, disks and
// connections strike whole hosts, whichever group draws them.

// addGroup adds a group with a shape of its own, except for what belongs to hosts.
func (s *cluster) addGroup() {
	id := codec.GroupID(len(s.groups) + 1)
	seed := mix(s.opts.Seed, uint64(id))
	h, hosts := drawShape(seed), s.groups[0].shape
	h.timeout, h.heartbeat, h.diskStall = hosts.timeout, hosts.heartbeat, hosts.diskStall
	h.membership = drawSubset(stream(seed, streamGroup), &h.membership, len(hosts.membership.Nodes))
	s.groups[0].shape.events += drawShape(s.opts.Seed).events / 2
	s.groups = append(s.groups, &run{cluster: s, id: id, seed: seed, shape: h})
}

// drawSubset draws another membership with as many voters and learners, on a subset of the given
// number of hosts, or of more if they are too few.
func drawSubset(r *rand.Rand, m *codec.Membership, hosts int) codec.Membership {
	order := r.Perm(max(hosts, len(m.Nodes)))[:len(m.Nodes)]
	slices.Sort(order)
	ids := make([]codec.NodeID, len(order))
	for i, at := range order {
		ids[i] = codec.NodeID(at + 1)
	}
	return firstMembership(r, m.Mode, ids, len(m.Configs[0].Voters))
}

// isOfGroup reports whether a class strikes a single group. All others strike hosts or connections.
func (c Class) isOfGroup() bool {
	return c >= ClassLearner && c <= ClassProgram || c == ClassHang || c == ClassSlow || c == ClassReading || c == ClassSnapshotRot
}

// share adapts the faults of a group that shares its hosts: all groups have the same classes of
// faults that strike hosts, and together as many of them as a single group. Those that empty or
// exchange directories, or change addresses, are left out.
func (f *faults) share() {
	for _, c := range []Class{ClassWipe, ClassLeftover, ClassAddress} {
		f.on[c] = false
	}
	first := &f.s.groups[0].faults
	for c := range ClassEnd {
		if c.isOfGroup() {
			continue
		}
		f.on[c] = first.on[c]
		if _, timed := gaps[c]; timed {
			f.level[c] *= float64(len(f.s.groups))
		}
	}
}

// vacantHost returns a running host without a node of this group, or nil.
func (s *run) vacantHost() *host {
	i := slices.IndexFunc(s.hosts, func(h *host) bool {
		return s.node(h.id) == nil && (h.up || len(h.members) == 0) && !h.disk.damaged && !h.disk.lose && !h.disk.stray
	})
	if i < 0 {
		return nil
	}
	return s.hosts[i]
}

// reopen starts nodes of a running host again. It returns false if the host must restart for that.
func (h *host) reopen(which func(*node) bool) bool {
	for _, n := range h.members {
		if h.mustRestart {
			return false
		}
		if !which(n) {
			continue
		}
		if n.openedIn == h.life {
			h.s.tracef("node %d opens group %d again", n.id, n.s.id)
			n.s.counts[CountReopened]++
		}
		h.open(n)
	}
	return true
}

// remove ends a node, which may return later, and removes its group from the log of a host that
// carries others too. A crash may come before that is durable.
func (n *node) remove() {
	n.s.tracef("node %d removes group %d", n.id, n.s.id)
	n.s.counts[CountForgotten]++
	n.leave()
	n.removal = 1
	if n.mustRestart {
		return // the next start removes it
	}
	n.checkRemoval(n.log)
	if n.rng.IntN(2) == 0 {
		if err := n.tap.log.Close(); err == nil && !n.removed {
			n.s.violate("node %d has closed group %d, whose removal was not reported", n.id, n.s.id)
		}
	}
	if n.rng.IntN(2) == 0 { // otherwise a crash comes first, or the return
		n.registry.Forget(n.s.id)
	}
}

// removeSwitchedOff removes a group that was left in the host's log. It is called when the log
// is about to copy records, so that the removal may share a batch with the group's own.
func (h *host) removeSwitchedOff() {
	for _, n := range h.members {
		if n.gone && n.switchedOff && n.removal == 0 && !h.mustRestart {
			n.switchedOff = false
			n.remove()
			return
		}
	}
}

// checkRemoval checks that a removed group has left only its vote, and removes it if that has not
// happened yet.
func (n *node) checkRemoval(log *wal.Log) {
	if n.removal == 0 {
		return
	}
	n.failed = false
	life := n.host.life
	g, st, err := log.Group(n.s.id, func(seq uint64, err error) { n.flushed(life, seq, err) })
	if err != nil {
		n.s.violate("node %d: %v", n.id, err)
		return
	}
	n.tap.log, n.openedIn = g, life
	lives := uint32(1)
	if n.tombstone != nil {
		lives += n.tombstone.Lives
	}
	vote := n.ghost.mem.vote
	switch x := st.Removed; {
	case x == nil && n.removed, x != nil && x.Lives < lives && n.removed:
		n.s.violate("node %d has forgotten that group %d was removed, and finds %d frames", n.id, n.s.id, len(st.Frames))
	case x == nil || x.Lives < lives:
		if !n.ghost.restart(&st) {
			n.s.violate("node %d finds another log of group %d than before its removal", n.id, n.s.id)
		}
		n.removal = 1
		n.registry.Leave(n.s.id, &st, func(error) {})
		// The commit index stands for one that is still unsaved. It must not follow the removal
		// into the log.
		g.Submit(&codec.LogWrite{Seq: n.removal, Remove: true, Commit: n.ghost.mem.last().Index})
		n.pump()
	case x.Lives != lives || x.Vote != vote || st.Vote != vote || !st.Base.ID.IsZero() || len(st.Frames) > 0 || st.Commit > 0 || st.CleanClose:
		n.s.violate("node %d finds removal %+v of group %d, vote %v, %d frames after %v; its vote was %v", n.id, *x, n.s.id, st.Vote, len(st.Frames), st.Base.ID, vote)
	default:
		n.removed, n.ghost.pending = true, nil
	}
}

// comeBack opens a group again on a running host that removed it, as a new member without a log. It
// returns false if that is impossible now.
func (n *node) comeBack() bool {
	d := n.disk
	if !n.up && n.host.up && n.openedIn == n.host.life && !d.damaged && !d.lose && !d.stray {
		if err := n.tap.log.Close(); err != nil {
			return false
		}
	}
	if n.up || !n.host.up || !n.removed || d.damaged || d.lose || d.stray {
		return false
	}
	n.s.tracef("group %d returns to node %d", n.s.id, n.id)
	n.s.counts[CountReturned]++
	lives := uint32(1)
	if n.tombstone != nil {
		lives += n.tombstone.Lives
	}
	before := n.ghost.mem
	n.tombstone = &codec.Removal{Vote: before.vote, Lives: lives}
	n.former = codec.MaxLogID(n.former, before.last())
	n.lostLog, n.leftBy = &before, n.s.check.newestID()
	n.ghost = ghost{mem: ghostLog{vote: before.vote}, disk: ghostLog{vote: before.vote}}
	n.gone, n.removal, n.removed = false, 0, false
	n.losses, n.voteAtStart = mayHaveLost, before.vote
	n.loseState()
	n.host.open(n)
	return true
}
