package replica

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/event"
)

// removal finds out whether this member was removed. Leaders no longer talk to it then, and it may
// have missed the entry.
//
// Without a leader, or when its leader refuses it, the member sends a [control.RemovalQuery] to the
// members that it knows. A node confirms the removal if its current membership is committed and
// does not contain the member, which then checks that this membership is not outdated. A node that
// was added again hears from its leader. A leader that has committed its own removal calls
// [removal.learn] without asking.
//
// If every peer that this member knows was removed from the group, none can confirm its removal.
// Their hosts answer [control.GroupGone]. Once the rest can't elect a leader, the member concludes
// that it was removed: a later membership with it would have let it hear a leader before long.
type removal struct {
	r        *common
	members  *members
	silence  *silenceWatch
	upstream *upstream

	// next is when the next query is sent. It is not set while a leader is heard.
	next timer
	// refused is when the leader last refused this member.
	refused consensus.Instant
	// number identifies the newest query.
	number uint64
	// gone has the nodes that have answered that query with [control.GroupGone].
	gone []codec.NodeID
	// removed is set once this member knows that it was removed.
	removed *contract.RemovedError
}

func (rm *removal) round() {
	r := rm.r
	m := r.core.Membership()
	switch {
	case m == nil || rm.hearsLeader():
		rm.next = timer{}
		rm.removed = nil // if it was removed, it has been added again
		return
	case rm.removed != nil:
		rm.next = timer{}
		return
	case !rm.next.set:
		// Wait before the first query, since most leaders are replaced sooner than that.
		rm.next = timerAt(r.now.Add(r.cfg.ElectionTimeoutMin))
		return
	case rm.next.pending(r.now):
		return
	}
	rm.next = timerAt(r.now.Add(r.cfg.ElectionTimeoutMin))
	// The query travels as a forwarded proposal that no leader can append. Its answer looks like the
	// reply to one, so the two must not share a number.
	rm.number = rm.upstream.takeNumbers(1)
	rm.gone = nil
	committed, _ := r.core.LogIDAt(r.status.Commit)
	query := control.RemovalQuery{
		Query:     control.Query{Number: rm.number, SentAt: int64(r.now)},
		Sender:    r.cfg.Node,
		Vote:      r.status.Vote,
		Committed: committed,
	}
	for _, n := range m.Nodes {
		if n.ID == r.cfg.Node {
			continue
		}
		// A voter learns from its vote requests that a peer belongs to another cluster. A learner
		// sends none, so it probes.
		if !m.IsVoter(r.cfg.Node) {
			r.table.Probe(n.ID)
		}
		// The digest lets a peer that never knew this node as a member check that both have the
		// same log. Without that proof it does not confirm a removal.
		r.table.SendDigest(n.ID, committed)
		r.SendControl(n.ID, query)
	}
}

// hearsLeader reports whether a leader sends to this member, and has done so since it last refused
// it.
func (rm *removal) hearsLeader() bool {
	// The core tells whether it heard a leader later than ElectionTimeoutMin before the given time.
	// Asking about that long after the refusal excludes all messages up to the refusal.
	return rm.r.core.HearsLeader(max(rm.r.now, rm.refused.Add(rm.r.cfg.ElectionTimeoutMin)))
}

// leaderRefused makes this member send its query at once.
func (rm *removal) leaderRefused() {
	rm.refused = rm.r.now
	rm.next = timerAt(rm.r.now)
}

// learn records that the membership entry at has removed this member. from is the peer that said
// so, or this node if it committed the entry as the leader. at is zero if the removal was concluded
// from [control.GroupGone] answers.
func (rm *removal) learn(at codec.LogID, from codec.NodeID) {
	rm.removed = &contract.RemovedError{Node: rm.r.cfg.Node, LogID: at, Group: rm.r.cfg.GroupInErrors}
	rm.r.notice(event.Warn("this node was removed from its cluster; "+
		"stop it; to add it again, give it an empty directory and a new ID",
		"peer", from, "entry", at).And(contract.Removed{LogID: at}))
	rm.r.requestRound() // callers no longer wait for a leader
}

func (rm *removal) deadline() consensus.Instant { return rm.next.deadline() }

// handleRemovalQuery tells a peer that a committed membership does not contain it. It reports
// whether it did.
func (rm *removal) handleRemovalQuery(q control.RemovalQuery) bool {
	r := rm.r
	// A membership that is not committed may still be replaced, and the sender would then have
	// given up although it is a member.
	if rm.members.uncommitted || !r.table.MayConfirmRemoval(q) {
		return false
	}
	r.SendControl(q.Sender, control.RemovalReply{
		Query: q.Query, Vote: r.status.Vote, Membership: r.status.MemberAt,
	})
	return true
}

// handleAnswer reports whether the reply to a forwarded proposal answers this member's query, and
// handles it if so.
func (rm *removal) handleAnswer(p *codec.Packet) bool {
	if rm.number == 0 {
		return false
	}
	answer, answers := control.DecodeRemovalAnswer(p, rm.number)
	switch answer := answer.(type) {
	case control.RemovalReply:
		rm.handleRemovalReply(p.Node, answer)
	case control.GroupGone:
		rm.handleGroupGone(p.Node)
	}
	return answers
}

func (rm *removal) handleRemovalReply(from codec.NodeID, m control.RemovalReply) {
	status, at := &rm.r.status, m.Membership
	// A membership that is older than this member's own proves nothing: the member may have been
	// added since. Its own membership counts, since a former leader has committed its own removal.
	outdated := (at.Index <= status.Commit && at != status.MemberAt) ||
		at.Index < status.MemberAt.Index
	if !outdated && !rm.hearsLeader() && rm.removed == nil {
		rm.learn(at, from)
	}
}

// goneTimeouts is how many maximum election timeouts a member must be without a leader before it
// concludes from [control.GroupGone] answers that it was removed. That is long enough for a leader
// to reach a member that has just started.
const goneTimeouts = 5

// AnswerGone returns the answer to a member's query on a host from which the group was removed. It
// returns false for all other packets.
func AnswerGone(p *codec.Packet) (answer codec.Packet, isQuery bool) {
	query, isQuery := control.DecodeRemovalQuery(p)
	if isQuery {
		_, answer = control.Encode(p.Message.Group, p.Node, control.GroupGone{Query: query.Query})
	}
	return answer, isQuery
}

func (rm *removal) handleGroupGone(from codec.NodeID) {
	r := rm.r
	if !slices.Contains(rm.gone, from) {
		rm.gone = append(rm.gone, from)
	}
	since := rm.silence.leaderlessSince
	longWithoutLeader := since != 0 && r.now >= since.Add(goneTimeouts*r.cfg.ElectionTimeoutMax)
	remains := func(id codec.NodeID) bool { return !slices.Contains(rm.gone, id) }
	if rm.removed == nil && longWithoutLeader && !consensus.CanElect(r.core.Membership(), remains) {
		rm.learn(codec.LogID{}, from)
	}
}
