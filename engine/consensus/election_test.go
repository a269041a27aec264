package consensus

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// A granted vote is sent only after the flush. If a crash loses the vote, no candidate has received
// it, and the restarted node may vote for another one in the same term.
func TestVoteLeavesOnlyAfterFlush(t *testing.T) {
	c := newTestCluster(t, 1, 3)
	m := testMembership(one, 3)
	b := c.nodes[1]
	for _, n := range c.nodes {
		c.start(n)
		c.initialize(n, m)
	}
	c.settle()
	b.stuck = true
	ask := func(from codec.NodeID) {
		c.deliver(testPacket{from: from, to: b.id, send: Send{Message: codec.Message{
			Kind: codec.MessageVote, Group: testGroup, Vote: asked(5, from), Log: first,
		}}})
	}
	ask(1)
	want(t, "grants held", len(b.held), 1)
	want(t, "packets under way", len(c.events), 0)
	c.crash(b, 0)
	b.stuck = false
	c.start(b)
	ask(3)
	want(t, "vote", b.core.vote, asked(5, 3))
	ask(1)
	want(t, "second vote of the term", b.out.Now[0].Message.Status, codec.StatusRefused)
}

// A candidate that steps down for the leader of its term has still voted in that term.
func TestSteppingDownKeepsTheVoteOfTheTerm(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	term := l.campaign().Leader.Term
	l.heartbeat(won(term, 2), first, 0)
	l.now = l.now.Add(testTimeout) // the lease has expired
	out := l.voteRequest(asked(term, 3), at(term, 3, 90))
	want(t, "status", l.only(out.Now).Status, codec.StatusRefused)
	want(t, "vote", l.c.vote, won(term, 2))
}

// A vote counts only for the campaign that it names, and once per voter.
func TestLateAndRepeatedGrantsDoNotCount(t *testing.T) {
	l := open(t, 1, logOf(codec.Vote{}, testMembership(one, 5)))
	old := l.campaign()
	now := l.campaign()
	l.grant(2, old)
	l.grant(3, old)
	want(t, "role after grants of the old campaign", l.c.role, Candidate)
	l.grant(2, now)
	l.grant(2, now)
	l.grant(2, now)
	want(t, "role after one voter's repeated grant", l.c.role, Candidate)
	l.grant(9, now)
	want(t, "role after a non-voter's grant", l.c.role, Candidate)
	l.grant(3, codec.Vote{Leader: now.Leader, Committed: true})
	want(t, "role after the grant of another vote", l.c.role, Candidate)
	l.grant(3, now)
	want(t, "role", l.c.role, Leader)
}

// A node that is not a voter can neither depose a leader nor raise a term, unless its log shows
// that this node may have missed its promotion.
func TestVoteRequestsOfNonVoters(t *testing.T) {
	m := testMembership(one, 3)
	m.Nodes = append(m.Nodes, codec.Node{ID: 4, Address: "learner"})
	for _, unknownSender := range []codec.NodeID{4, 5} {
		l := open(t, 1, logOf(won(2, 2), m, by(2, 2)))
		l.now = l.now.Add(testTimeout) // no leader has a lease
		for _, last := range []codec.LogID{at(2, 2, 2), first, {}} {
			out := l.voteRequest(asked(1<<40, unknownSender), last)
			want(t, "status", l.only(out.Now).Status, codec.StatusRefused)
			want(t, "vote", l.c.vote, won(2, 2))
		}
		want(t, "longer log", l.only(l.voteRequest(asked(3, unknownSender), at(2, 2, 3)).AfterFlush).Status, codec.StatusOK)

		leader := open(t, 1, logOf(codec.Vote{}, m))
		leader.lead(2)
		leader.hear(unknownSender, codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusRefused, Vote: asked(1<<40, unknownSender)})
		want(t, "role", leader.c.role, Leader)
	}
}

// A voter that has not heard of its own promotion still votes.
func TestLearnerVotesWhenAsked(t *testing.T) {
	m := testMembership(one, 3)
	m.Nodes = append(m.Nodes, codec.Node{ID: 4, Address: "learner"})
	l := open(t, 4, logOf(codec.Vote{}, m))
	want(t, "role", l.c.role, Learner)
	want(t, "deadline", l.wait(time.Hour).Deadline, Never)
	want(t, "status", l.only(l.voteRequest(asked(1, 2), first).AfterFlush).Status, codec.StatusOK)
}

// A leader's unflushed entries may be committed by others and missing after its restart. It must
// not lead again under the same leader id, because a new entry could get the log id of a committed
// one.
func TestRestartedLeaderNeverResumes(t *testing.T) {
	c := newTestCluster(t, 1, 3)
	c.startAll(several)
	a := c.elect()
	led := a.core.vote.Leader
	c.run(2*testHeartbeat, nil)
	a.stuck = true
	for range 10 {
		c.propose(a, 1)
	}
	c.run(testHeartbeat, nil)
	last := a.core.log.last
	want(t, "committed without the leader's disk", a.core.commit, last.Index)
	c.crash(a, 0)
	a.stuck = false
	c.start(a)
	want(t, "stored vote", a.core.vote, codec.Vote{Leader: led, Committed: true})
	want(t, "role", a.core.role, Follower)
	want(t, "leader", a.core.Status().Leader, 0)
	next := c.elect()
	if next.core.vote.Leader == led {
		t.Fatalf("%v leads a second time", led)
	}
	c.run(time.Second, nil)
	want(t, "entry survives", a.core.Holds(last), true)
}

// A restarted leader campaigns in a higher term if no other node can win.
func TestRestartedLeaderCampaignsInGreaterTerm(t *testing.T) {
	for _, vote := range []codec.Vote{won(4, 1), asked(4, 1)} {
		l := openOf(t, 1, one, vote)
		want(t, "role", l.c.role, Follower)
		want(t, "vote", l.campaign(), asked(5, 1))
	}
}

// Vote requests are sent only after the flush. After a crash the same leader id must not be claimed
// again, and a vote given to a longer log must not count.
func TestLeaderIDIsNeverClaimedTwice(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	l.now = l.c.election.deadline
	out := l.step(Input{Kind: InputTick})
	want(t, "leaves before the flush", len(out.Now), 0)
	want(t, "waits", len(out.AfterFlush), 2)
	// An early vote does not elect the node before its own vote is durable.
	l.grant(2, l.c.vote)
	want(t, "role", l.c.role, Candidate)
	l.flush()
	want(t, "role", l.c.role, Leader)
}

// A candidate with a hanging disk does not raise the term.
func TestHangingDiskDoesNotInflateTerms(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	for range 20 {
		l.wait(testTimeouts)
	}
	want(t, "vote", l.c.vote, asked(1, 1))
	want(t, "campaigns", l.c.Status().Elections, 1)
}

// A restarted node keeps the lease of the leader that it followed.
func TestRestartKeepsTheLease(t *testing.T) {
	l := openOf(t, 1, one, won(4, 2))
	l.now = l.now.Add(testTimeout - 1)
	want(t, "in the lease", l.only(l.voteRequest(asked(5, 3), at(4, 2, 9)).Now).Status, codec.StatusRefused)
	l.now = l.now.Add(1)
	want(t, "after it", l.only(l.voteRequest(asked(5, 3), at(4, 2, 9)).AfterFlush).Status, codec.StatusOK)
	for _, vote := range []codec.Vote{asked(4, 2), won(4, 1)} { // no lease is valid
		l := openOf(t, 1, one, vote)
		want(t, "status", l.only(l.voteRequest(asked(5, 3), at(4, 2, 9)).AfterFlush).Status, codec.StatusOK)
	}
}

// A leader refuses other candidates only while a quorum answers it, since it must not hold up an
// election when the others can't hear it.
func TestLeaderLeaseNeedsAQuorum(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	l.lead(2)
	ask := func() codec.Status {
		out := l.voteRequest(asked(9, 3), at(8, 3, 9))
		return l.only(to(append(out.Now, out.AfterFlush...), 3, codec.MessageVoteReply)).Status
	}
	l.now = l.now.Add(testTimeout - 1)
	want(t, "fresh leader", ask(), codec.StatusRefused)
	l.hear(2, codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Vote: l.c.vote, Stamp: int64(l.now)})
	l.now = l.now.Add(testTimeout - 1)
	want(t, "answered", ask(), codec.StatusRefused)
	l.now = l.now.Add(1)
	want(t, "not answered", ask(), codec.StatusOK)
	want(t, "role", l.c.role, Follower)
}

// If one side has the longer log and the other the higher term, they end up with a leader that has
// the longer log, because a refusal carries the term.
func TestLongLogAndHighTermFindEachOther(t *testing.T) {
	for seed := uint64(1); seed <= 20; seed++ {
		c := newTestCluster(t, seed, 4)
		m := testMembership(one, 4)
		for _, n := range c.nodes {
			n.disk.entries = []testEntry{{id: first, kind: codec.EntryMembership, membership: m}}
			n.disk.starts = []codec.Index{1}
			n.disk.vote = asked(30, n.id)
			if n.id <= 2 {
				n.disk.vote = asked(2, n.id)
				n.disk.entries = append(n.disk.entries, testEntry{id: at(2, 1, 2), kind: codec.EntryNormal, data: 7})
				n.disk.starts = append(n.disk.starts, 2)
			}
			c.start(n)
		}
		leader := c.elect()
		want(t, "leader has the long log", leader.core.Holds(at(2, 1, 2)), true)
	}
}

// A candidate that meets a longer log lets that node campaign first.
func TestCandidateWithShortLogWaits(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	l.campaign()
	before := l.c.election.deadline
	refusal := codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusRefused, Log: at(1, 2, 5)}
	l.hear(2, refusal)
	l.hear(2, refusal)
	want(t, "deadline", l.c.election.deadline, before.Add(testTimeouts))
}

// A node that does not know the vote mode takes only steps that both modes allow. After voting for
// the greater node of a term it must not follow the lesser one, because that vote did not consider
// the lesser one's entries.
func TestUninitializedNodeIsSafeInBothModes(t *testing.T) {
	l := open(t, 1, codec.LogState{})
	want(t, "vote", l.only(l.voteRequest(asked(1, 3), first).AfterFlush).Status, codec.StatusOK)
	want(t, "lesser leader", l.only(l.heartbeat(won(1, 2), codec.LogID{}, 0).Now).Status, codec.StatusRefused)
	l = open(t, 1, codec.LogState{})
	want(t, "vote", l.only(l.voteRequest(asked(1, 2), first).AfterFlush).Status, codec.StatusOK)
	want(t, "greater candidate", l.only(l.voteRequest(asked(1, 3), first).Now).Status, codec.StatusRefused)
	want(t, "greater leader", l.only(l.heartbeat(won(1, 3), codec.LogID{}, 0).AfterFlush).Status, codec.StatusOK)
}

// With one leader per term, the lesser leader of the previous test would be refused forever, so it
// moves to a higher term.
func TestLeaderRefusedByUninitializedNodeTakesAGreaterTerm(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	l.lead(2)
	refusal := codec.Message{
		Kind: codec.MessageAppendReply, Status: codec.StatusRefused, Vote: asked(1, 3), Stamp: int64(l.c.lead.since) - 1,
	}
	l.hear(3, refusal)
	want(t, "role after a refusal from before", l.c.role, Leader)
	refusal.Stamp++
	l.hear(3, refusal)
	want(t, "role", l.c.role, Follower)
	want(t, "vote", l.c.vote, won(1, 1))
	l.flush()
	want(t, "next vote", l.campaign(), asked(2, 1))
}

// An answer that names this node's own vote from an earlier life does not make it a candidate.
func TestOwnVoteInARefusalIsSpent(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	l.campaign()
	l.hear(2, codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusRefused, Vote: asked(9, 1)})
	want(t, "role", l.c.role, Follower)
	l.flush()
	want(t, "next vote", l.campaign(), asked(10, 1))
}

// When no higher term is left, the node stops with an error instead of wrapping around.
func TestTermsRunOut(t *testing.T) {
	l := openOf(t, 1, one, asked(termMax-1, 2))
	l.campaign()
	out := l.wait(time.Second)
	if !errors.Is(out.Fatal, ErrTermsExhausted) {
		t.Fatalf("fatal: %v, want %v", out.Fatal, ErrTermsExhausted)
	}
	want(t, "deadline", out.Deadline, Never)
	if out = l.propose(1, 100); !errors.Is(out.Fatal, ErrTermsExhausted) {
		t.Fatalf("fatal: %v, want %v", out.Fatal, ErrTermsExhausted)
	}
	want(t, "refused", out.Refused, true)
}

// A single voter elects itself and commits with its own disk.
func TestSingleVoter(t *testing.T) {
	l := open(t, 1, codec.LogState{})
	l.step(Input{Kind: InputInitialize, Membership: testMembership(several, 1)})
	l.flush()
	l.campaign()
	want(t, "role", l.c.role, Leader)
	want(t, "commit before the flush", l.out.Commit, 0)
	want(t, "commit", l.flush().Commit, 2)
	want(t, "commit before the flush", l.propose(5, 100).Commit, 2)
	want(t, "commit", l.flush().Commit, 7)
	want(t, "deadline in the future", l.wait(time.Hour).Deadline > l.now, true)
}

// A granted vote that ignored a lease because of a transfer ends that lease, which its leader has
// given up.
func TestGrantEndsTheLease(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	l.heartbeat(won(2, 2), first, 0)
	want(t, "in the lease", l.only(l.voteRequest(asked(3, 3), first).Now).Status, codec.StatusRefused)
	out := l.hear(3, codec.Message{Kind: codec.MessageVote, Vote: asked(3, 3), Log: first, Transfer: true})
	want(t, "by transfer", l.only(out.AfterFlush).Status, codec.StatusOK)
	want(t, "another one", l.only(l.voteRequest(asked(4, 2), first).AfterFlush).Status, codec.StatusOK)
}

// A node whose requests are lost may still refuse the others. If it kept raising its term, each of
// those refusals would end a campaign.
func TestUnansweredCandidateStopsRaisingItsTerm(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	for range 10 {
		l.campaign()
	}
	want(t, "vote", l.c.vote, asked(unansweredMax, 1))

	l.hear(2, codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusRefused, PreVote: true})
	want(t, "vote once a quorum answers", l.campaign(), asked(unansweredMax+1, 1))
}

// A candidate may die after each of its wins, before any follower has heard it.
func TestOneCandidateRestartsTheTimeoutForOneTurn(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	end := l.now.Add(l.c.cfg.Turn() + testTimeouts)
	for term := codec.Term(10); l.c.Status().Elections == 0; term += 10 {
		if l.now > end.Add(testTimeout) {
			t.Fatalf("no campaign after a turn and a timeout, with vote %v", l.c.vote)
		}
		want(t, "answer", l.only(l.voteRequest(asked(term, 2), first).AfterFlush).Status, codec.StatusOK)
		l.flush()
		l.now = l.now.Add(testTimeout / 2)
		l.step(Input{Kind: InputTick})
	}
	want(t, "the candidate has had its turn", l.now >= end.Add(-testTimeouts), true)
}

// A leader in a crash loop would otherwise win each election before another node campaigns.
func TestLeaderThatSucceedsItselfWaitsForATurn(t *testing.T) {
	l := openOf(t, 1, one, codec.Vote{})
	answer := func(term codec.Term) codec.Status {
		out := l.voteRequest(asked(term, 2), first)
		return l.only(append(out.Now, out.AfterFlush...)).Status
	}
	l.heartbeat(won(10, 2), first, 0)
	want(t, "after its first restart", answer(20), codec.StatusOK)
	l.flush()
	l.heartbeat(won(20, 2), first, 0)
	l.flush()
	want(t, "after its second", answer(30), codec.StatusRefused)
	l.now = l.now.Add(l.c.cfg.Turn())
	want(t, "a turn later", answer(40), codec.StatusOK)
}
