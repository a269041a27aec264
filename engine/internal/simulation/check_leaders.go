package simulation

import (
	"cmp"
	"math"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// leading is the checker's record of a leadership.
type leading struct {
	since, changed consensus.Instant // start of the leadership, and its last membership change
	first          codec.Index       // its blank entry
	// stamps is when the newest message that each peer has answered was sent.
	stamps map[codec.NodeID]consensus.Instant
	// quorumDue is when to check again whether a quorum answers. grace is extra time for a node
	// that overslept.
	quorumDue, grace consensus.Instant
	// transferEnd is the deadline of a transfer and transferee its target, 0 for none. stoppedEnd
	// is the deadline for blocked proposals, 0 if they are not blocked.
	transferee              codec.NodeID
	transferEnd, stoppedEnd consensus.Instant
	// reads is when the oldest message whose answer can confirm each pending read may be sent. sent
	// is when the newest message was sent.
	reads map[asking][]consensus.Instant
	sent  consensus.Instant
}

// elected checks election safety and leader completeness (Raft figure 3).
func (k *checker) elected(n *node, have *seen) {
	id := n.status.Vote.Leader
	k.s.tracef("node %d leads as %v", n.id, id)
	h := k.historyOf(n)
	if have.ledBefore {
		k.s.counts[CountRestores]++
	}
	if life, led := k.leaders[id]; led && !k.excusesLogID(n, id) {
		k.s.violate("node %d leads again as %v, in life %d after %d", n.id, id, n.life, life)
	}
	if other, led := k.terms[id.Term]; led && other != id && k.s.shape.mode == codec.OneLeaderPerTerm {
		if !k.excusesVote(k.votersOf(id), id.Term) {
			k.s.violate("%v and %v lead in one term", other, id)
		}
	}
	if id.Node != n.id {
		k.s.violate("node %d leads as %v", n.id, id)
	}
	k.leaders[id], k.terms[id.Term] = n.life, id
	if !k.mayLead(n, have) {
		k.s.violate("node %d leads in the membership %v", n.id, describe(have.member))
	}
	own := n.ghost.disk.vote == (codec.Vote{Leader: id})
	granted := func(voter codec.NodeID) bool {
		return voter == n.id && own || slices.Contains(k.granted[id], voter)
	}
	if !elects(have.member, granted) {
		k.s.violate("node %d leads as %v with the votes of %v, its own durable: %v, in the membership %v", n.id, id, k.granted[id],
			own, describe(have.member))
	}
	k.leasesOver(n)
	have.ledBefore = false
	have.lead = leading{since: n.now, first: n.status.LastLog.Index, stamps: map[codec.NodeID]consensus.Instant{},
		reads: map[asking][]consensus.Instant{}}
	// Voters answer a new leader after a sync. Only the time that its own campaign or a late answer
	// took excuses a longer wait, and only for the first answers.
	excused := k.s.shape.slowCampaign(time.Duration(n.now - have.campaignedAt))
	have.lead.quorumDue = n.now.Add(k.s.shape.timeout + excused + have.lateAnswer)
	have.lateAnswer = 0
	clear(n.pipes)
	for i := range n.out.Now {
		k.sends(n, &n.out.Now[i])
	}
	// This log must have every entry committed by a lower leadership, and has them all if it has
	// the last one. It may lack an older entry that a higher leadership committed after this
	// election.
	i, _ := slices.BinarySearchFunc(h.by, id, codec.LeaderID.Compare)
	if i > 0 && !n.ghost.mem.holds(h.committed[i-1].id) && !k.mayLack(n, h, h.committed[i-1]) {
		k.s.violate("leader %v lacks the committed %v, its last entry is %v", id, h.committed[i-1].id, n.ghost.mem.last())
	}
}

// leasesOver checks that no lower leader's read lease is still valid by its own clock after an
// election.
func (k *checker) leasesOver(n *node) {
	for _, o := range k.s.nodes {
		if o != n && o.up && o.leads() && o.status.Vote.Compare(n.status.Vote) < 0 && o.clock.local(k.s.now) < o.status.LeaseUntil {
			k.s.violate("node %d leads as %v while node %d, as %v, answers reads by its lease until %d, now is %d", n.id, n.status.Vote, o.id,
				o.status.Vote, o.status.LeaseUntil, o.clock.local(k.s.now))
		}
	}
}

// mayLead reports whether a node may be elected: an ordinary voter, one of the previous membership
// while it does not know that the newer one is committed (thesis 4.2.2), or a learner that refused
// its vote to a candidate with a shorter log.
func (k *checker) mayLead(n *node, have *seen) bool {
	if have.member == nil || ordinaryVoter(have.member, n.id) {
		return have.member != nil
	}
	if have.learnerMayCampaign && !isWitness(have.member, n.id) {
		return true
	}
	before := n.ghost.mem.memberBefore(1)
	return have.memberAt.Index > have.commit && !before.IsZero() && ordinaryVoter(k.membershipIn(n.ghost.mem.entries, before), n.id)
}

func (k *checker) leading(n *node, have *seen) {
	st, l, m := &n.status, &have.lead, &n.in.Message
	// A late answer counts as of the previous step. The timers are due in the step after the last one;
	// see [checker.timersAfterRound].
	timersRan := !n.in.Late
	if timersRan && have.missedByPause(n) && time.Duration(n.now-have.deadline) > n.s.shape.heartbeat {
		l.grace = max(l.grace, n.now.Add(2*n.s.shape.heartbeat))
		n.waitingSince = min(n.now, n.waitingSince+(n.now-have.deadline)) // a pause is not the disk's fault
	}
	isAnswer := m.Kind == codec.MessageAppendReply || m.Kind == codec.MessageHeartbeatReply
	if n.in.Kind == consensus.InputMessage && isAnswer && m.Vote == st.Vote && m.Stamp == 0 {
		// The peer may have just started, and is about to count.
		l.grace = max(l.grace, n.now.Add(n.s.shape.timeout/2+n.s.shape.heartbeat))
	}
	if n.in.Kind == consensus.InputMessage && m.Status != codec.StatusRefused && m.Vote == st.Vote &&
		(m.Kind == codec.MessageAppendReply || m.Kind == codec.MessageHeartbeatReply) && consensus.Instant(m.Stamp) <= n.now {
		l.stamps[n.in.Peer] = max(l.stamps[n.in.Peer], consensus.Instant(m.Stamp))
	}
	if reply := m.Kind == codec.MessageAppendReply || m.Kind == codec.MessageHeartbeatReply; n.in.Kind == consensus.InputMessage && reply &&
		m.Status != codec.StatusRefused && m.Vote == st.Vote && m.Log.Leader == st.Vote.Leader && m.Log.Index > st.LastLog.Index &&
		n.streams[m.Stream] && k.s.node(n.in.Peer).ghost.disk.holds(m.Log) { // otherwise it is an answer to an earlier life
		k.s.violate("node %d keeps leading as %v, although node %d has %v, which it lacks", n.id, st.Vote, n.in.Peer, m.Log)
	}
	if timersRan {
		k.quorum(n, have)
		k.stall(n)
	}
	k.reads(n, have)
	k.checkTransfer(n, have)
	if n.in.Kind == consensus.InputMessage && m.Kind == codec.MessageAppendReply || n.in.Kind == consensus.InputFlushed {
		k.counts(n, have)
	}
	if have.member.Transient || have.member.IsVoter(n.id) || st.Commit < st.MemberAt.Index || st.Commit < l.first || n.out.Write.Seq != 0 {
		return
	}
	k.s.violate("node %d leads, though it is no voter of the committed membership %v", n.id, describe(have.member))
}

// missedByPause reports whether the process really stood still when its timer was due. The core
// can only infer that.
func (have *seen) missedByPause(n *node) bool { return n.resumedAt >= have.deadline }

// timersAfterRound checks a leader whose round has ended with a late answer. Whatever the member takes
// for late, a timer that is due must not be left for later.
func (k *checker) timersAfterRound(n *node, have *seen) {
	if n.leads() && n.in.Late && n.work.Deadline > n.now && !have.missedByPause(n) {
		k.quorum(n, have)
		k.stall(n)
	}
}

// stall checks that a leader steps down if its disk makes no progress.
func (k *checker) stall(n *node) {
	bound := k.s.shape.diskStall
	if bound > 0 && n.flushedSeq < n.writtenSeq && n.now >= n.waitingSince.Add(bound) {
		k.s.violate("node %d leads although its disk has done nothing for %v, bound %v: write %d of %d, input %d", n.id,
			time.Duration(n.now-n.waitingSince), bound, n.flushedSeq, n.writtenSeq, n.in.Kind)
	}
}

// quorum checks that a leader steps down if no write quorum has answered for the length of a lease.
func (k *checker) quorum(n *node, have *seen) {
	l := &have.lead
	if n.status.Established { // which ends a longer wait for the first answers
		l.quorumDue = min(l.quorumDue, n.now.Add(k.s.shape.timeout))
	}
	if n.now < max(l.quorumDue, l.grace) {
		return
	}
	answered := k.reached(have.member, func(id codec.NodeID) int64 {
		if id == n.id {
			return int64(n.now)
		}
		if at, ok := l.stamps[id]; ok {
			return int64(at)
		}
		return math.MinInt64
	})
	l.quorumDue = max(consensus.Instant(answered), l.since, l.changed).Add(k.s.shape.timeout)
	if n.now >= max(l.quorumDue, l.grace) {
		k.s.violate("node %d leads %v after it last sent what a write quorum of %v answered", n.id,
			time.Duration(n.now-max(consensus.Instant(answered), l.since, l.changed)), describe(have.member))
	}
}

func (k *checker) reached(m *codec.Membership, value func(codec.NodeID) int64) int64 {
	best := int64(math.MinInt64)
	for i := range m.Nodes {
		v := value(m.Nodes[i].ID)
		if v > best && writes(m, func(id codec.NodeID) bool { return value(id) >= v }) {
			best = v
		}
	}
	return best
}

// checkTransfer checks that a transfer ends by its deadline, and blocks proposals for at most the
// minimum election timeout.
func (k *checker) checkTransfer(n *node, have *seen) {
	l, st := &have.lead, &n.status
	switch {
	case st.Transferee == 0:
		l.transferee, l.stoppedEnd = 0, 0
		return
	case n.in.Kind == consensus.InputTransfer && !n.out.Refused:
		l.transferee, l.transferEnd, l.stoppedEnd = st.Transferee, n.now.Add(cmp.Or(n.in.Timeout, k.s.shape.timeout)), 0
	case st.Transferee != l.transferee:
		l.transferee, l.transferEnd, l.stoppedEnd = st.Transferee, n.now.Add(k.s.shape.timeout), 0
	}
	leaves := !have.member.Transient && !have.member.IsVoter(n.id) // which also blocks proposals
	if st.Blocked && !leaves && l.stoppedEnd == 0 {
		l.stoppedEnd = n.now.Add(k.s.shape.timeout)
	}
	if n.in.Kind == consensus.InputPropose && !n.out.Refused {
		k.s.counts[CountMeanwhile]++
	}
	if n.now >= l.transferEnd || l.stoppedEnd != 0 && n.now >= l.stoppedEnd {
		k.s.violate("node %d transfers its leadership to node %d until %d and blocks proposals until %d; now is %d",
			n.id, st.Transferee, l.transferEnd, l.stoppedEnd, n.now)
	}
}

// counts checks that a leader commits as soon as a write quorum of voters has an entry. A peer that
// counts must have the same entry, whatever happened to disks.
func (k *checker) counts(n *node, have *seen) {
	st := &n.status
	k.peers = n.core.Peers(k.peers[:0])
	for _, p := range k.peers {
		// An entry before the log's start counts for nothing: a snapshot replaces that peer's log.
		if p.Node != n.in.Peer || p.Match < max(have.lead.first, st.Purged.Index) || k.s.node(p.Node).witness {
			continue
		}
		ours, theirs := &n.ghost.mem, &k.s.node(p.Node).ghost.disk
		if id := ours.entries[p.Match-1].id; theirs.holds(id) && theirs.chainAt(p.Match) != ours.chainAt(p.Match) {
			k.s.violate("node %d counts %v on node %d, which has another entry under that id", n.id, id, p.Node)
		}
	}
	if st.Commit == st.LastLog.Index {
		return
	}
	index := codec.Index(max(0, k.reached(have.member, func(id codec.NodeID) int64 {
		if id == n.id {
			return int64(st.Flushed.Index)
		}
		for i := range k.peers {
			if p := &k.peers[i]; p.Node == id && !p.Lost {
				return int64(p.Match)
			}
		}
		return 0
	})))
	// A new membership counts from its first answer on.
	if index >= max(have.lead.first, st.MemberAt.Index) && index > st.Commit {
		k.s.violate("node %d does not commit index %d, which a write quorum of %v has; commit is %d", n.id, index, describe(have.member), st.Commit)
	}
}

// noteLateAnswer records how long a heartbeat's answer took that came after the node had stepped
// down.
func (have *seen) noteLateAnswer(n *node) {
	m := &n.in.Message
	isAnswer := n.in.Kind == consensus.InputMessage && m.Kind == codec.MessageHeartbeatReply
	if isAnswer && have.role != consensus.Leader && m.Vote.Leader.Node == n.id && m.Stamp > 0 {
		have.lateAnswer = max(have.lateAnswer, time.Duration(n.now-consensus.Instant(m.Stamp)))
	}
}
