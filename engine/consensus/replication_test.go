package consensus

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// leading returns a leader of three whose peers stream and have every entry.
func leading(t *testing.T, change func(*Config)) *testCore {
	t.Helper()
	cfg := testConfig(1)
	if change != nil {
		change(&cfg)
	}
	c, err := New(cfg, logOf(codec.Vote{}, testMembership(one, 3)), 0)
	if err != nil {
		t.Fatal(err)
	}
	l := &testCore{t: t, c: c, node: 1}
	l.lead(2)
	l.flush()
	for _, peer := range []codec.NodeID{2, 3} {
		l.ack(peer, codec.StatusOK, first)
		l.ack(peer, codec.StatusOK, l.last())
	}
	return l
}

func (l *testCore) peer(id codec.NodeID) PeerStatus {
	for _, p := range l.c.Peers(nil) {
		if p.Node == id {
			return p
		}
	}
	l.t.Fatalf("no peer %d", id)
	return PeerStatus{}
}

// Frames are sent without waiting until the window is full, in bytes or frames. Acknowledgements
// make room for more, in order.
func TestWindow(t *testing.T) {
	for name, change := range map[string]func(*Config){
		"frames": func(cfg *Config) { cfg.WindowFramesMax = 3 },
		"bytes":  func(cfg *Config) { cfg.WindowBytesMax = 3*500 + 499 },
	} {
		t.Run(name, func(t *testing.T) {
			l := leading(t, change)
			var sent []Send
			for range 10 {
				sent = append(sent, to(l.propose(5, 500).Now, 2, codec.MessageAppend)...)
			}
			want(t, "frames sent", len(sent), 3)
			want(t, "bytes in flight", l.peer(2).InflightBytes, 1500)
			out := l.ack(2, codec.StatusOK, sent[1].Frame.LastID()) // one ack for two frames
			sent = append(sent, to(out.Now, 2, codec.MessageAppend)...)
			want(t, "frames sent", len(sent), 5)
			for len(sent) < 10 {
				out = l.ack(2, codec.StatusOK, sent[len(sent)-1].Frame.LastID())
				sent = append(sent, to(out.Now, 2, codec.MessageAppend)...)
			}
			prev := at(1, 1, 2)
			for _, s := range sent {
				want(t, "previous log id", s.Message.Log, prev)
				prev = s.Frame.LastID()
			}
			l.ack(2, codec.StatusOK, prev)
			want(t, "bytes in flight", l.peer(2).InflightBytes, 0)
		})
	}
}

func TestOnlyCommittedFramesExceedTheWindow(t *testing.T) {
	l := leading(t, func(cfg *Config) { cfg.WindowFramesMax = 3 })
	l.c.cfg.WindowInBytes = true
	var sent []Send
	for range 10 {
		sent = append(sent, to(l.propose(5, 500).Now, 2, codec.MessageAppend)...)
	}
	want(t, "uncommitted frames sent", len(sent), 3)

	l.flush()
	l.ack(2, codec.StatusOK, sent[2].Frame.LastID())
	out := l.ack(2, codec.StatusOK, at(1, 1, sent[2].Frame.Last()+10))
	want(t, "frames sent to the other peer once two more are committed", len(to(out.Now, 3, codec.MessageAppend)), 2)
}

// One frame is always let through, however large.
func TestWindowLetsOneFrameThrough(t *testing.T) {
	l := leading(t, func(cfg *Config) { cfg.WindowBytesMax = 10 })
	want(t, "sent", len(to(l.propose(5, 5000).Now, 2, codec.MessageAppend)), 1)
	want(t, "sent", len(to(l.propose(5, 5000).Now, 2, codec.MessageAppend)), 0)
	want(t, "sent", len(to(l.ack(2, codec.StatusOK, at(1, 1, 7)).Now, 2, codec.MessageAppend)), 1)
}

// Answers on an older stream, to another leadership or from an unknown node change nothing. Next
// stays above Match.
func TestLateAnswersMoveNothing(t *testing.T) {
	l := leading(t, nil)
	l.propose(5, 500)
	old := l.c.peer(2).stream
	l.step(Input{Kind: InputPeerDown, Peer: 2})
	before := l.peer(2)
	reply := codec.Message{
		Kind: codec.MessageAppendReply, Status: codec.StatusOK, Vote: l.c.vote, Log: at(1, 1, 7), Stream: old, Stamp: int64(l.now),
	}
	answers := []codec.Message{reply, reply, reply, reply, reply}
	answers[1].Status = codec.StatusConflict
	answers[2].Vote, answers[2].Stream = won(0, 1), l.c.peer(2).stream
	answers[3].Vote, answers[3].Stream = asked(1, 1), l.c.peer(2).stream
	answers[4].Stream += 100
	for _, m := range answers {
		l.hear(2, m)
		want(t, "peer", l.peer(2), before)
	}
	reply.Stream = l.c.peer(2).stream
	l.hear(9, reply)
	l.hear(2, reply)
	want(t, "match", l.peer(2).Match, 7)
	want(t, "streaming", l.peer(2).Streaming, true)
	reply.Log = first // late, out of order
	l.hear(2, reply)
	want(t, "match", l.peer(2).Match, 7)
}

// A failed connection, a stall and a conflict each break the stream: the window is empty and one
// probe is in flight.
func TestBrokenStreams(t *testing.T) {
	for name, breaks := range map[string]func(*testCore){
		"peer down": func(l *testCore) { l.step(Input{Kind: InputPeerDown, Peer: 2}) },
		"stall":     func(l *testCore) { l.wait(2 * testTimeouts) },
		"conflict":  func(l *testCore) { l.ack(2, codec.StatusConflict, at(1, 1, 2)) },
		"lost log": func(l *testCore) {
			l.hear(2, codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusConflict, Vote: l.c.vote})
		},
	} {
		t.Run(name, func(t *testing.T) {
			l := leading(t, nil)
			l.propose(5, 500)
			l.propose(5, 500)
			stream := l.c.peer(2).stream
			breaks(l)
			p := l.peer(2)
			want(t, "streaming", p.Streaming, false)
			want(t, "in flight", p.InflightBytes, 0)
			probe := l.only(to(l.out.Now, 2, codec.MessageAppend))
			want(t, "probe", probe.Log, at(1, 1, 2))
			want(t, "new stream", probe.Stream > stream, true)
			want(t, "nothing while it probes", len(to(l.propose(1, 100).Now, 2, codec.MessageAppend)), 0)
			// The answer shows how far the peer got, and the rest is sent.
			out := l.ack(2, codec.StatusOK, at(1, 1, 7))
			sends := to(out.Now, 2, codec.MessageAppend)
			want(t, "frames", len(sends), 2)
			want(t, "first frame", sends[0].Frame.First, 8)
		})
	}
}

// A probe is repeated after a heartbeat interval, however often the connection fails.
func TestProbeIsPaced(t *testing.T) {
	l := leading(t, nil)
	l.propose(1, 100)
	want(t, "probe", len(to(l.step(Input{Kind: InputPeerDown, Peer: 2}).Now, 2, codec.MessageAppend)), 1)
	for range 100 {
		out := l.step(Input{Kind: InputPeerDown, Peer: 2})
		want(t, "messages", len(out.Now), 0)
	}
	l.now = l.now.Add(testHeartbeat - 1)
	want(t, "early", len(to(l.step(Input{Kind: InputTick}).Now, 2, codec.MessageAppend)), 0)
	want(t, "deadline", l.out.Deadline <= l.now.Add(1), true)
	want(t, "again", len(to(l.wait(1).Now, 2, codec.MessageAppend)), 1)
}

// The search for the match skips whole leaderships, so it takes few steps even with many short
// ones.
func TestSearchForTheMatchIsShort(t *testing.T) {
	mine, theirs := repeat(by(1, 1), 100), repeat(by(1, 1), 99) // these match, later ones don't
	for term := codec.Term(2); term < 20; term += 2 {
		theirs = append(theirs, repeat(by(term, 2), 100)...)
		mine = append(mine, repeat(by(term+1, 1), 100)...)
	}
	c := newTestCluster(t, 1, 2)
	m := testMembership(one, 2)
	for i, leaders := range [][]codec.LeaderID{mine, theirs} {
		n := c.nodes[i]
		n.disk.vote = asked(20, 1)
		n.disk.entries = []testEntry{{id: first, kind: codec.EntryMembership, membership: m}}
		n.disk.starts = []codec.Index{1}
		for k, leader := range leaders {
			index := codec.Index(k + 2)
			n.disk.entries = append(n.disk.entries, testEntry{
				id: codec.LogID{Leader: leader, Index: index}, kind: codec.EntryNormal, data: uint64(leader.Term)<<32 + uint64(index),
			})
			n.disk.starts = append(n.disk.starts, index)
		}
	}
	probes := 0
	c.delay = func(p *testPacket) (time.Duration, bool) {
		if p.send.Message.Kind == codec.MessageAppend && p.send.Frame.IsZero() {
			probes++
		}
		return 0, true
	}
	for _, n := range c.nodes {
		c.start(n)
	}
	leader := c.elect()
	want(t, "leader", leader.id, 1)
	c.run(time.Second, nil)
	want(t, "log", c.nodes[1].core.log.last, leader.core.log.last)
	if probes > 12 {
		t.Fatalf("%d probes, want at most one a leadership and two more", probes)
	}
}

// A follower that matches in the middle of a frame gets the whole frame and writes the missing
// part.
func TestMatchInsideAFrame(t *testing.T) {
	l := leading(t, nil)
	l.step(Input{Kind: InputPeerDown, Peer: 2})
	l.propose(8, 500) // 3..10
	l.ack(2, codec.StatusOK, at(1, 1, 6))
	s := to(l.out.Now, 2, codec.MessageAppend)
	want(t, "frames", len(s), 1)
	want(t, "first", s[0].Frame.First, 3)
	want(t, "count", s[0].Frame.Count, 8)
	want(t, "previous", s[0].Message.Log, at(1, 1, 2))
	want(t, "match", l.peer(2).Match, 6)
	want(t, "next", l.peer(2).Next, 11)
}

// A follower that loses acknowledged entries is detected, does not count for commits, and delays no
// one.
func TestLostLogIsNoticed(t *testing.T) {
	l := leading(t, nil)
	l.propose(5, 500) // 3..7
	l.ack(2, codec.StatusOK, at(1, 1, 7))
	// Node 2 loses its disk before any of it is committed.
	l.hear(2, codec.Message{
		Kind: codec.MessageHeartbeatReply, Status: codec.StatusConflict, Vote: l.c.vote, Stamp: int64(l.now),
	})
	for range 5 {
		l.ack(2, codec.StatusConflict, codec.LogID{})
		p := l.peer(2)
		want(t, "lost", p.Lost, true)
		want(t, "match", p.Match, 7)
		want(t, "probes at once", len(to(l.out.Now, 2, codec.MessageAppend)), 0)
		want(t, "probes in time", len(to(l.wait(testHeartbeat).Now, 2, codec.MessageAppend)), 1)
	}
	want(t, "times that it was told", l.c.Status().Denials, 1)
	want(t, "commit by the leader and a lost copy", l.flush().Commit, 2)
	want(t, "commit by the others", l.ack(3, codec.StatusOK, at(1, 1, 7)).Commit, 7)
	l.ack(2, codec.StatusOK, at(1, 1, 7))
	want(t, "lost", l.peer(2).Lost, false)
}

// Every peer gets one heartbeat per interval, with the commit index and its match.
func TestHeartbeats(t *testing.T) {
	l := leading(t, nil)
	l.ack(2, codec.StatusOK, l.last())
	l.propose(5, 500)
	l.ack(3, codec.StatusOK, l.last())
	l.flush()
	out := l.wait(testHeartbeat)
	for _, peer := range []codec.NodeID{2, 3} {
		s := to(out.Now, peer, codec.MessageHeartbeat)
		m := l.only(s)
		want(t, "lane", s[0].Lane, codec.LaneControl)
		want(t, "commit", m.Commit, 7)
		want(t, "stamp", m.Stamp, int64(l.now))
		want(t, "matching", m.Log.Index, l.peer(peer).Match)
	}
	want(t, "deadline", out.Deadline <= l.now.Add(testHeartbeat), true)
	asked := l.now
	l.now = l.now.Add(testHeartbeat / 2)
	for range 2 { // a late answer does not undo a newer one
		l.hear(2, codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Vote: l.c.vote, Stamp: int64(asked)})
		want(t, "last answer", l.peer(2).LastAnswer, asked)
		l.hear(2, codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Vote: l.c.vote, Stamp: int64(asked) - 1})
	}
	l.hear(2, codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Vote: l.c.vote, Stamp: int64(l.now) + 1})
	want(t, "last answer after one from the future", l.peer(2).LastAnswer, asked)
}

// A batch that the follower already has still advances Next.
func TestKnownBatchAdvancesNext(t *testing.T) {
	c := newTestCluster(t, 1, 3)
	c.startAll(several)
	leader := c.elect()
	c.propose(leader, 10)
	c.run(2*testHeartbeat, nil)
	for _, n := range c.nodes {
		c.step(leader, &Input{Kind: InputPeerDown, Peer: n.id})
	}
	c.settle()
	for _, p := range leader.core.Peers(nil) {
		want(t, "next", p.Next, leader.core.log.last.Index+1)
		want(t, "streaming", p.Streaming, true)
	}
}

// A follower that hangs for minutes does not delay commits, and catches up when it returns.
func TestHangingFollowerHoldsNobodyUp(t *testing.T) {
	c := newTestCluster(t, 1, 3)
	c.startAll(several)
	leader := c.elect()
	slow := c.nodes[leader.id%3]
	c.isolate(slow.id)
	slow.stuck = true
	for range 200 {
		c.propose(leader, 10)
		c.settle()
		want(t, "commit", leader.core.commit, leader.core.log.last.Index)
		c.run(time.Second, nil)
	}
	c.heal()
	slow.stuck = false
	c.flushSoon(slow)
	c.run(5*time.Second, nil)
	want(t, "log", slow.core.log.last, c.leader().core.log.last)
}

// A leader counts its own copy only once that is durable.
func TestLeaderCountsItselfAfterItsFlush(t *testing.T) {
	l := leading(t, nil)
	last := l.propose(5, 500).Write.Frame.LastID()
	want(t, "commit with one other", l.ack(2, codec.StatusOK, last).Commit, 2)
	want(t, "commit", l.flush().Commit, 7)
}

// If an acknowledgement is lost with its connection, the leader asks again as soon as heartbeats
// show that the peer has every entry. It does not ask earlier, or if the peer lacks entries.
func TestLostAckIsAskedForAgain(t *testing.T) {
	l := leading(t, nil)
	l.propose(1, 100)
	l.flush()
	beat := func(log codec.LogID) []Send {
		out := l.hear(2, codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Vote: l.c.vote,
			Stream: l.c.lead.base, Stamp: int64(l.now), Log: log})
		return to(out.Now, 2, codec.MessageAppend)
	}
	want(t, "probes of a peer that answers late", len(beat(l.last())), 0)
	l.wait(4 * l.c.cfg.HeartbeatInterval)
	want(t, "probes of a peer that lacks the entry", len(beat(at(1, 1, 2))), 0)
	probes := beat(l.last())
	want(t, "probes", len(probes), 1)
	want(t, "entry that the probe asks for", probes[0].Message.Log, l.last())
	want(t, "the probe brings no entries", probes[0].Frame.IsZero(), true)
	want(t, "commit", l.ack(2, codec.StatusOK, l.last()).Commit, l.last().Index)
	want(t, "bytes in flight", l.peer(2).InflightBytes, 0)
}

// A slow sync looks like a lost acknowledgement, but must not interrupt the stream.
func TestStreamGoesOnDuringASlowSync(t *testing.T) {
	l := leading(t, nil)
	first := to(l.propose(1, 100).Now, 2, codec.MessageAppend)[0].Message
	synced := l.last()
	l.flush()
	l.wait(4 * l.c.cfg.HeartbeatInterval)
	reply := codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Vote: l.c.vote,
		Stream: l.c.lead.base, Stamp: int64(l.now), Log: synced}
	requests := to(l.hear(2, reply).Now, 2, codec.MessageAppend)
	want(t, "requests for the acknowledgement", len(requests), 1)
	want(t, "stamp of the request", requests[0].Message.Stamp, first.Stamp)
	want(t, "further requests within a heartbeat interval", len(to(l.hear(2, reply).Now, 2, codec.MessageAppend)), 0)
	want(t, "frames sent meanwhile", len(to(l.propose(1, 100).Now, 2, codec.MessageAppend)), 1)
	want(t, "caught up meanwhile", l.peer(2).CaughtUp, false)

	reply.Kind, reply.Stream, reply.Stamp = codec.MessageAppendReply, first.Stream, first.Stamp
	want(t, "commit by the late acknowledgement", l.hear(2, reply).Commit, synced.Index)
	want(t, "caught up after it", l.peer(2).CaughtUp, true)
}

// With Switches.NoHeartbeats, no further heartbeat may follow, so a timer repeats the request.
func TestAckRequestIsRepeatedWithoutHeartbeats(t *testing.T) {
	l := leading(t, nil)
	l.propose(1, 100)
	l.flush()
	l.wait(4 * testHeartbeat)
	l.hbReply(2, codec.StatusOK)
	for range 3 {
		l.hbReply(3, codec.StatusOK) // keeps the quorum
		want(t, "early requests", len(to(l.wait(testHeartbeat/2).Now, 2, codec.MessageAppend)), 0)
		want(t, "requests", len(to(l.wait(testHeartbeat/2).Now, 2, codec.MessageAppend)), 1)
	}
	l.ack(2, codec.StatusOK, l.last())
	want(t, "requests after the answer", len(to(l.wait(testHeartbeat).Now, 2, codec.MessageAppend)), 0)
}

// The leader keeps asking although the peer no longer has the whole log. Neither the late answer
// nor a stream that stalls meanwhile shrinks the window.
func TestLostAckWithAFullWindow(t *testing.T) {
	for _, outage := range []time.Duration{8 * testHeartbeat, 2 * testConfig(1).ElectionTimeoutMax} {
		l := leading(t, nil)
		l.propose(1, 100)
		l.ack(2, codec.StatusOK, l.last()) // shows the usual round trip
		window := l.peer(2).WindowBytes
		l.propose(1, 100)
		l.wait(4 * testHeartbeat)
		l.hbReply(2, codec.StatusOK)
		arrived := l.last()
		for len(to(l.propose(1, 100).Now, 2, codec.MessageAppend)) > 0 {
			arrived = l.last()
		}
		l.flush()

		var requests []Send
		for range outage / testHeartbeat {
			requests = to(l.wait(testHeartbeat).Now, 2, codec.MessageAppend)
			out := l.hear(2, codec.Message{Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Vote: l.c.vote,
				Stream: l.c.lead.base, Stamp: int64(l.now), Log: arrived})
			requests = append(requests, to(out.Now, 2, codec.MessageAppend)...)
			want(t, "requests per heartbeat", len(requests), 1)
		}
		out := l.hear(2, codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusOK, Vote: l.c.vote,
			Stream: requests[0].Message.Stream, Stamp: requests[0].Message.Stamp, Log: arrived})
		want(t, "commit", out.Commit, arrived.Index)
		want(t, "window", l.peer(2).WindowBytes, window)
	}
}

// One message of an unknown node does not depose a leader that a quorum answers. Once no quorum
// does, the sender may be the leader of a later membership.
func TestUnknownNodeDeposesNoActiveLeader(t *testing.T) {
	l := leading(t, nil)
	l.hbReply(2, codec.StatusOK)
	l.heartbeat(won(9, 9), codec.LogID{}, 0)
	want(t, "role", l.c.role, Leader)
	l.now = l.now.Add(testConfig(1).ElectionTimeoutMin)
	l.heartbeat(won(9, 9), codec.LogID{}, 0)
	want(t, "role without an answer for an election timeout", l.c.role, Follower)
}
