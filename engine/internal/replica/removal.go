package replica

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/event"
)

// removal finds out whether this member was removed. Leaders no longer talk to it then, and it may have missed the entry.
//
// Without a leader, or when its leader refuses it, the member sends a [control.RemovalQuery] to the members that it knows. A node
// replies if its newest committed membership is later and does not contain the member. A node that was added again hears from its
// leader. A leader knows by itself that it has committed its own removal.
//
// If every peer that this member knows has left the group, none can confirm its removal. Their hosts answer [control.GroupGone].
// Once the rest can't elect a leader, the member concludes that it was removed: a later membership with it would have let it hear a
// leader before long.
type removal struct {
	r       *Replica
	next    timer             // when to ask; not set while a leader is heard
	refused consensus.Instant // when the leader last refused this member
	number  uint64            // of the newest query
	gone    []codec.NodeID    // the nodes that have answered it with GroupGone
	removed *RemovedError     // nil as far as this member knows
}

func (x *removal) round() {
	r := x.r
	m := r.core.Membership()
	switch {
	case m == nil || x.hearsLeader():
		x.next = timer{}
		x.removed = nil // it was added again
		return
	case x.removed != nil:
		x.next = timer{}
		return
	case !x.next.set: // most leaders are replaced sooner than that
		x.next = timerAt(r.now.Add(r.cfg.ElectionTimeoutMin))
		return
	case x.next.pending(r.now):
		return
	}
	x.next = timerAt(r.now.Add(r.cfg.ElectionTimeoutMin))
	x.number, x.gone = r.upstream.takeNumbers(1), nil
	committed, _ := r.core.LogIDAt(r.status.Commit)
	query := control.RemovalQuery{
		Query: control.Query{Number: x.number, SentAt: int64(r.now)}, Sender: r.cfg.Node, Vote: r.status.Vote, Committed: committed,
	}
	for _, n := range m.Nodes {
		if n.ID == r.cfg.Node {
			continue
		}
		if !m.IsVoter(r.cfg.Node) { // voters find out by their vote requests that a peer belongs to another cluster
			r.table.Probe(n.ID)
		}
		// The digest lets a peer that never knew this node as a member check that both have the
		// same log. Without that proof it does not confirm a removal.
		r.table.SendDigest(n.ID, committed)
		r.SendControl(n.ID, query)
	}
}

// hearsLeader reports whether a leader sends to this member, and has done so since it last refused it.
func (x *removal) hearsLeader() bool {
	return x.r.core.HearsLeader(max(x.r.now, x.refused.Add(x.r.cfg.ElectionTimeoutMin)))
}

// leaderRefused makes this member ask at once.
func (x *removal) leaderRefused() { x.refused, x.next = x.r.now, timerAt(x.r.now) }

func (x *removal) learn(at codec.LogID, from codec.NodeID) {
	x.removed = &RemovedError{Node: x.r.cfg.Node, LogID: at, Group: x.r.cfg.GroupInErrors}
	x.r.notice(event.NodeRemoved{Membership: at, ToldBy: from})
	x.r.requestRound() // callers no longer wait for a leader
}

func (x *removal) deadline() consensus.Instant { return x.next.deadline() }

// handleRemovalQuery tells a peer that a committed membership does not contain it. It reports whether it did.
func (x *removal) handleRemovalQuery(q control.RemovalQuery) bool {
	r := x.r
	// A membership that is not committed may still be replaced, and the sender would then have
	// given up although it is a member.
	if r.members.uncommitted || !r.table.MayConfirmRemoval(q) {
		return false
	}
	r.SendControl(q.Sender, control.RemovalReply{Query: q.Query, Vote: r.status.Vote, Membership: r.status.MemberAt})
	return true
}

// handleAnswer reports whether the reply to a forwarded proposal answers this member's query, and handles it if so.
func (x *removal) handleAnswer(p *codec.Packet) bool {
	if x.number == 0 {
		return false
	}
	answer, answers := control.DecodeRemovalAnswer(p, x.number)
	switch answer := answer.(type) {
	case control.RemovalReply:
		x.handleRemovalReply(p.Node, answer)
	case control.GroupGone:
		x.handleGroupGone(p.Node)
	}
	return answers
}

func (x *removal) handleRemovalReply(from codec.NodeID, m control.RemovalReply) {
	status, at := &x.r.status, m.Membership
	// The member's own membership may count: a former leader has committed its own removal.
	outdated := (at.Index <= status.Commit && at != status.MemberAt) || at.Index < status.MemberAt.Index
	if !outdated && !x.hearsLeader() && x.removed == nil {
		x.learn(at, from)
	}
}

// goneTimeouts is for how many maximum election timeouts a member hears no leader before it believes that it was removed because others
// have left. That is long enough for a leader to reach a member that has just started.
const goneTimeouts = 5

// AnswerGone returns the answer to a member's query on a host from which the group was removed. It returns false for all other
// packets.
func AnswerGone(p *codec.Packet) (answer codec.Packet, asked bool) {
	query, asked := control.DecodeRemovalQuery(p)
	if asked {
		_, answer = control.Encode(p.Message.Group, p.Node, control.GroupGone{Query: query.Query})
	}
	return answer, asked
}

func (x *removal) handleGroupGone(from codec.NodeID) {
	r := x.r
	if !slices.Contains(x.gone, from) {
		x.gone = append(x.gone, from)
	}
	since := r.silence.leaderlessSince
	longWithoutLeader := since != 0 && r.now >= since.Add(goneTimeouts*r.cfg.ElectionTimeoutMax)
	remains := func(id codec.NodeID) bool { return !slices.Contains(x.gone, id) }
	if x.removed == nil && longWithoutLeader && !consensus.CanElect(r.core.Membership(), remains) {
		x.learn(codec.LogID{}, from)
	}
}
