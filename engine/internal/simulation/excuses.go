package simulation

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
)

// Raft relies on each node's disk for three promises. A disk that is restored from an older copy
// breaks some of them, and the engine can't notice that while other nodes are out of reach
// (docs/operations.md). No check is ever switched off for that. If one fails, the run goes on only
// if a certain node has forgotten the promise that would have prevented it, and something has kept
// it from another node since, or no voter is left with the entry.

// Promise is something that a node can forget with its disk.
type Promise uint8

const (
	// PromiseEntry is to keep an acknowledged entry. Without it, that entry can be replaced
	// although it is committed.
	PromiseEntry Promise = iota
	// PromiseVote is to keep a vote. Without it, that term can have a second leader, and an earlier
	// one can still commit.
	PromiseVote
	// PromiseLogID is a leader's promise to use each log id once. Without it, two logs can differ
	// under the same id. Only a node that was made to draw the same terms again may break it.
	PromiseLogID

	// PromiseEnd is the number of promises.
	PromiseEnd
)

// String says what the node has forgotten.
func (p Promise) String() string {
	return [PromiseEnd]string{"an acknowledged entry", "a vote", "its own leadership"}[p]
}

// lapse is a node's log before and after its disk was restored.
type lapse struct {
	before, after ghostLog
	// faults is the number of faults that had struck by then.
	faults int
	// hindered is set once another node is known to have been out of reach since.
	hindered bool
	// givenUp is the highest floor that an operator has lifted since.
	givenUp codec.LogID
}

func (l lapse) took(e ghostEntry) bool { return l.before.contains(e) && !l.after.contains(e) }

// restoreWithLoss is [host.restoreImage] for a disk whose loss the other nodes may not make up for.
func (h *host) restoreWithLoss() {
	for i, n := range h.members {
		if !n.gone {
			n.lapses = append(n.lapses, lapse{before: n.ghost.mem.clone(), after: h.image.nodes[i].ghost.disk.clone(), faults: n.s.faults.struck()})
		}
	}
	h.restoreImage()
}

// noteHindrances notes whether a restored node may be unable to ask another node what it has lost.
// It is called at each start, and before an excuse.
func (n *node) noteHindrances() {
	s := n.s
	if len(n.lapses) == 0 || s.check.newest() == nil {
		return
	}
	isOutOfReach := func(o *node) bool {
		if _, isMember := s.check.newest().Node(o.id); !isMember {
			return false
		}
		isCut := func(l *link) bool { return l.cuts > 0 || l.clogged > s.now }
		isStuck := !o.up || o.paused > s.now || o.disk.until > s.now
		return o != n && (isStuck || isCut(s.net.link(n.id, o.id)) || isCut(s.net.link(o.id, n.id)))
	}
	for i := range n.lapses {
		l := &n.lapses[i]
		l.hindered = l.hindered || l.faults != s.faults.struck() || slices.ContainsFunc(s.nodes, isOutOfReach)
	}
}

// noteDelay is called with the latency of each message. The manual lets a restored node wait a turn
// for a connected voter, which spans a few round trips of an election timeout each. So only a
// slower link is out of reach.
func (s *cluster) noteDelay(from, to *host, latency time.Duration) {
	if latency <= from.s.shape.timeout/2 {
		return
	}
	for _, g := range s.groups {
		if g.node(from.id) == nil || g.node(to.id) == nil {
			continue
		}
		for _, n := range g.nodes {
			for i := range n.lapses {
				n.lapses[i].hindered = true
			}
		}
	}
}

// forgotEntry reports whether a restore has taken an entry from the node.
func (n *node) forgotEntry(e ghostEntry) bool {
	return slices.ContainsFunc(n.lapses, func(l lapse) bool { return l.took(e) })
}

// forgotVote reports whether a restore has taken the node back to before a vote that it may have
// cast in a term.
func (n *node) forgotVote(term codec.Term) bool {
	return slices.ContainsFunc(n.lapses, func(l lapse) bool {
		before, after := l.before.vote.Leader, l.after.vote.Leader
		return before != after && after.Term <= term && term <= before.Term
	})
}

// forgotLeadership reports whether a restore has taken the node back to before the end of one of
// its leaderships.
func (n *node) forgotLeadership(id codec.LeaderID) bool {
	return id.Node == n.id && slices.ContainsFunc(n.lapses, func(l lapse) bool {
		return l.after.vote.Leader.Term <= id.Term && id.Term <= l.before.vote.Leader.Term
	})
}

// excuse reports whether one of some nodes has broken a promise, and counts that.
func (k *checker) excuse(p Promise, nodes []*node, forgot func(*node) bool) bool {
	i := slices.IndexFunc(nodes, func(n *node) bool {
		n.noteHindrances()
		return forgot(n) && slices.ContainsFunc(n.lapses, func(l lapse) bool { return l.hindered })
	})
	if i < 0 {
		return false
	}
	k.s.tracef("node %d is excused, since it has forgotten %v with its disk", nodes[i].id, p)
	k.excused[p] = 1
	return true
}

// excusesEntry reports whether one of some nodes may have lost an entry. electors are those that have
// voted for a log without it.
func (k *checker) excusesEntry(nodes, electors []*node, e ghostEntry) bool {
	forgot := func(n *node) bool { return n.forgotEntry(e) }
	// A witness can't give the entry back. It only stops elections until an operator gives the entry up.
	isGivenUp := slices.ContainsFunc(nodes, func(n *node) bool {
		return slices.ContainsFunc(n.lapses, func(l lapse) bool { return l.took(e) && e.id.Compare(l.givenUp) <= 0 })
	})
	counts := func(n *node) bool { return !n.witness || !isGivenUp || slices.Contains(electors, n) }
	if slices.ContainsFunc(nodes, forgot) && !k.hasVoterWith(e, counts) {
		k.s.tracef("entry %v is excused, since all voters that had it have lost it", e.id)
		k.excused[PromiseEntry] = 1
		return true
	}
	return k.excuse(PromiseEntry, nodes, forgot)
}

// hasVoterWith reports whether a voter that counts has an entry on its disk. If not, nobody can
// bring it back. A node is a voter if it takes itself for one, or has yet to learn that it is one. A
// running learner will do too, if it knows that the entry is committed. But a group's only voter
// goes on without its learners (docs/operations.md, "Older copies").
func (k *checker) hasVoterWith(e ghostEntry, counts func(*node) bool) bool {
	return slices.ContainsFunc(k.s.nodes, func(n *node) bool {
		have := k.seen[n.id] // nil before its first start
		if have == nil || !counts(n) || !n.ghost.disk.contains(e) {
			return false
		}
		isVoterIn := func(m *codec.Membership) bool { return m != nil && m.IsVoter(n.id) }
		isOnlyVoter := func(o *node) bool { return k.newest() != nil && k.newest().IsOnlyVoter(o.id) }
		tells := n.up && k.s.member(n) && have.commit >= e.id.Index && !slices.ContainsFunc(k.s.nodes, isOnlyVoter)
		return isVoterIn(have.member) || isVoterIn(k.newest()) || tells
	})
}

func (k *checker) excusesVote(nodes []*node, term codec.Term) bool {
	return k.excuse(PromiseVote, nodes, func(n *node) bool { return n.forgotVote(term) })
}

func (k *checker) excusesLogID(n *node, leadership codec.LeaderID) bool {
	if !n.repeatsTerms || !n.forgotLeadership(leadership) {
		return false
	}
	k.excused[PromiseLogID] = 1
	return true
}

// excusesReplacement reports whether an entry may be committed in place of another. Their quorums
// have a node in common, which must have forgotten the first entry, or the vote for one of the two
// leaders.
func (k *checker) excusesReplacement(old ghostEntry, by codec.LeaderID) bool {
	return k.excusesEntry(k.s.nodes, nil, old) || k.excusesVote(k.s.nodes, max(old.id.Leader.Term, by.Term))
}

// mayLack reports whether a leader may lack a committed entry: one of its voters has forgotten the
// entry, or a node has forgotten a vote and could then acknowledge the entry. That is a vote for
// this leader, or for the one whose entries made its log the later one. Or the voters have forgotten
// what committed the entry. The leader then gets a history of its own.
func (k *checker) mayLack(l *node, h *history, e ghostEntry) bool {
	voters := k.votersOf(l.status.Vote.Leader)
	var elected codec.LogID // the end of its log when it was elected
	for _, entry := range l.ghost.mem.entries {
		if entry.id.Leader != l.status.Vote.Leader {
			elected = entry.id
		}
	}
	isLater := elected.Leader.Compare(e.id.Leader) > 0
	forgotVote := func() bool {
		return k.excusesVote(voters, l.status.Vote.Leader.Term) ||
			(isLater && k.excusesVote(k.votersOf(elected.Leader), elected.Leader.Term))
	}
	forgotCommit := func() bool {
		own, ok := k.committedThrough(h, e)
		return isLater && ok && k.excusesEntry(voters, voters, own)
	}
	if !k.excusesEntry(voters, voters, e) && !forgotVote() && !forgotCommit() {
		return false
	}
	k.branch(h, commonPrefix(h.committed, l.ghost.mem.entries))
	return true
}

// committedThrough returns the entry with which a later leader has committed e, if that entry was
// excused and so is in another history. Only that entry kept a rival from winning (Raft 5.4.2).
func (k *checker) committedThrough(h *history, e ghostEntry) (own ghostEntry, ok bool) {
	by := h.by[e.id.Index-1]
	for _, other := range k.histories {
		i := slices.IndexFunc(other.committed, func(c ghostEntry) bool { return c.id.Leader == by })
		if i >= 0 && other.committed[i].id.Index > commonPrefix(h.committed, other.committed) {
			return other.committed[i], true
		}
	}
	return ghostEntry{}, false
}

// votersOf returns a leader and the nodes that are known to have elected it.
func (k *checker) votersOf(leader codec.LeaderID) (voters []*node) {
	if l := k.s.node(leader.Node); l != nil { // imported entries have no leader
		voters = append(voters, l)
	}
	for _, id := range k.granted[leader] {
		voters = append(voters, k.s.node(id))
	}
	return voters
}

// contradicts reports whether the logs of two nodes differ under the same log id, or in an entry
// that is committed. They then refuse each other. Only an excused breach can lead there.
func (k *checker) contradicts(a, b *node) bool { return k.contradictsWith(&a.ghost.mem, a, b) }

// contradicted reports whether that was so before a's disk was restored. Node b goes on saying so
// until it hears of a's new epoch.
func (k *checker) contradicted(a, b *node) bool {
	return a.lostLog != nil && k.contradictsWith(a.lostLog, a, b)
}

func (k *checker) contradictsWith(log *ghostLog, a, b *node) bool {
	ours, theirs := log.entries, b.ghost.mem.entries
	at := commonPrefix(ours, theirs)
	if int(at) == min(len(ours), len(theirs)) {
		return false
	}
	committed := func(n *node) bool { return commonPrefix(k.historyOf(n).committed, n.ghost.mem.entries) > at }
	return ours[at].id == theirs[at].id || (len(k.histories) > 1 && (committed(a) || committed(b)))
}
