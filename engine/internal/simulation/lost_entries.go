package simulation

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// A healthy cluster loses entries with restored disks, in the ways that rules 7 and 8 of package
// peers promise to survive. So although the restored nodes have an excuse, every later leader must
// have the entry that was acknowledged.

// loseAcknowledged runs one of three cases at the end of a run, then one with an entry that is not
// committed, one with a restored leader, one after a power cut, and one with a group that opens
// late. Some runs give up a log on purpose instead.
func (s *run) loseAcknowledged() {
	if s.trial != nil || slices.Contains(s.opts.Without, ClassSetBack) {
		return
	}
	s.await("equal logs before entries are lost", s.settled)
	if s.over() {
		return
	}
	l, others, m := s.restorable()
	if l == nil {
		return
	}
	if mix(s.seed, 0xaba)%4 == 0 && s.abandonLog(l, others, m) {
		return
	}
	switch s.faults.rolls[ClassSetBack].IntN(3) {
	case 0:
		s.restoreAllFollowers(l, others)
	case 1:
		s.restartAfterToldOfLoss(l, others, m)
	default:
		s.restoreAllButOne(l, others, m)
	}
	if !s.over() && s.settled() {
		s.restoreBeforeCommit()
	}
	if !s.over() && s.settled() {
		s.restoreLeaderBesideLaggards()
	}
	if !s.over() && s.settled() {
		s.restoreAfterPowerCut()
	}
	if !s.over() && s.settled() {
		s.openAfterHostWasTold()
	}
}

// restorable returns the leader of a settled cluster, the other voters and the membership, or nils
// if the cases don't apply to them.
func (s *run) restorable() (l *node, others []*node, m *codec.Membership) {
	l = s.leader()
	m = s.check.seen[l.id].member
	for _, member := range m.Nodes {
		n := s.node(member.ID)
		switch {
		case !m.IsVoter(n.id):
		case !s.member(n) || n.isImpaired() || n.snapshotDamaged || writes(m, oneOf(n.id)):
			return nil, nil, nil // a restored node waits for a lost voter, and one that commits by itself may have the only copy
		case n != l:
			others = append(others, n)
		}
	}
	return l, others, m
}

// restoreBeforeCommit restores a follower that has acknowledged an entry which is not committed
// yet. The leader stores nothing about such an entry, so only the follower's denial shows the loss.
func (s *run) restoreBeforeCommit() {
	l, followers, m := s.restorable()
	if l == nil || writes(m, oneOf(l.id, followers[0].id)) {
		return
	}
	restored, others, r := followers[0], followers[1:], s.faults.rolls[ClassSetBack]
	restored.image = nil
	restored.takeImage()
	s.cutBetween([]*node{l}, others, 1)
	end := l.status.LastLog.Index
	s.workload.submit(l, s.workload.add(op{}))
	acknowledged := func() bool {
		return l.leads() && slices.ContainsFunc(l.core.Peers(nil), func(p consensus.PeerStatus) bool { return p.Node == restored.id && p.Match > end })
	}
	s.within(s.shape.timeout/2, acknowledged)
	if acknowledged() && !restored.unfitForRestore(l) {
		restored.crash(r, false)
		restored.restoreWithLoss()
		restored.start()
	}
	s.cutBetween([]*node{l}, others, -1)
	s.await("equal logs after a follower lost an entry that it had acknowledged before the commit", s.settled)
}

// restoreAllButOne restores the leader and all followers but one from copies that were made while
// they ran. Nobody can prove that, but the one that is left knows the entry to be committed.
func (s *run) restoreAllButOne(l *node, followers []*node, m *codec.Membership) {
	intact, restored := followers[0], append(followers[1:], l)
	if isWitness(m, intact.id) {
		return
	}
	entry, ok := s.writeAfterImages(l, restored)
	s.within(s.shape.timeout, func() bool { return !ok || intact.status.Commit >= entry.Index })
	if !ok || intact.status.Commit < entry.Index {
		return
	}
	r := s.faults.rolls[ClassSetBack]
	for _, n := range restored {
		n.crash(r, false)
		n.restoreWithLoss()
	}
	s.within(4*s.shape.timeout, func() bool { return false })
	knowsMore := func(n *node) bool { return s.member(n) && n.up && n.status.Commit > intact.status.LastLog.Index }
	onlyLearnerKnows := slices.ContainsFunc(s.nodes, knowsMore)
	for _, n := range restored {
		n.start()
	}
	const although = "all nodes but one, which knew it to be committed, were restored from copies that lack it"
	if !onlyLearnerKnows {
		s.keeps(entry, although)
		return
	}
	s.within(10*s.shape.timeout, func() bool { return s.leadsWithout(entry) != nil }) // the voters may rightly elect nobody
	if n := s.leadsWithout(entry); n != nil {
		s.violate("node %d leads without %v, which was acknowledged; %s", n.id, entry, although)
	}
}

// restoreAllFollowers restores every follower from a copy that was made while it ran. The leader
// runs on, but has stepped down by the time they return, so only what it has stored can tell them.
func (s *run) restoreAllFollowers(l *node, followers []*node) {
	entry, ok := s.writeAfterImages(l, followers)
	if !ok {
		return
	}
	r := s.faults.rolls[ClassSetBack]
	for _, n := range followers {
		n.crash(r, false)
		n.restoreWithLoss()
	}
	s.within(8*s.shape.timeout, func() bool { return false })
	for _, n := range followers {
		n.start()
	}
	s.keeps(entry, "all followers were restored from copies that lack it")
}

// restartAfterToldOfLoss commits an entry with as few followers as possible, and restores one of
// them. Once that one knows, the other holders fall silent and it restarts. It must not help to
// elect a node without the entry.
func (s *run) restartAfterToldOfLoss(l *node, followers []*node, m *codec.Membership) {
	holders, followers := s.splitAtQuorum(l, followers, m)
	if len(followers) == 0 {
		return
	}
	restored := holders[len(holders)-1]
	s.cutBetween(holders, followers, 1)
	entry, ok := s.writeAfterImages(l, []*node{restored})
	r := s.faults.rolls[ClassSetBack]
	if ok {
		s.net.starved = restored.id
		restored.crash(r, false)
		restored.restoreWithLoss()
		restored.start()
		s.within(4*s.shape.timeout, func() bool { return restored.informed && !restored.disk.busy })
	}
	s.cutBetween(holders, followers, -1)
	s.net.starved = 0
	if !ok || !restored.informed || restored.disk.busy {
		return
	}
	silent := holders[:len(holders)-1]
	s.cutBetween(silent, append(followers, restored), 1)
	restored.crash(r, r.IntN(2) == 0)
	restored.start()
	s.within(10*s.shape.timeout, func() bool { return s.leadsWithout(entry) != nil })
	s.cutBetween(silent, append(followers, restored), -1)
	s.keeps(entry, "a node that was told that it had lost it was restarted")
}

// restoreLeaderBesideLaggards commits an entry with as few followers as possible, and restores the
// leader. Once they have told it of the entry, they fall silent. The other nodes never had the
// entry and would vote for the restored one, so that must refuse to lead.
func (s *run) restoreLeaderBesideLaggards() {
	l, followers, m := s.restorable()
	if l == nil {
		return
	}
	holders, laggards := s.splitAtQuorum(l, followers, m)
	if len(laggards) == 0 {
		return
	}
	intact := holders[1:]
	// A witness knows of the entry, but has no copy to give to the others.
	if !slices.ContainsFunc(intact, func(n *node) bool { return !isWitness(m, n.id) }) {
		return
	}
	s.cutBetween(holders, laggards, 1)
	entry, ok := s.writeAfterImages(l, []*node{l})
	known := func() bool { return ok && intact[0].status.Commit >= entry.Index }
	s.within(s.shape.timeout, func() bool { return !ok || known() })
	if !known() {
		s.cutBetween(holders, laggards, -1)
		s.await("equal logs after some followers were cut off", s.settled)
		return
	}
	l.crash(s.faults.rolls[ClassSetBack], false)
	l.restoreWithLoss()
	l.start()
	told := func() bool { return l.up && l.member.PublishedStatus().Floor.Entry.Compare(entry) >= 0 }
	s.within(4*s.shape.timeout, told)
	s.cutBetween(holders, laggards, -1)
	if !told() { // a laggard may rightly get its vote
		return
	}
	rest := append(laggards, l)
	s.cutBetween(intact, rest, 1)
	s.within(6*s.shape.timeout, func() bool { return s.leadsWithout(entry) != nil })
	s.cutBetween(intact, rest, -1)
	s.keeps(entry, "the leader was restored from a copy that lacks it, and was told that it is committed")
}

// restoreAfterPowerCut commits an entry with as few followers as possible. All nodes then lose
// their power, so the leader stores nothing about that, and those followers are restored.
//
// If the leader returns with the others, they must wait for its answer. If it returns late, the
// copies are a few epochs old: the laggards can prove that, and every restored node must wait for
// it.
func (s *run) restoreAfterPowerCut() {
	l, followers, m := s.restorable()
	if l == nil {
		return
	}
	holders, laggards := s.splitAtQuorum(l, followers, m)
	if len(laggards) == 0 {
		return
	}
	restored, r := holders[1:], s.faults.rolls[ClassSetBack]
	returnsLate := r.IntN(2) == 0
	for _, n := range restored {
		n.image = nil
		n.takeImage()
	}
	if returnsLate && !s.outliveImages(restored, followers[len(restored):]) {
		return
	}
	s.cutBetween(holders, laggards, 1)
	entry, ok := s.writeTo(l, restored)
	s.cutBetween(holders, laggards, -1)
	if !ok || !l.ghost.disk.holds(entry) { // the followers may be a quorum without the leader
		return
	}
	running := slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return !n.up })
	for _, n := range running {
		n.crash(r, false)
	}
	for _, n := range restored {
		n.restoreWithLoss()
	}
	l.restoreLeader = false // or it would be elected before any other node campaigns
	for _, n := range running {
		if n != l {
			n.start()
		}
	}
	if returnsLate {
		s.within(10*s.shape.timeout, func() bool { return s.leadsWithout(entry) != nil })
	}
	l.start()
	s.keeps(entry, "all nodes lost their power, and the followers that had it were restored")
}

// outliveImages writes until all laggards remember a later epoch than the images of some nodes
// have.
func (s *run) outliveImages(copied, laggards []*node) bool {
	was := map[*node]uint32{}
	for _, n := range copied {
		was[n] = n.metadata.DiskEpoch()
	}
	for range 3 {
		s.freshWrite()
		s.within(10*s.shape.timeout, func() bool { return false })
	}
	s.await("equal logs after some epochs", s.settled)
	for _, n := range copied {
		for _, o := range laggards {
			if !s.over() && o.metadata.Epochs(n.id, 1).Yours.Number <= was[n] {
				s.violate("node %d remembers no epoch of node %d after %d, although the log has grown", o.id, n.id, was[n])
			}
		}
	}
	return !s.over()
}

// splitAtQuorum returns the leader with as few followers as it needs to commit, and all other
// nodes. If it needs every follower, there are no others.
func (s *run) splitAtQuorum(l *node, followers []*node, m *codec.Membership) (holders, others []*node) {
	holders = []*node{l}
	holds := func(id codec.NodeID) bool { return slices.Contains(holders, s.node(id)) }
	for len(followers) > 0 && !writes(m, holds) {
		holders, followers = append(holders, followers[0]), followers[1:]
	}
	if len(followers) == 0 {
		return holders, nil
	}
	for _, n := range s.nodes { // a learner must not get the entry either, since it could pass it on
		if !m.IsVoter(n.id) {
			followers = append(followers, n)
		}
	}
	return holders, followers
}

// writeAfterImages takes images of running nodes, and then has the leader acknowledge an entry that
// all of them hold.
func (s *run) writeAfterImages(l *node, nodes []*node) (entry codec.LogID, ok bool) {
	for _, n := range nodes {
		n.image = nil
		n.takeImage()
	}
	return s.writeTo(l, nodes)
}

// writeTo has the leader acknowledge an entry that some nodes with images hold.
func (s *run) writeTo(l *node, nodes []*node) (entry codec.LogID, ok bool) {
	number, leadership := s.workload.add(op{}), l.status.Vote
	s.workload.submit(l, number)
	allHold := func() bool {
		o := &s.workload.ops[number]
		return o.outcome == acked && !slices.ContainsFunc(l.core.Held(), func(held consensus.Held) bool {
			return held.Index < o.at.index && slices.Contains(nodes, s.node(held.Node))
		})
	}
	s.within(s.shape.timeout, allHold)
	unfit := func(n *node) bool { return n.unfitForRestore(l) }
	if s.failure != nil || !allHold() || l.status.Vote != leadership || slices.ContainsFunc(nodes, unfit) {
		return codec.LogID{}, false
	}
	s.counts[CountOutlasted]++
	return l.ghost.mem.entries[s.workload.ops[number].at.index-1].id, true
}

// unfitForRestore reports whether a node has no usable image, or its leader remembers no epoch by
// which to notice a restore.
func (n *node) unfitForRestore(l *node) bool {
	return !n.image.isOf(n.host) || n.isImpaired() || l.metadata.Epoch(n.id).Number == 0
}

// cutBetween cuts all links between two sets of nodes, or restores them if by is -1.
func (s *run) cutBetween(some, others []*node, by int) {
	for _, a := range some {
		for _, b := range others {
			s.net.link(a.id, b.id).cuts += by
			s.net.link(b.id, a.id).cuts += by
		}
	}
}

// leadsWithout returns a leader that lacks an entry, or nil.
func (s *run) leadsWithout(entry codec.LogID) *node {
	for _, n := range s.nodes {
		if n.leads() && !n.ghost.mem.holds(entry) {
			return n
		}
	}
	return nil
}

// keeps expects the cluster to recover, and no node to lead without an acknowledged entry
// meanwhile.
func (s *run) keeps(entry codec.LogID, although string) {
	lifts, strayFloor := s.counts[CountLifts], false
	s.await("equal logs after "+although, func() bool {
		strayFloor = strayFloor || slices.ContainsFunc(s.nodes, func(n *node) bool { return n.up && s.hasFloorOfStray(n) })
		if n := s.leadsWithout(entry); n != nil {
			s.violate("node %d leads without %v, which was acknowledged; %s", n.id, entry, although)
		}
		return s.settled()
	})
	// A learner with files of an earlier cluster may be the one that gives the entry back. The
	// simulator can't follow its leadership, which says nothing of the cluster. If it has set a
	// floor, only an operator can lift that.
	if (s.abandoned != LimitNone && s.abandoned != LimitStrayLeader) || (s.counts[CountLifts] > lifts && !strayFloor) {
		s.violate("the cluster does not recover after entry %v was lost; %s%s", entry, although, s.describeNodes())
	}
}
