package consensus

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// A leader that removed itself before a clean close does not resume, since it is no longer a voter.
func TestRemovedLeaderDoesNotResume(t *testing.T) {
	for _, removed := range []bool{true, false} {
		rest := testMembership(one, 3)
		if removed {
			rest.Nodes, rest.Configs[0].Voters = rest.Nodes[1:], rest.Configs[0].Voters[1:]
		}
		st := logOf(won(1, 1), testMembership(one, 3), by(1, 1))
		st.Frames[1].Kind = codec.EntryMembership
		st.Memberships = append(st.Memberships, codec.MembershipRecord{ID: at(1, 1, 2), Membership: *rest})
		st.Commit, st.CleanClose = 2, true
		cfg := testConfig(1)
		cfg.RestoreLeader = true
		c, err := New(cfg, st, 0)
		if err != nil {
			t.Fatal(err)
		}
		l := &testCore{t: t, c: c, node: 1}
		want(t, "questions", len(l.step(Input{Kind: InputTick}).Now) > 0, !removed)
		l.hear(2, knows(won(1, 1), at(1, 1, 2)))
		out := l.hear(3, knows(won(1, 1), at(1, 1, 2)))
		want(t, "leads", c.role == Leader, !removed)
		want(t, "writes", out.Write.Seq != 0, !removed)
	}
}

// knows returns a voter's answer to the question whether a leadership may be resumed.
func knows(vote codec.Vote, last codec.LogID) codec.Message {
	return codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusRefused, PreVote: true, Vote: vote, Log: last}
}

// A leader whose directory was restored from an older copy was closed cleanly too. It asks before
// it resumes, and does not resume if a voter has later entries of that leadership or a greater
// vote.
func TestLeaderResumesOnlyWhereNothingCameLater(t *testing.T) {
	for name, x := range map[string]struct {
		answer codec.Message
		leads  bool
	}{
		"nothing came later":          {knows(won(1, 1), at(1, 1, 2)), true},
		"the voter has less":          {knows(won(1, 1), first), true},
		"the voter has more":          {knows(won(1, 1), at(1, 1, 3)), false},
		"another one was voted for":   {knows(asked(2, 3), at(1, 1, 2)), false},
		"another one led since":       {knows(won(2, 3), at(2, 3, 3)), false},
		"a voter that never heard it": {codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusOK, PreVote: true, Vote: asked(1, 1), Log: first}, true},
	} {
		t.Run(name, func(t *testing.T) {
			st := logOf(won(1, 1), testMembership(one, 3), by(1, 1))
			st.CleanClose = true
			cfg := testConfig(1)
			cfg.RestoreLeader = true
			c, err := New(cfg, st, 0)
			if err != nil {
				t.Fatal(err)
			}
			l := &testCore{t: t, c: c, node: 1}
			l.step(Input{Kind: InputTick})
			want(t, "leads before any answer", c.role == Leader, false)
			l.hear(2, x.answer)
			want(t, "leads while the last voter may know more", c.role == Leader, false)
			l.wait(cfg.ElectionTimeoutMin / 2)
			want(t, "leads", c.role == Leader, x.leads)
			if !x.leads {
				l.hear(3, knows(won(1, 1), at(1, 1, 2)))
				want(t, "leads later", c.role == Leader, false)
			}
		})
	}
}

// A leader that hears of an entry of its own leadership that it lacks steps down, since its next
// entry could get an existing log id.
func TestAckBeyondTheLogEndsTheLeadership(t *testing.T) {
	for _, kind := range []codec.MessageKind{codec.MessageAppendReply, codec.MessageHeartbeatReply} {
		l := leading(t, nil)
		l.propose(5, 500)
		stream := l.c.peer(2).stream
		if kind == codec.MessageHeartbeatReply {
			stream = l.c.lead.base
		}
		l.hear(2, codec.Message{Kind: kind, Status: codec.StatusOK, Vote: l.c.vote, Log: at(1, 1, 70), Stream: stream, Stamp: int64(l.now)})
		want(t, "leads", l.c.role == Leader, false)
		want(t, "commit", l.c.commit < 70, true)
	}
}
