package simulation

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/origin"
)

// checker compares all nodes, over all their lives, with Raft's guarantees. Each check looks only
// at what the last event changed. With several leaders per term a leadership is identified by
// (term, node).
//
// Owner: the run.
type checker struct {
	// versions has the one under which each entry was applied.
	versions map[codec.LogID]codec.RuleVersion
	s        *run
	// leaders maps a leader id to the life of its node that led under it, terms a term to its
	// leader, and granted a leader id to the voters known to have voted for it.
	leaders map[codec.LeaderID]int
	terms   map[codec.Term]codec.LeaderID
	granted map[codec.LeaderID][]codec.NodeID
	// pasts maps a log id to its entry and everything before it, as first written on any node.
	pasts map[codec.LogID]past
	// reused has the other entries that restored leaders have written under some of those log ids.
	reused map[codec.LogID][]past
	// digests are the digests of those entries that nodes have sent.
	digests map[naming]uint64
	// imports are the states with which the cluster may begin, by the log id of their membership.
	imports map[codec.LogID]imported
	// history is the one of histories that has grown last. See [checker.historyOf] for that of a
	// node.
	*history
	histories []*history
	// excused is 1 for each promise whose breach was excused.
	excused [PromiseEnd]int
	// open are the written membership entries that may still be committed.
	open []codec.LogID
	seen map[codec.NodeID]*seen

	times entryTimes

	decoded []codec.Entry // scratch space
	peers   []consensus.PeerStatus

	// ledWithoutLease has the leaderships whose followers may elect another node as soon as the
	// process ends.
	ledWithoutLease map[codec.LeaderID]bool
}

// seen is what must not decrease within a life, or ever in the case of the durable vote, and other
// state of the checks for a life.
type seen struct {
	role   consensus.Role
	vote   codec.Vote
	commit codec.Index
	fed    codec.Index
	// lateAnswer excuses the first check of the next leadership's quorum.
	lateAnswer time.Duration
	disk       codec.Vote

	blank     bool // the life began without a membership, so the vote mode was unknown
	memberAt  codec.LogID
	member    *codec.Membership // the membership at memberAt; nil before initialization
	elections uint64
	malformed uint64            // messages that the core has dropped
	deadline  consensus.Instant // returned by the last step
	flushed   uint64            // what was durable then: later flushes may move the deadline without a step
	// ledBefore says that this life may campaign early, and has not led yet.
	ledBefore bool

	// leaseEnd is when the node's promise not to vote ends.
	leaseEnd consensus.Instant
	// learnerMayCampaign says that a candidate with a shorter log asked this learner for its vote
	// since it last heard a leader.
	learnerMayCampaign bool

	// campaignedAt is when the node's newest campaign began.
	campaignedAt consensus.Instant

	lead leading
}

func (k *checker) init(s *run) {
	*k = checker{s: s, leaders: map[codec.LeaderID]int{}, terms: map[codec.Term]codec.LeaderID{},
		granted: map[codec.LeaderID][]codec.NodeID{}, pasts: map[codec.LogID]past{}, digests: map[naming]uint64{}, imports: map[codec.LogID]imported{}, seen: map[codec.NodeID]*seen{},
		reused: map[codec.LogID][]past{}, history: &history{}}
	k.histories = []*history{k.history}
}

// started records a new life. Commit and applied indexes may be lower than before, the vote may
// not.
func (k *checker) started(n *node, state *codec.LogState) {
	st := n.core.Status()
	if n.fromEarlierCluster {
		n.status, k.seen[n.id] = st, &seen{}
		return
	}
	disk := codec.Vote{}
	if have := k.seen[n.id]; have != nil {
		disk = have.disk
	}
	if !st.Vote.Covers(disk, k.s.shape.mode) {
		k.s.violate("node %d starts with vote %v, its durable vote was %v", n.id, st.Vote, disk)
	}
	n.status = st
	have := &seen{role: st.Role, vote: st.Vote, disk: n.ghost.disk.vote, blank: st.MemberAt.IsZero()}
	k.seen[n.id] = have
	if st.Vote.Committed && st.Vote.Leader.Node != n.id {
		have.leaseEnd = n.now.Add(k.s.shape.timeout)
	}
	have.ledBefore = n.restoreLeader && st.Vote.Committed && st.Vote.Leader.Node == n.id
	k.membership(n, have)
	if st.Role == consensus.Leader {
		k.s.violate("node %d starts as a leader", n.id)
	}
}

func (k *checker) step(n *node) {
	st, have := &n.status, k.seen[n.id]
	if x, imported := k.imports[st.MemberAt]; imported && len(n.ghost.mem.entries) == 0 {
		n.ghost.imports(x.entries)
	}
	k.noteBeginning(n)
	n.otherBeginning = n.otherBeginning || k.onUnconfirmedBeginning(n)
	switch {
	case st.Vote.Leader.Term < have.vote.Leader.Term || !st.Vote.Covers(have.vote, k.s.shape.mode):
		k.s.violate("node %d: vote %v after %v", n.id, st.Vote, have.vote)
	case n.out.Commit < have.commit || n.out.Commit != st.Commit:
		k.s.violate("node %d: commit %d, status %d, before %d", n.id, n.out.Commit, st.Commit, have.commit)
	case st.LastLog != n.ghost.mem.last():
		k.s.violate("node %d: last entry %v, written %v", n.id, st.LastLog, n.ghost.mem.last())
	case st.Commit > st.LastLog.Index:
		k.s.violate("node %d: commit %d beyond the last entry %v", n.id, st.Commit, st.LastLog)
	case st.Malformed > have.malformed && !k.mayLookMalformed(n):
		k.s.violate("node %d dropped %d messages as malformed", n.id, st.Malformed)
	case st.Disagreed > 0:
		k.s.violate("node %d dropped %d messages of node %d for its vote mode", n.id, st.Disagreed, st.DisagreedWith)
	case n.out.Refused && (n.out.Reason == nil) != (n.in.Kind == consensus.InputPropose && have.role != consensus.Leader):
		k.s.violate("node %d, %v, refuses input %d: %v", n.id, st.Role, n.in.Kind, n.out.Reason)
	}
	k.hears(n, have)
	k.membership(n, have)
	k.message(n, have)
	if own := st.Vote.Leader.Node == n.id; own && st.Vote.Leader != have.vote.Leader {
		have.campaignedAt = n.now
	}
	led := have.role == consensus.Leader && st.Role == consensus.Leader && have.vote.Leader == st.Vote.Leader
	if st.Role == consensus.Leader && !led {
		k.elected(n, have)
	}
	if st.Commit > have.commit {
		k.commits(n, have.commit, st.Commit, led)
	}
	have.noteLateAnswer(n)
	if st.Role == consensus.Leader {
		k.leading(n, have)
	}
	have.role, have.vote, have.commit = st.Role, st.Vote, st.Commit
	have.malformed = st.Malformed
	have.elections, have.deadline, have.flushed = st.Elections, n.out.Deadline, n.flushedSeq
}

// mayLookMalformed reports whether the message of a step may acknowledge an entry that its leader
// lacks: one of an earlier cluster, of another history or of another import, or one that the leader has
// forgotten.
func (k *checker) mayLookMalformed(n *node) bool {
	if n.in.Kind != consensus.InputMessage {
		return false
	}
	id := n.in.Message.Log
	lost := k.historyWith(id, n) != nil && !k.historyOf(n).has(id)
	otherImport := origin.IsImport(id) && !n.core.Holds(id)
	return k.s.node(n.in.Peer).fromEarlierCluster || lost || otherImport || k.excusesLogID(n, id.Leader)
}

// wrote checks log matching (Raft figure 3). f is the frame with the entries, before the chain of
// the entries before them.
func (k *checker) wrote(n *node, f codec.Frame, before uint64, entries []ghostEntry) {
	for _, e := range entries {
		p, known := k.pastOf(e)
		switch {
		case !known:
			k.pasts[e.id] = k.newPast(n, e, f, before)
		case p.chain == e.chain && p.before == before:
		case e.id.Leader.IsZero() && len(k.s.nodes) == 1 && k.newest() == nil:
			// A lone node that lost its first entry before it was durable is initialized again.
			k.pasts[e.id] = k.newPast(n, e, f, before)
		case k.excusesLogID(n, e.id.Leader):
			k.reused[e.id] = append(k.reused[e.id], k.newPast(n, e, f, before))
			k.times.forget(e.id)
		default:
			k.s.violate("node %d: %v is not the entry, or does not follow the log, that another node wrote under that id", n.id, e.id)
		}
		before = e.chain
	}
	if have := codec.Index(len(n.ghost.mem.entries)) - codec.Index(len(entries)); have < k.seen[n.id].commit {
		k.s.violate("node %d truncates its log to %d, below its commit %d", n.id, have, k.seen[n.id].commit)
	}
}

// newPast checks an entry that is written for the first time, and returns its record.
func (k *checker) newPast(n *node, e ghostEntry, f codec.Frame, before uint64) past {
	p := past{before: before, chain: e.chain, kind: e.kind}
	n.checkAppendsNoCommand(f)
	if e.kind == codec.EntryMembership {
		p.membership = k.proposed(n, e, f)
		k.open = append(k.open, e.id)
	}
	return p
}

// pastOf returns the record of an entry. If that has none, it returns the first one with the
// entry's log id, if any.
func (k *checker) pastOf(e ghostEntry) (past, bool) {
	for _, p := range k.reused[e.id] {
		if p.chain == e.chain {
			return p, true
		}
	}
	p, known := k.pasts[e.id]
	return p, known
}

// membershipIn returns the membership of one of some entries, or nil for the zero log id.
func (k *checker) membershipIn(entries []ghostEntry, id codec.LogID) *codec.Membership {
	if id.IsZero() {
		return nil
	}
	p, _ := k.pastOf(entries[id.Index-1])
	return p.membership
}

// commits checks state machine safety: a committed entry stays at its index on all nodes, and every
// later leader has it. A node that led before the step commits only entries that are durable on a
// write quorum.
func (k *checker) commits(n *node, from, to codec.Index, led bool) {
	if imported := k.importedUpTo(&n.ghost.mem); to <= imported {
		return // the node may still replace its log
	} else if from <= imported {
		from = 0
	}
	h := k.historyOf(n)
	for i := from + 1; i <= to; i++ {
		e := n.ghost.mem.entries[i-1]
		if i <= h.last() && !h.committed[i-1].is(e) {
			if have := h.committed[i-1]; !k.excusesReplacement(have, n.status.Vote.Leader) {
				k.s.violate("node %d commits %v, but another node has committed %v", n.id, e.id, have.id)
				return
			}
			h = k.branch(h, i-1)
		}
		if i > h.last() {
			k.extend(h, e, n.status.Vote.Leader)
		}
	}
	newest := n.ghost.mem.entries[to-1]
	last := newest.id
	if led {
		if last.Leader != n.status.Vote.Leader {
			k.s.violate("node %d as %v commits %v by counting", n.id, n.status.Vote, last)
		}
		k.durable(n, last)
	}
	for _, o := range k.s.nodes {
		later := o.leads() && o.status.Vote.Leader.Compare(h.by[to-1]) > 0
		if later && !o.ghost.mem.holds(last) && k.historyOf(o) == h && !k.mayLack(o, h, newest) {
			k.s.violate("node %d commits %v, which the leader %v lacks, as %v did", n.id, last, o.status.Vote.Leader, h.by[to-1])
		}
	}
}

// extend records that a leadership has committed the next entry of a history.
func (k *checker) extend(h *history, e ghostEntry, by codec.LeaderID) {
	k.history = h
	h.committed, h.by = append(h.committed, e), append(h.by, by)
	if e.kind == codec.EntryMembership {
		h.memberships = append(h.memberships, e.id.Index)
		k.s.tracef("membership of %v is committed: %v", e.id, describe(k.membershipIn(h.committed, e.id)))
	}
	if e.id.Index == 1 {
		k.begins(e.id)
	}
	k.s.note(40, uint64(e.id.Index), e.chain)
}

// durable checks that a write quorum of each config has an entry on disk. A config that the same
// step proposes does not count yet, because a leader commits first.
func (k *checker) durable(n *node, id codec.LogID) {
	m := k.seen[n.id].member
	if n.out.Write.Frame.Kind == codec.EntryMembership {
		m = k.membershipIn(n.ghost.mem.entries, n.ghost.mem.memberBefore(1))
	}
	if !writes(m, func(voter codec.NodeID) bool { return k.s.node(voter).promised(id, n) }) {
		var holders []codec.NodeID
		for _, o := range k.s.nodes {
			if o.promised(id, n) {
				holders = append(holders, o.id)
			}
		}
		k.s.violate("node %d considers %v committed, but it is durable only on %v of %v", n.id, id, holders, describe(m))
	}
}

func (k *checker) disk(n *node) {
	if n.fromEarlierCluster {
		return
	}
	have := k.seen[n.id]
	if v := n.ghost.disk.vote; !v.Covers(have.disk, k.s.shape.mode) {
		k.s.violate("node %d: durable vote %v after %v", n.id, v, have.disk)
	}
	have.disk = n.ghost.disk.vote
}

// feeds checks a frame for an applier: it must contain the next committed entries. Entries that
// change the state machine are compared when applied.
func (k *checker) feeds(n *node, meta *codec.FrameMeta) {
	if n.fromEarlierCluster {
		return
	}
	after := n.fed
	for i := max(meta.First, after+1); i <= meta.Last(); i++ {
		k.passes(n, codec.LogID{Leader: meta.Leader, Index: i}, after)
		after = i
	}
}

// effect checks a change of a state machine: it must have the same state as the others after that
// entry, and must have missed none before.
func (k *checker) effect(n *node, before codec.Index, m *machine) {
	if n.fromEarlierCluster {
		return
	}
	h := k.historyOf(n)
	switch last := len(h.effects) - 1; {
	case m.index > n.fed || m.index <= before:
		k.s.violate("node %d applies index %d after %d, fed %d", n.id, m.index, before, n.fed)
	case last < 0 && before == 0 || last >= 0 && m.index > h.effects[last].index && before == h.effects[last].index:
		h.effects = append(h.effects, effect{m.index, m.hash})
	case h.stateAt(m.index) != effect{m.index, m.hash}:
		k.s.violate("node %d: the state at index %d differs from another node's, or an entry was skipped after %d", n.id, m.index, before)
	}
}

// applied checks that an applier has skipped no entry that changes the state machine.
func (k *checker) applied(n *node) {
	if n.witness || n.fromEarlierCluster || k.hasOnlyImport(n) {
		return // several initial states may still be possible
	}
	if want := k.historyOf(n).stateAt(max(n.appliedTo(), n.machine.resumed)); want != (effect{n.machine.index, n.machine.hash}) {
		k.s.violate("node %d has applied %d, its state is that at %d, want that at %d", n.id, n.appliedTo(),
			n.machine.index, want.index)
	}
}

// passes checks the id of a committed entry that goes to the applier, or that a witness skips.
func (k *checker) passes(n *node, id codec.LogID, after codec.Index) {
	if id.Index != after+1 || id.Index > n.out.Commit || !k.historyOf(n).has(id) {
		k.s.violate("node %d applies or skips %v after index %d, commit %d", n.id, id, after, n.out.Commit)
	}
}

// answered checks an entry whose client gets a success: it is committed, and applied here if this
// node proposed it.
func (k *checker) answered(n *node, id codec.LogID, here bool) {
	if (here && id.Index > n.fed) || k.historyWith(id, n) == nil {
		k.s.violate("node %d answers %v, but the applier has entries up to %d", n.id, id, n.fed)
	}
}

// round checks a node after a round: the order of its indexes, and its limits.
func (k *checker) round(n *node) {
	have := k.seen[n.id]
	if n.appliedTo() > n.fed || n.fed < have.fed || n.fed > n.out.Commit || n.out.Commit > n.status.LastLog.Index {
		k.s.violate("node %d: applied %d after %d, fed %d, commit %d, last entry %v", n.id, n.appliedTo(), have.fed, n.fed,
			n.out.Commit, n.status.LastLog)
	}
	have.fed = n.fed
	k.timersAfterRound(n, have)
	k.checkTimeKept(n)
	k.checkTicks(n)
	g := n.member.Gauges(n.now)
	k.parts(n, [4]int{n.intake.Bytes(), g.OpenBytes + n.applier.QueuedBytes(), g.ForwardedBytes, g.TakenBytes})
	if g.Malformed > n.member.Status().Malformed {
		k.s.violate("node %d gets packets that are not for it", n.id)
	}
}

// parts checks what a node's group holds of the limits that its host's groups share: proposals that
// wait, are not applied, were forwarded, and were taken from other nodes.
func (k *checker) parts(n *node, want [4]int) {
	p := &n.parts
	if got := [4]int{p.Intake.Held(), p.Unapplied.Held(), p.Forwarded.Held(), p.Taken.Held()}; n.queueLimits != nil && got != want {
		k.s.violate("node %d: its group holds %d bytes of the host's limits, and its queues %d", n.id, got, want)
	}
}

// removed checks that a node that stops as removed is not in the membership that it was told of,
// and holds no later one.
func (k *checker) removed(n *node, by codec.LogID) {
	p, written := k.pasts[by]
	member := false
	if p.membership != nil {
		_, member = p.membership.Node(n.id)
	}
	if !written || member || k.historyWith(by, n) == nil {
		k.s.violate("node %d considers itself removed by %v, which is %s", n.id, by, describe(p.membership))
	}
	if at := n.member.Status().MemberAt; at.Index > by.Index {
		k.s.violate("node %d considers itself removed by %v, and holds the membership at %v", n.id, by, at)
	}
}

// newest returns the newest committed membership, or nil.
func (k *checker) newest() *codec.Membership { return k.membershipIn(k.committed, k.newestID()) }

// newestID returns the log id of that membership, or zero.
func (k *checker) newestID() codec.LogID {
	if len(k.memberships) == 0 {
		return codec.LogID{}
	}
	return k.committed[k.memberships[len(k.memberships)-1]-1].id
}

func (k *checker) grants(candidate codec.LeaderID, voter codec.NodeID) {
	if have := k.granted[candidate]; !slices.Contains(have, voter) {
		k.granted[candidate] = append(have, voter)
	}
}
