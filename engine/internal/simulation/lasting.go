package simulation

import (
	"cmp"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
)

// The second ending of a run heals only a core of hosts, which is a quorum in every group. The other
// hosts keep their faults for ever; see lasting_faults.go. The core must take writes all the same.
// TigerBeetle's simulator tests liveness this way.

const (
	// firstWriteTimeouts is the number of maximum election timeouts within which a core must commit.
	// It has room for a turn at the start, one for a longer log, a stalled leader and a few elections.
	firstWriteTimeouts = 20
	// outageShareMax is the part of the time after that which may be without writes. A watch ends
	// once that holds, after watchedTimeoutsMin at the earliest. It may take longer, since leaders
	// need a few attempts to give up on a faulty node of higher priority.
	outageShareMax                         = 0.5
	watchedTimeoutsMin, watchedTimeoutsMax = 30, 90
	// patienceTimeouts is how long an outage must last before the exceptions are considered.
	patienceTimeouts = 3
)

// core is the set of hosts that are healed.
type core map[codec.NodeID]bool

// String lists the hosts.
func (c core) String() string { return fmt.Sprint(slices.Sorted(maps.Keys(c))) }

// endure ends the faults of a core, and expects each group to commit while the others go on.
func (s *cluster) endure() {
	if s.over() {
		return
	}
	r := stream(s.opts.Seed, streamLasting)
	s.endFaults()
	healed := s.drawCore(r)
	if len(healed) == len(s.hosts) {
		return
	}
	s.tracef("faults go on outside the core %v", healed)
	s.lasting = &lasting{s: s, r: r}
	defer s.lasting.end()
	if r.IntN(2) == 0 {
		s.cutAllPower(r)
	}
	for _, h := range s.hosts {
		if !healed[h.id] {
			s.lasting.strike(h)
		}
	}
	var watches []*watch
	for _, g := range s.groups {
		watches = append(watches, g.watchWrites(healed))
	}
	s.loop(func() bool { return !slices.ContainsFunc(watches, (*watch).goesOn) })
}

// drawCore leaves out hosts while the rest is a quorum, often beginning with a leader.
func (s *cluster) drawCore(r *rand.Rand) core {
	healed, order := core{}, slices.Clone(s.hosts)
	for _, h := range s.hosts {
		healed[h.id] = true
	}
	r.Shuffle(len(order), func(i, j int) { order[i], order[j] = order[j], order[i] })
	if l := s.groups[r.IntN(len(s.groups))].newestLeader(); l != nil && r.IntN(4) > 0 {
		order = slices.Insert(order, 0, l.host)
	}
	for _, h := range order {
		if !healed[h.id] || h.isGone() {
			continue
		}
		delete(healed, h.id)
		if slices.ContainsFunc(s.groups, func(g *run) bool { return !g.isQuorum(healed) }) {
			healed[h.id] = true
		}
	}
	return healed
}

// isSound reports whether a node belongs to the core, and has its disk.
func (s *run) isSound(healed core, id codec.NodeID) bool {
	n := s.node(id)
	return healed[id] && n != nil && !n.lost() && !s.rejectedAsDiverged(n)
}

// isQuorum reports whether a core can elect one of its nodes and commit, whichever of the
// memberships in force prevails.
func (s *run) isQuorum(healed core) bool {
	sound := func(id codec.NodeID) bool { return s.isSound(healed, id) }
	return !slices.ContainsFunc(s.inForceOrFirst(), func(m *codec.Membership) bool {
		canLead := slices.ContainsFunc(m.Nodes, func(n codec.Node) bool { return sound(n.ID) && ordinaryVoter(m, n.ID) })
		return !canLead || !hasQuorums(m, sound)
	})
}

// inForceOrFirst is [run.inForce], with the first membership while none is committed.
func (s *run) inForceOrFirst() []*codec.Membership {
	all := s.inForce()
	all[0] = cmp.Or(all[0], &s.shape.membership)
	// Where restored disks have lost committed entries, another membership may take their place.
	for _, n := range s.nodes {
		if s.check.excused[PromiseEntry] > 0 && n.up && n.status.MemberAt.Index <= codec.Index(len(s.check.committed)) {
			if at := n.status.MemberAt; at.Index > 0 && s.check.committed[at.Index-1].id != at {
				all = append(all, n.core.Membership())
			}
		}
	}
	return all
}

// cutAllPower restarts all hosts at once, while the leaders have entries that the others lack.
func (s *cluster) cutAllPower(r *rand.Rand) {
	s.tracef("all hosts lose their power")
	for _, g := range s.groups {
		if l := g.newestLeader(); l != nil {
			g.cutBetween([]*node{l}, slices.DeleteFunc(slices.Clone(g.nodes), func(n *node) bool { return n == l }), 1)
			g.workload.submit(l, g.workload.add(op{}))
		}
	}
	s.within(s.groups[0].shape.timeout/2, func() bool { return false })
	for _, h := range s.hosts {
		h.crash(r, false)
	}
	s.endFaults()
}

// watch offers a group writes, and measures for how long it answers none.
//
// Owner: the run.
type watch struct {
	s    *run
	core core
	// open has the writes that have no answer yet.
	open []uint64
	// began is when the watch began. first and last are when the group first and last committed, 0
	// before that.
	began, first, last int64
	// leadership and applied describe the newest leader at the last tick.
	leadership codec.LeaderID
	applied    codec.Index
	// ledSince is when that leadership was first seen.
	ledSince int64
	// outage sums the gaps between writes that were longer than a sound leader needs, except for
	// those in overFlappingLinks.
	outage, overFlappingLinks time.Duration
	done                      bool
}

func (s *run) watchWrites(healed core) *watch {
	w := &watch{s: s, core: healed, began: s.now}
	w.tick()
	return w
}

func (w *watch) goesOn() bool { return !w.done }

// tick judges the group when that is due, and gives each leader a write.
func (w *watch) tick() {
	s := w.s
	interval, longest := s.shape.timeout/2, 2*s.shape.timeout
	commits := w.hasCommitted()
	isKept := commits && w.keptLeaderOverFlappingLinks()
	if commits && w.first == 0 {
		w.first, w.last = s.now, s.now
	}
	gap := time.Duration(s.now - max(w.last, w.began))
	// No node can tell a leader that pauses for less than a timeout from a sound one.
	outage := w.outage
	if w.first != 0 && gap > longest+interval && !isKept {
		outage += gap
	}
	if isKept && gap > longest+interval {
		w.overFlappingLinks += gap
	}
	if commits {
		w.outage, w.last = outage, s.now
	}
	var watched time.Duration
	if w.first != 0 {
		watched = time.Duration(s.now - w.first)
	}
	isTooSlow := outage.Seconds() > outageShareMax*watched.Seconds()
	switch {
	case !commits && gap > patienceTimeouts*longest && w.isExcused():
		w.done = true
	case w.first == 0 && gap > firstWriteTimeouts*longest+s.catchUpTime():
		w.fail(fmt.Sprintf("commits nothing in %d election timeouts", firstWriteTimeouts))
	case watched >= watchedTimeoutsMin*longest && !isTooSlow:
		w.done = true
		if (outage + w.overFlappingLinks).Seconds() > outageShareMax*watched.Seconds() {
			s.counts[CountFlappingLeaders]++
		} else {
			s.counts[CountEndured]++
		}
	case watched >= watchedTimeoutsMax*longest && w.isExcused():
		w.done = true
	case watched >= watchedTimeoutsMax*longest:
		w.fail(fmt.Sprintf("has no writes for %.1f of %d election timeouts", float64(outage)/float64(longest), watchedTimeoutsMax))
	default:
		w.offerWrites()
		s.after(interval, w.tick)
	}
}

// hasCommitted reports whether a write was acknowledged since the last tick, or the same leader has
// applied further entries. The first entries of ever new leaders don't count.
func (w *watch) hasCommitted() bool {
	ops := w.s.workload.ops
	commits := slices.ContainsFunc(w.open, func(number uint64) bool { return ops[number].outcome == acked })
	w.open = slices.DeleteFunc(w.open, func(number uint64) bool { return ops[number].outcome != waiting })
	if l := w.s.newestLeader(); l != nil && l.status.Established {
		commits = commits || (l.status.Vote.Leader == w.leadership && l.appliedTo() > w.applied)
		if l.status.Vote.Leader != w.leadership {
			w.ledSince = w.s.now
		}
		w.leadership, w.applied = l.status.Vote.Leader, l.appliedTo()
	}
	return commits
}

// keptLeaderOverFlappingLinks is called at a commit. It reports whether the same leadership has made
// the previous one, and needs links that come and go. A quorum has then answered it within each
// timeout, and the manual says that it stays.
func (w *watch) keptLeaderOverFlappingLinks() bool {
	l := w.s.newestLeader()
	if l == nil || l.status.Vote.Leader != w.leadership || w.ledSince > w.last {
		return false
	}
	isSteady := func(id codec.NodeID) bool {
		n := w.s.node(id)
		return n == l || (w.s.isSound(w.core, id) && w.s.net.link(l.id, id).cuts+w.s.net.link(id, l.id).cuts == 0)
	}
	othersFlap := slices.ContainsFunc(w.s.nodes, func(n *node) bool { return n.fate.flaps })
	return l.fate.flaps || (othersFlap && !w.core[l.id] && !writes(w.s.check.seen[l.id].member, isSteady))
}

func (w *watch) offerWrites() {
	for _, n := range w.s.nodes {
		if n.leads() && len(n.outstanding) < 8 {
			number := w.s.workload.add(op{})
			w.open = append(w.open, number)
			w.s.workload.submit(n, number)
		}
	}
}

func (w *watch) fail(why string) {
	w.done = true
	w.s.violate("group %d %s, although its core %v is sound%s", w.s.id, why, w.core, w.s.describeNodes())
}

// isExcused reports whether the manual says that the core needs another node, and counts that.
func (w *watch) isExcused() bool {
	need := w.s.needsOutsider(w.core)
	if need != "" {
		w.s.tracef("the core needs another node: %s", need)
		w.s.counts[CountCoreTooSmall]++
	}
	return need != ""
}

// needsOutsider returns the reason for which the manual lets a core wait, or "".
func (s *run) needsOutsider(healed core) string {
	inCore := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return !n.up || !s.isSound(healed, n.id) })
	supplies := func(entry codec.LogID) bool {
		return slices.ContainsFunc(inCore, func(n *node) bool { return n.canSupply(entry) })
	}
	waits := func(n *node) bool {
		status := n.member.PublishedStatus()
		isVoter := slices.ContainsFunc(s.inForceOrFirst(), func(m *codec.Membership) bool { return m.IsVoter(n.id) })
		hasCause := s.hasLostEntries() || s.hasFloorOfStray(n)
		return status.BelowFloor && isVoter && hasCause && (status.Floor.Entry.IsZero() || !supplies(status.Floor.Entry))
	}
	hasState := func(n *node) bool { return n.canSupply(codec.LogID{}) && !n.status.WantsSnapshot }
	// A node without a state can't send the snapshot that stands for its purged entries.
	isCutOff := func(n *node) bool {
		return slices.ContainsFunc(inCore, func(o *node) bool {
			return o.status.WantsSnapshot && o.status.LastLog.Compare(n.status.LastLog) > 0 && !n.core.Holds(o.status.Purged) &&
				n.status.Purged.Index < o.status.Purged.Index
		})
	}
	switch {
	case !s.isQuorum(healed):
		return "a change of the membership has taken its quorum"
	case s.limitReached() != LimitNone:
		return s.limitReached().String()
	case !slices.ContainsFunc(inCore, hasState):
		return "none of its voters has a membership and a state" // docs/operations.md, "Damaged snapshots"
	case !slices.ContainsFunc(inCore, func(n *node) bool { return hasState(n) && !isCutOff(n) }):
		return "its voters with a state lack entries that the others have purged" // the same section
	case slices.ContainsFunc(inCore, func(n *node) bool { return n.witness && !supplies(n.status.LastLog) }):
		return "a witness has an entry that its voters lack" // engine.Config.Witness
	case slices.ContainsFunc(inCore, waits):
		return "a floor waits for its operator" // docs/operations.md, "Older copies"
	}
	return ""
}

// hasLostEntries reports whether any disk of the group was restored.
func (s *run) hasLostEntries() bool {
	return slices.ContainsFunc(s.nodes, func(n *node) bool { return n.restored })
}
