package consensus

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// imported is the log id that stands for an imported state.
func imported(state codec.NodeID) codec.LogID {
	return codec.LogID{Leader: codec.LeaderID{Node: state}, Index: 1}
}

// prepared opens a node that has only an imported state.
func prepared(t *testing.T, node, state codec.NodeID) *testCore {
	id := imported(state)
	l := open(t, node, codec.LogState{Snapshot: codec.LogBase{ID: id, Membership: codec.MembershipRecord{ID: id, Membership: *testMembership(one, 3)}}})
	l.step(Input{Kind: InputTick})
	l.flush()
	want(t, "last", l.last(), id)
	want(t, "vote", l.c.vote, codec.Vote{})
	return l
}

// A node whose imported state no leader has built on joins a cluster that began differently: it
// acknowledges nothing, asks for a snapshot and installs it.
func TestUnusedImportIsReplaced(t *testing.T) {
	for name, probe := range map[string]codec.LogID{"another state": imported(7), "a cluster without one": first, "the first entry is to come": {}} {
		t.Run(name, func(t *testing.T) {
			l := prepared(t, 1, 5)
			leader := won(1, 2)
			out := l.hear(2, codec.Message{Kind: codec.MessageAppend, Vote: leader, Log: probe, Commit: 3, Stream: 1, Stamp: int64(l.now)})
			want(t, "answers", len(to(out.Now, 2, codec.MessageAppendReply))+len(to(out.AfterFlush, 2, codec.MessageAppendReply)), 0)
			want(t, "commit", out.Commit, 1)
			l.flush()
			reply := l.only(l.heartbeat(leader, codec.LogID{}, 3).Now)
			want(t, "wants a snapshot", reply.WantSnapshot, true)
			want(t, "that reaches", reply.Commit, 1)
			base := codec.LogBase{ID: at(1, 2, 3), Membership: codec.MembershipRecord{ID: first, Membership: *testMembership(one, 3)}}
			out = l.install(leader, base)
			want(t, "jumps", out.Write.Jump != nil && out.Install != nil, true)
			want(t, "last", l.last(), at(1, 2, 3))
			want(t, "wants a snapshot", l.c.Status().WantsSnapshot, false)
		})
	}
}

// It keeps its state if both began with the same state, or once a leader has built on its own.
func TestUsedImportStays(t *testing.T) {
	l := prepared(t, 1, 5)
	out := l.hear(2, codec.Message{Kind: codec.MessageAppend, Vote: won(1, 2), Log: imported(5), Stream: 1, Stamp: int64(l.now)})
	want(t, "ack", l.only(out.AfterFlush).Log, imported(5))
	l.frame(won(1, 2), imported(5), by(1, 2), 1, 1)
	l.flush()
	out = l.hear(3, codec.Message{Kind: codec.MessageAppend, Vote: won(2, 3), Log: imported(7), Stream: 1, Stamp: int64(l.now)})
	want(t, "stops", out.Fatal != nil, true)
}

// Of two unused imports the greater one wins, so that a leader can be elected.
func TestUnusedBeginningsElect(t *testing.T) {
	want(t, "less", answerTo(t, prepared(t, 1, 5), imported(7)), codec.StatusOK)
	want(t, "greater", answerTo(t, prepared(t, 1, 7), imported(5)), codec.StatusRefused)
	want(t, "without a state", answerTo(t, prepared(t, 1, 7), first), codec.StatusRefused)
}

// answerTo returns a node's answer to a candidate with this last entry.
func answerTo(t *testing.T, l *testCore, last codec.LogID) codec.Status {
	t.Helper()
	out := l.voteRequest(asked(1, 2), last)
	return l.only(append(out.Now, out.AfterFlush...)).Status
}

// A peer that has acknowledged only the import may come back empty, since that was just a snapshot
// file. It is not taken for an older disk, which would make all groups of its host recover.
func TestPeerMayLoseItsImport(t *testing.T) {
	for name, purged := range map[string]codec.Index{"the leader has it": 1, "the leader has purged it": 2} {
		t.Run(name, func(t *testing.T) {
			l := prepared(t, 1, 5)
			l.lead(2)
			l.flush()
			l.ack(3, codec.StatusOK, imported(5))
			if purged > 1 {
				l.ack(2, codec.StatusOK, l.last())
				l.step(Input{Kind: InputSnapshot, Log: l.last()})
				l.step(Input{Kind: InputPurge, Index: purged})
			}
			want(t, "purged", l.c.Status().Purged.Index, purged)
			want(t, "match", l.peer(3).Match, 1)
			want(t, "held", l.c.Held()[1], Held{Node: 3, Term: l.c.vote.Leader.Term})
			l.step(Input{Kind: InputPeerDown, Peer: 3})
			l.ack(3, codec.StatusConflict, codec.LogID{})
			want(t, "lost", l.peer(3).Lost, false)
			if purged == 1 { // otherwise the peer waits for a snapshot, and is not probed
				want(t, "match", l.peer(3).Match, 0)
			}
		})
	}
}
