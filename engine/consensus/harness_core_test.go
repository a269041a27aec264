package consensus

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// testCore drives one core step by step.
type testCore struct {
	t    *testing.T
	c    *Core
	now  Instant
	out  Output
	node codec.NodeID
}

func by(term codec.Term, node codec.NodeID) codec.LeaderID {
	return codec.LeaderID{Term: term, Node: node}
}

func asked(term codec.Term, node codec.NodeID) codec.Vote { return codec.Vote{Leader: by(term, node)} }

func won(term codec.Term, node codec.NodeID) codec.Vote {
	return codec.Vote{Leader: by(term, node), Committed: true}
}

func at(term codec.Term, node codec.NodeID, index codec.Index) codec.LogID {
	return codec.LogID{Leader: by(term, node), Index: index}
}

// first is the log id of the initial membership entry in every log of the tests.
var first = codec.LogID{Index: 1}

// logOf returns a log with the membership, then one entry per frame for each given leadership.
func logOf(vote codec.Vote, m *codec.Membership, leaders ...codec.LeaderID) codec.LogState {
	st := codec.LogState{Vote: vote}
	if m == nil {
		return st
	}
	add := func(leader codec.LeaderID, kind codec.EntryKind) {
		st.Frames = append(st.Frames, codec.FrameMeta{
			Group: testGroup, Leader: leader, First: codec.Index(len(st.Frames) + 1), Count: 1, Kind: kind, Size: 100,
		})
	}
	add(codec.LeaderID{}, codec.EntryMembership)
	st.Memberships = []codec.MembershipRecord{{ID: first, Membership: *m}}
	for _, leader := range leaders {
		add(leader, codec.EntryNormal)
	}
	return st
}

func repeat(leader codec.LeaderID, n int) []codec.LeaderID {
	var out []codec.LeaderID
	for range n {
		out = append(out, leader)
	}
	return out
}

func open(t *testing.T, node codec.NodeID, st codec.LogState) *testCore {
	t.Helper()
	c, err := New(testConfig(node), st, 0)
	if err != nil {
		t.Fatal(err)
	}
	return &testCore{t: t, c: c, node: node}
}

func openOf(t *testing.T, node codec.NodeID, mode codec.VoteMode, vote codec.Vote, leaders ...codec.LeaderID) *testCore {
	t.Helper()
	return open(t, node, logOf(vote, testMembership(mode, 3), leaders...))
}

func (l *testCore) step(in Input) *Output {
	l.c.Step(l.now, &in, &l.out)
	keepLease(l.c)
	return &l.out
}

func (l *testCore) wait(d time.Duration) *Output {
	l.now = l.now.Add(d)
	return l.step(Input{Kind: InputTick})
}

// flush completes every write. It returns only the messages that this step sends.
func (l *testCore) flush() *Output { return l.step(Input{Kind: InputFlushed, Seq: l.c.seq}) }

func (l *testCore) hear(from codec.NodeID, m codec.Message) *Output {
	m.Group = testGroup
	return l.step(Input{Kind: InputMessage, Peer: from, Message: m})
}

// frame delivers an append with count normal entries of a leadership after prev.
func (l *testCore) frame(vote codec.Vote, prev codec.LogID, leader codec.LeaderID, count uint32, commit codec.Index) *Output {
	return l.step(Input{
		Kind: InputMessage,
		Peer: vote.Leader.Node,
		Message: codec.Message{
			Kind: codec.MessageAppend, Group: testGroup, Vote: vote, Log: prev, Commit: commit, Stream: 1, Stamp: int64(l.now),
		},
		Frame: codec.FrameMeta{
			Group: testGroup, Leader: leader, First: prev.Index + 1, Count: count, Kind: codec.EntryNormal, Size: 200,
		},
	})
}

func (l *testCore) heartbeat(vote codec.Vote, match codec.LogID, commit codec.Index) *Output {
	return l.hear(vote.Leader.Node, codec.Message{
		Kind: codec.MessageHeartbeat, Vote: vote, Log: match, Commit: commit, Stamp: int64(l.now),
	})
}

func (l *testCore) voteRequest(vote codec.Vote, last codec.LogID) *Output {
	return l.hear(vote.Leader.Node, codec.Message{Kind: codec.MessageVote, Vote: vote, Log: last, Stamp: 5})
}

func (l *testCore) grant(from codec.NodeID, vote codec.Vote) *Output {
	return l.hear(from, codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusOK, Vote: vote})
}

func (l *testCore) ack(from codec.NodeID, status codec.Status, id codec.LogID) *Output {
	return l.hear(from, codec.Message{
		Kind: codec.MessageAppendReply, Status: status, Vote: l.c.vote, Log: id,
		Stream: l.c.peer(from).stream, Stamp: int64(l.now),
	})
}

func (l *testCore) propose(count uint32, size int) *Output {
	return l.step(Input{Kind: InputPropose, Frame: codec.FrameMeta{Count: count, Size: size}})
}

// campaign waits until the node asks for votes, and flushes its vote.
func (l *testCore) campaign() codec.Vote {
	l.t.Helper()
	l.now = l.out.Deadline
	if l.out.Deadline == 0 {
		l.now = l.c.election.deadline
	}
	l.step(Input{Kind: InputTick})
	if l.c.role != Candidate {
		l.t.Fatalf("role %v at the deadline, want candidate", l.c.role)
	}
	vote := l.c.vote
	l.flush()
	return vote
}

// lead makes a node of three the leader with votes of the given peers.
func (l *testCore) lead(peers ...codec.NodeID) {
	l.t.Helper()
	vote := l.campaign()
	for _, peer := range peers {
		l.grant(peer, vote)
	}
	if l.c.role != Leader {
		l.t.Fatalf("role %v after grants of %v, want leader", l.c.role, peers)
	}
}

func (l *testCore) last() codec.LogID { return l.c.log.last }

// only returns the single message of a list.
func (l *testCore) only(sends []Send) codec.Message {
	l.t.Helper()
	if len(sends) != 1 {
		l.t.Fatalf("%d messages, want 1: %+v", len(sends), sends)
	}
	return sends[0].Message
}

func to(sends []Send, peer codec.NodeID, kind codec.MessageKind) []Send {
	var out []Send
	for _, s := range sends {
		if s.To == peer && s.Message.Kind == kind {
			out = append(out, s)
		}
	}
	return out
}

func want[T comparable](t *testing.T, what string, got, want T) {
	t.Helper()
	if got != want {
		t.Fatalf("%s: %v, want %v", what, got, want)
	}
}

// keepLease makes all peers of a leader keep its lease from the start, as package peers would agree
// with them.
func keepLease(c *Core) {
	for i := range c.lead.peers {
		c.lead.peers[i].keepsLease = true
	}
}
