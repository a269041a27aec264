package consensus

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// lostEntry is beyond the log of [shortLog].
var lostEntry = at(6, 1, 40)

// shortLog returns node 3 of three, whose log ends at index 2 and which hears no leader.
func shortLog(t *testing.T) *testCore {
	l := openOf(t, 3, one, won(6, 1), by(4, 1))
	l.c.switches.NoPreVote = false
	l.now = l.now.Add(l.c.cfg.ElectionTimeoutMin)
	return l
}

// electionSteps returns the steps by which node 2 elects a [shortLog].
func electionSteps(l *testCore) []func() {
	return []func(){
		func() { l.step(Input{Kind: InputElect}) },
		func() {
			l.hear(2, codec.Message{Kind: codec.MessageVoteReply, Status: codec.StatusOK, Vote: asked(7, 3), PreVote: true})
		},
		func() { l.flush() },
		func() { l.grant(2, asked(7, 3)) },
	}
}

// interruptElection tells a node of an entry before each step of its election in turn. The node
// must win if and only if it has the entry.
func interruptElection(t *testing.T, kind InputKind) {
	for _, entry := range []codec.LogID{lostEntry, at(4, 1, 2)} {
		for before := range electionSteps(nil) {
			l := shortLog(t)
			has := entry == l.last()
			for i, step := range electionSteps(l) {
				if i == before {
					l.step(Input{Kind: kind, Log: entry})
				}
				step()
			}
			if leads := l.c.role == Leader; leads != has {
				t.Errorf("told of %v before step %d: leads %v, want %v", entry, before, leads, has)
			}
			if !has && before <= 1 && l.c.vote != won(6, 1) {
				t.Errorf("told of %v before step %d: its pre-vote led to the vote %v", entry, before, l.c.vote)
			}
		}
	}
}

func TestNotElectedWithoutAnEntryKnownAsCommitted(t *testing.T) {
	t.Parallel()
	interruptElection(t, InputCommitted)
}

func TestFloorStopsARunningPreVote(t *testing.T) {
	t.Parallel()
	interruptElection(t, InputWentBack)
}

// The leader that asks for the transfer may be the node that has lost the entry.
func TestNoTransferWithoutAnEntryKnownAsCommitted(t *testing.T) {
	t.Parallel()
	l := shortLog(t)
	l.step(Input{Kind: InputCommitted, Log: lostEntry})
	out := l.hear(1, codec.Message{Kind: codec.MessageTransfer, Vote: won(6, 1), Log: l.last()})
	want(t, "role", l.c.role, Follower)
	want(t, "answer", l.only(out.Now).Status, codec.StatusRefused)
}

// A learner with the entry campaigns only after it has refused a request, so the node must go on
// asking. It raises no term by that, and can win again once the entry is given up.
func TestNodeWithoutACommittedEntryStillAsks(t *testing.T) {
	t.Parallel()
	l := shortLog(t)
	l.c.switches.NoPreVote = true
	l.step(Input{Kind: InputCommitted, Log: lostEntry})
	out := l.wait(2 * l.c.cfg.ElectionTimeoutMax)
	want(t, "is a pre-vote", l.only(to(out.Now, 2, codec.MessageVote)).PreVote, true)
	want(t, "vote", l.c.vote, won(6, 1))
	l.step(Input{Kind: InputCommitted})
	l.lead(2)
}

func TestNoLeaderOlderThanALostEntry(t *testing.T) {
	t.Parallel()
	later := at(7, 2, 40)
	for _, kind := range []InputKind{InputWentBack, InputCommitted} {
		l := shortLog(t)
		l.step(Input{Kind: kind, Log: later})
		want(t, "heartbeat", l.only(l.heartbeat(won(6, 1), l.last(), 0).Now).Status, codec.StatusRefused)
		want(t, "append", l.only(l.frame(won(6, 1), l.last(), by(6, 1), 1, 0).Now).Status, codec.StatusRefused)
		want(t, "the entry's leader", l.only(l.heartbeat(won(7, 2), l.last(), 0).AfterFlush).Status, codec.StatusOK)
	}
}

func TestLeaderThatLacksEntriesStepsDown(t *testing.T) {
	t.Parallel()
	for _, kind := range []InputKind{InputWentBack, InputCommitted} {
		l := leadPurged(t)
		l.step(Input{Kind: kind, Log: codec.LogID{Leader: l.c.vote.Leader, Index: 100}})
		want(t, "role", l.c.role, Follower)
	}
}

func TestUnknownFloorCountsInNoQuorum(t *testing.T) {
	t.Parallel()
	l := shortLog(t)
	l.step(Input{Kind: InputWentBack, Log: MoreThanAny})
	out := l.frame(won(6, 1), l.last(), by(6, 1), 5, 4)
	want(t, "last entry", l.last(), at(6, 1, 7))
	ack := l.only(out.AfterFlush)
	want(t, "acknowledged", ack.Log, at(6, 1, 4))
	want(t, "stamp of the acknowledgement", ack.Stamp, 0)
	l.flush()
	want(t, "stamp of a heartbeat reply", l.only(l.heartbeat(won(6, 1), l.last(), 4).Now).Stamp, 0)

	l.step(Input{Kind: InputWentBack, Log: lostEntry})
	ack = l.only(l.frame(won(6, 1), l.last(), by(6, 1), 1, 4).AfterFlush)
	want(t, "acknowledged with a known floor", ack.Log, at(6, 1, 8))
	want(t, "stamp with a known floor", ack.Stamp, int64(l.now))
}

// The snapshot may be the only way for such a peer to learn which voters it must ask.
func TestSnapshotForAPeerThatCountsInNoQuorum(t *testing.T) {
	t.Parallel()
	l := leadSending(t)
	for end := l.now.Add(10 * testTimeouts); l.now < end; l.now = l.now.Add(10 * ms) {
		l.beat(2, codec.Message{Log: l.last()})
		l.hear(3, codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Vote: l.c.vote, Stream: l.c.lead.base})
	}
	l.step(Input{Kind: InputSnapshotLost, Peer: 3})
	want(t, "receiver", l.asks(l.wait(testHeartbeat)).To, 3)
}

// With one leader per term, the forgotten vote may have gone to any candidate of the reported term.
func TestRecalledTermHasNoSecondVote(t *testing.T) {
	t.Parallel()
	l := shortLog(t)
	l.c.switches.NoElections = true
	l.step(Input{Kind: InputWentBack, Log: l.last(), Message: codec.Message{Vote: asked(8, 2)}})
	l.flush()
	want(t, "vote during a forgotten lease", l.only(l.voteRequest(asked(9, 2), l.last()).Now).Status, codec.StatusRefused)
	l.now = l.now.Add(l.c.cfg.ElectionTimeoutMin)
	for _, candidate := range []codec.NodeID{1, 2} {
		want(t, "vote", l.only(l.voteRequest(asked(8, candidate), l.last()).Now).Status, codec.StatusRefused)
	}
	want(t, "the old leader", l.only(l.heartbeat(won(6, 1), l.last(), 0).Now).Status, codec.StatusRefused)
	want(t, "the winner", l.only(l.heartbeat(won(8, 2), l.last(), 0).AfterFlush).Status, codec.StatusOK)
}

// A rolled-back node may have committed another entry than the one that it had acknowledged.
// The caller must be able to refuse the heartbeat that names it, or the node would stop.
func TestHeartbeatCanContradict(t *testing.T) {
	t.Parallel()
	l := shortLog(t)
	l.heartbeat(won(6, 1), l.last(), 2)
	m := codec.Message{Kind: codec.MessageHeartbeat, Vote: won(7, 2), Log: at(7, 2, 2)}
	want(t, "another entry", l.c.Contradicts(&m), true)
	m.Log = l.last()
	want(t, "the same entry", l.c.Contradicts(&m), false)
}

// With one leader per term, a node follows the winner even if it has voted for a greater node ID.
func TestWinnerWithALowerIDCanContradict(t *testing.T) {
	t.Parallel()
	l := shortLog(t)
	l.heartbeat(won(6, 1), l.last(), 2)
	l.step(Input{Kind: InputWentBack, Message: codec.Message{Vote: won(7, 2)}})
	m := codec.Message{Kind: codec.MessageAppend, Vote: won(7, 2), Log: at(7, 2, 2)}
	want(t, "contradicts", l.c.Contradicts(&m), true)
}
