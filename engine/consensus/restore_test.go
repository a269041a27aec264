package consensus

import (
	"math"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/origin"
)

// A leader that removed itself does not campaign early, since it is no longer a voter.
func TestRemovedLeaderDoesNotCampaign(t *testing.T) {
	for _, removed := range []bool{true, false} {
		rest := testMembership(one, 3)
		if removed {
			rest.Nodes, rest.Configs[0].Voters = rest.Nodes[1:], rest.Configs[0].Voters[1:]
		}
		st := logOf(won(1, 1), testMembership(one, 3), by(1, 1))
		st.Frames[1].Kind = codec.EntryMembership
		st.Memberships = append(st.Memberships, codec.MembershipRecord{ID: at(1, 1, 2), Membership: *rest})
		st.Commit = 2
		cfg := testConfig(1)
		cfg.RestoreLeader = true
		c, err := New(cfg, st, 0)
		if err != nil {
			t.Fatal(err)
		}
		l := &testCore{t: t, c: c, node: 1}
		want(t, "questions", len(l.step(Input{Kind: InputTick}).Now) > 0, !removed)
	}
}

// wouldGrant returns a voter's consent to a pre-vote.
func wouldGrant(vote codec.Vote) codec.Message {
	return codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusOK, PreVote: true, Vote: vote}
}

// formerLeader starts node 1 of three, which led term 6 when it stopped.
func formerLeader(t *testing.T, adjust func(*Config)) *testCore {
	cfg := testConfig(1)
	cfg.RestoreLeader = true
	adjust(&cfg)
	c, err := New(cfg, logOf(won(6, 1), testMembership(one, 3), by(6, 1)), 0)
	if err != nil {
		t.Fatal(err)
	}
	return &testCore{t: t, c: c, node: 1}
}

// A former leader asks again and again, since its first requests are often lost. It then needs an
// election like any other node, and none while it is known to lack an entry.
func TestFormerLeaderCampaignsAtOnce(t *testing.T) {
	for entry, role := range map[codec.LogID]Role{lostEntry: Follower, at(6, 1, 2): Candidate} {
		l := formerLeader(t, func(*Config) {})
		want(t, "questions at the start", len(l.wait(0).Now), 2)
		want(t, "questions soon after", len(l.wait(l.c.cfg.HeartbeatInterval/8).Now), 2)
		want(t, "a voter counts as silent", l.c.IgnoresVotes(2), false)
		l.step(Input{Kind: InputCommitted, Log: entry})
		l.hear(2, wouldGrant(asked(7, 1)))
		want(t, "role after it was told of "+entry.String(), l.c.role, role)
	}
}

// Terms follow the clock, but rise whatever it shows. No clock uses them up, or takes them into the
// next era, which belongs to a recovery.
func TestTermsWithAnyClock(t *testing.T) {
	const now, year = 1_800_000_000_000, 365 * 24 * 3600 * 1000
	for _, c := range []struct {
		name       string
		seen, want codec.Term
		millis     int64
	}{
		{"a right clock", 6, now + 5, now},
		{"terms ahead of the clock", now + year, now + year + 5, now},
		{"1970", now, now + 5, 0},
		{"before 1970", 6, 11, -year},
		{"the end of time", 6, origin.EraTerms/4*3 + 5, math.MaxInt64},
		{"after a recovery", origin.EraTerms + 6, origin.EraTerms + now + 5, now},
	} {
		cfg := Config{StartMillis: c.millis, TermStep: 5}
		want(t, c.name, cfg.termAbove(c.seen), c.want)
	}
	l := formerLeader(t, func(cfg *Config) { cfg.StartMillis, cfg.TermStep = now, 5 })
	want(t, "the first request", l.only(to(l.wait(0).Now, 2, codec.MessageVote)).Vote, asked(now+5, 1))
}

// Until a node has heard the other voters, a deposed leader can't commit or read with its answers.
func TestHeldAnswersHelpNoLeader(t *testing.T) {
	for _, held := range []bool{true, false} {
		c, err := New(testConfig(2), logOf(won(6, 1), testMembership(one, 3), by(6, 1)), 0)
		if err != nil {
			t.Fatal(err)
		}
		l := &testCore{t: t, c: c, node: 2}
		c.AwaitVoters()
		if !held {
			l.step(Input{Kind: InputVotersHeard})
		}
		probe := codec.Message{Kind: codec.MessageAppend, Vote: won(6, 1), Log: at(6, 1, 2), Commit: 1, Stamp: 9}
		reply := l.only(l.hear(1, probe).Now)
		want(t, "acknowledges the uncommitted entry", reply.Log == at(6, 1, 2), !held)
		want(t, "confirms the leadership", reply.Stamp != 0, !held)
	}
}

// A node that is an election quorum by itself must hear the other voters too, since its disk may be
// an older copy. It then leads at once, unless one of them has a longer log.
func TestOwnVoteWaitsForTheVoters(t *testing.T) {
	for _, noPreVote := range []bool{false, true} {
		for entry, leads := range map[codec.LogID]bool{lostEntry: false, at(6, 1, 2): true} {
			m := testMembership(codec.SeveralLeadersPerTerm, 3)
			m.Configs[0].Quorum = codec.QuorumSystem{Kind: codec.QuorumFlexible, Election: 1, Write: 3}
			cfg := testConfig(1)
			cfg.Switches.NoPreVote = noPreVote
			c, err := New(cfg, logOf(won(6, 1), m, by(6, 1)), 0)
			if err != nil {
				t.Fatal(err)
			}
			l := &testCore{t: t, c: c, node: 1}
			flush := func() { l.step(Input{Kind: InputFlushed, Seq: c.seq}) }
			c.AwaitVoters()
			l.step(Input{Kind: InputElect})
			flush()
			want(t, "leads before it has heard the voters", c.Leads(), false)
			l.step(Input{Kind: InputCommitted, Log: entry})
			l.step(Input{Kind: InputVotersHeard})
			flush()
			want(t, "leads beside a log that ends at "+entry.String(), c.Leads(), leads)
		}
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
