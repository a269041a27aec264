package simulation

import (
	"maps"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/wal/vfs"
	"github.com/millrace/millrace/wal/vfs/vfstest"
)

// Disks restored from an older copy.
//
// With [ClassSetBack] the other members durably have all entries of the node and a vote at least as
// great, so all checks continue and the restore must merely be detected. After the run the leader,
// or another node, of the healthy cluster is usually restored once more.
//
// With [ClassReversion] committed entries and votes may be lost, and two nodes may be restored at a
// time. The checks continue too, with the exceptions in excuses.go. In the end, a node with
// committed entries that the leader lacks must have stopped or be refused, and the others must have
// equal states.

// image is an earlier state of a host's disk, with what its nodes had promised.
type image struct {
	mem     *vfs.Mem
	known   map[codec.NodeID]codec.Incarnation
	closing closing
	nodes   []nodeImage // in the order of the host's
}

type nodeImage struct {
	ghost           ghost
	database        database
	kept            codec.Index
	snapshotDamaged bool
	flippedSnapshot codec.Index
	losses          losses
	voteAtStart     codec.Vote
	life            uint32 // number of the life in which it was taken, as the node counts them
	gone, removed   bool
	tombstone       *codec.Removal
}

// takeImage takes an image of a host's disk, if there is none with the current nodes and
// memberships.
func (h *host) takeImage() {
	if h.up && !h.disk.busy && !h.isImpaired() && !h.image.isOf(h) {
		h.image = h.imageOf(opened)
	}
}

// isImpaired reports whether a host has a node that does not run, or is lost.
func (h *host) isImpaired() bool {
	return slices.ContainsFunc(h.members, func(n *node) bool { return !n.gone && (!n.up || n.lost()) || n.removal != 0 && !n.removed })
}

// imageOf returns an image of a host's disk, whose log ends as how says.
func (h *host) imageOf(how closing) *image {
	x := &image{mem: h.disk.mem.Crash(vfstest.KeepAll()), known: maps.Clone(h.known), closing: how}
	for _, n := range h.members {
		life := uint32(0)
		if !n.gone {
			life = n.metadata.Epoch(n.id).Number
		}
		x.nodes = append(x.nodes, nodeImage{n.ghost.clone(), n.database.clone(), n.snaps.durable, n.snapshotDamaged, n.flippedSnapshot, n.losses, n.voteAtStart, life, n.gone, n.removed, n.tombstone})
	}
	return x
}

// isOf reports whether a host still has the nodes of an image, with the same memberships.
func (x *image) isOf(h *host) bool {
	if x == nil || len(x.nodes) != len(h.members) {
		return false
	}
	for i, n := range h.members {
		if o := &x.nodes[i]; o.gone != n.gone || o.removed != n.removed || o.tombstone != n.tombstone || o.ghost.mem.memberAt() != n.ghost.mem.memberAt() {
			return false
		}
	}
	return true
}

// mayGoBack reports whether a host's image may be restored: each of its nodes permits it, and some
// have another log by now.
func (h *host) mayGoBack(may func(*node) bool) bool {
	if !h.up || h.isImpaired() || !h.image.isOf(h) {
		return false
	}
	older := false
	for i, n := range h.members {
		if !n.gone && !may(n) {
			return false
		}
		older = older || h.image.nodes[i].ghost.mem.last() != n.ghost.mem.last()
	}
	return older
}

func (h *host) restoreImage() {
	x := h.image
	h.restored, h.toldInAnyGroup = true, false
	h.disk.mem, h.known, h.closing, h.image = x.mem.Crash(vfstest.KeepAll()), maps.Clone(x.known), x.closing, nil
	for i, n := range h.members {
		if n.gone {
			continue
		}
		o, promised := &x.nodes[i], n.ghost.disk.clone()
		n.s.tracef("the disk of node %d is restored from %v to %v", n.id, promised.last(), o.ghost.mem.last())
		n.lostLog, n.leftBy, n.ghost = &promised, codec.LogID{}, o.ghost.clone()
		n.losses, n.voteAtStart, n.snaps.durable, n.snapshotDamaged = o.losses, o.voteAtStart, o.kept, o.snapshotDamaged
		n.flippedSnapshot = o.flippedSnapshot
		n.database, n.rolledBack, n.informed = o.database.clone(), true, false
		n.lossesWhileClosed = lostNothing
		delete(n.s.check.seen, n.id)
	}
}

// catchingUp reports whether a restored node has not caught up yet. Until then it votes only for
// nodes that have every entry it may have had.
func (n *node) catchingUp() bool {
	return n.rolledBack && (n.ghost.disk.last().Index < n.lostLog.last().Index || !n.up || n.status.WentBack)
}

// olderDisk returns the given node, or the next one whose host may go back, or nil. It takes images
// of the others.
func (f *faults) olderDisk(n *node, may func(*node) bool) *node {
	for range f.s.nodes {
		if n.mayGoBack(may) {
			return n
		}
		n.takeImage()
		n = f.s.next(n)
	}
	return nil
}

// revert takes an image of a disk or restores one. The node may then break earlier promises.
func (f *faults) revert(r *rand.Rand, n *node) bool {
	if n = f.olderDisk(n, (*node).revertible); n == nil {
		return false
	}
	back := []*host{n.host}
	for _, o := range f.s.nodes { // some runs also restore a second node: of three members, a majority
		if f.s.shape.revertsTwo && o != n && o.up && !o.isImpaired() && o.image.isOf(o.host) && !slices.ContainsFunc(o.members, (*node).leads) {
			back = append(back, o.host)
			break
		}
	}
	for _, o := range back {
		o.crash(r, false)
		o.restoreWithLoss()
		o.startLater()
	}
	return true
}

// revertible reports whether a node's image may be restored: at any moment, unless it is a quorum
// by itself. It could then go on as a second cluster, which the checks can't follow.
func (n *node) revertible() bool {
	m := n.s.check.seen[n.id].member
	return m != nil && !elects(m, oneOf(n.id))
}

// setBack is revert if the others have everything that the node has acknowledged.
func (f *faults) setBack(r *rand.Rand, n *node) bool {
	if n = f.olderDisk(n, (*node).replaceable); n == nil || !n.mayLoseDisk() {
		return false
	}
	f.s.restartWithImage(r, n.host)
	return true
}

// restartWithImage crashes a host and restarts it with its image. A leader returns at once, while
// the others still follow it. Any other node waits for longer than a lease, which it may have
// promised to respect.
func (s *cluster) restartWithImage(r *rand.Rand, h *host) {
	wait := h.s.shape.delay
	if slices.ContainsFunc(h.members, func(n *node) bool { return !n.gone && !n.leads() }) {
		wait = 3 * h.s.shape.timeout
	}
	h.crash(r, false)
	h.restoreImage()
	s.after(wait, h.start)
}

// replaceable reports whether a node's image may be restored although all checks continue: every
// other member durably has its entries and a vote at least as great.
func (n *node) replaceable() bool {
	now := n.s.check.newest()
	last, vote, others := n.ghost.mem.last(), n.ghost.mem.vote, 0
	if now == nil || elects(now, oneOf(n.id)) {
		return false // before a peer can tell it
	}
	for _, o := range n.s.nodes {
		member := slices.ContainsFunc(n.s.inForce(), func(m *codec.Membership) bool {
			if m == nil {
				return false
			}
			_, is := m.Node(o.id)
			return is
		})
		if o == n || o.lost() || !member {
			continue
		}
		if !o.ghost.disk.holds(last) || !o.ghost.disk.vote.Covers(vote, n.s.shape.mode) {
			return false
		}
		if ordinaryVoter(now, o.id) {
			others++
		}
	}
	return others > 0
}

// reuseLogIDs restores the leader of a healthy cluster to a clean close, after only some peers have
// elected it again and received its proposals. The others know nothing of that, and elect it once
// more. In half of the runs it is made to draw the same terms, and so reuses those log ids. It must
// then step down once a peer reports its entries, and that peer must be rejected by name.
func (s *run) reuseLogIDs() {
	l := s.leader()
	if !s.reverts() || s.over() || l == nil || l.disk.busy {
		return
	}
	r := s.faults.rolls[ClassReversion]
	first, second := s.disjointVoters(l)
	if first == nil {
		return
	}
	l.stop()
	l.image, l.restoreLeader = l.imageOf(sealed), true
	if r.IntN(2) == 0 && s.shape.compare == contract.CompareOff { // the states will differ
		l.repeatedTerms, l.repeatsTerms = l.drawTerms(r.Uint64()), true
	}
	s.net.mute = l.id // otherwise its peers would know of the life that it forgets
	defer func() { s.net.mute, l.repeatedTerms = 0, terms{} }()
	write := func(count int) {
		for range count {
			s.workload.submit(l, s.workload.add(op{}))
			if r.IntN(2) == 0 { // the next entry gets a frame of its own
				s.within(time.Millisecond, func() bool { return false })
			}
		}
		s.within(s.shape.timeout/3, func() bool { return false })
	}
	s.cutBetween(append(slices.Clone(first), l), second, 1)
	l.start()
	s.within(4*s.shape.timeout, l.leads)
	leadership := l.status.Vote.Leader
	if l.leads() {
		write(3)
		s.tracef("only node %d and its like have received entries up to %v", first[0].id, first[0].ghost.disk.last())
		l.crash(r, true)
		l.restoreWithLoss()
		s.faults.count(ClassReversion)
		s.cutBetween(append(slices.Clone(second), l), first, 1)
		s.cutBetween(append(slices.Clone(first), l), second, -1)
		s.net.mute = 0
		l.start()
		s.within(4*s.shape.timeout, l.leads)
		if l.leads() && l.status.Vote.Leader == leadership {
			s.counts[CountOutrun]++
		}
		if l.leads() {
			write([]int{3, 3, 4, 0, 1, 2, 5, 6}[r.IntN(8)])
		}
		s.cutBetween(append(slices.Clone(second), l), first, -1)
	} else {
		s.cutBetween(append(slices.Clone(first), l), second, -1)
	}
	s.net.mute, l.repeatedTerms = 0, terms{}
	s.await("equal logs after a leader was outrun", s.settled)
	s.finally()
}

// disjointVoters divides the other nodes into two parts, each of which can elect the leader again
// and commit with it. It returns nils if there are no such parts.
func (s *run) disjointVoters(l *node) (first, second []*node) {
	m := s.check.seen[l.id].member
	alone := elects(m, oneOf(l.id)) || writes(m, oneOf(l.id))
	// Witnesses receive only log ids.
	if alone || !ordinaryVoter(m, l.id) || slices.ContainsFunc(m.Nodes, func(o codec.Node) bool { return o.Witness }) {
		return nil, nil
	}
	suffices := func(part []*node) bool {
		return hasQuorums(m, func(id codec.NodeID) bool {
			return id == l.id || (slices.Contains(part, s.node(id)) && s.member(s.node(id)))
		})
	}
	for _, o := range s.nodes {
		switch {
		case o == l:
		case !suffices(first) && s.member(o) && m.IsVoter(o.id):
			first = append(first, o)
		default:
			second = append(second, o)
		}
	}
	if !suffices(first) || !suffices(second) {
		return nil, nil
	}
	return first, second
}

// rejectedAsDiverged reports whether a node was rejected for its log, and that log really diverged
// from the leader's.
func (s *run) rejectedAsDiverged(n *node) bool {
	l := s.newestLeader()
	return n.refused && l != nil && s.check.contradicts(n, l)
}

// setBackHealthyNode restores a node of a healthy cluster, usually the leader, to a clean close or
// a crash. Peers that have heard from a later life must detect it.
func (s *run) setBackHealthyNode() {
	r := s.faults.rolls[ClassSetBack]
	if !s.faults.on[ClassSetBack] {
		return
	}
	s.await("equal logs before a node is closed", s.settled)
	if s.over() {
		return
	}
	n := s.leader()
	if r.IntN(3) == 0 {
		n = s.nodes[r.IntN(len(s.nodes))]
	}
	if !s.member(n) || n.disk.busy {
		return
	}
	n.image = nil
	if r.IntN(3) > 0 {
		n.stop()
		n.image, n.restoreLeader = n.imageOf(sealed), true
		n.start()
	} else {
		n.takeImage()
	}
	for range 1 + r.IntN(2) {
		s.await("a leader after a node was started again", s.settled)
		s.freshWrite()
		if s.over() {
			return
		}
		if r.IntN(2) == 0 {
			n.stop()
			n.start()
		}
	}
	s.await("equal logs before a node goes back", s.settled)
	if s.over() || !n.mayGoBack(func(o *node) bool { return o.replaceable() && o.s.survives(o.s.check.newest(), o) }) {
		return
	}
	knows, life := map[*node]bool{}, n.image.nodes[slices.Index(n.members, n)].life
	for _, o := range s.nodes {
		knows[o] = o != n && s.member(o) && o.metadata.Epoch(n.id).Number > life
	}
	s.faults.count(ClassSetBack)
	s.restartWithImage(r, n.host)
	s.await("equal logs after a node went back", s.settled)
	if l := s.leader(); s.failure == nil && knows[l] && !n.informed { // others may not have heard from the node yet
		s.violate("node %d has an older copy of its disk, and its leader %d has not noticed", n.id, l.id)
	}
}
