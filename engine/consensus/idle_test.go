package consensus

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// TestIdle follows two frames through a leader of three: only the confirmation that commits one
// can't wait.
func TestIdle(t *testing.T) {
	l := openOf(t, 1, codec.SeveralLeadersPerTerm, codec.Vote{})
	want(t, "a follower", l.c.Idle(), Idle{})
	l.lead(2, 3)
	l.flush()
	l.ack(2, codec.StatusOK, l.last())
	l.ack(3, codec.StatusOK, l.last())
	committed := l.last()
	want(t, "all is committed", l.c.Idle(), Idle{})

	l.propose(1, 100)
	first := l.last()
	want(t, "no confirmation yet", l.c.Idle(), Idle{AcksUpTo: committed.Index, Flush: true})
	l.ack(2, codec.StatusOK, first)
	want(t, "a peer has confirmed", l.c.Idle(), Idle{AcksUpTo: committed.Index})

	l.propose(1, 100)
	l.ack(3, codec.StatusOK, first)
	want(t, "committed without the leader's disk", l.c.Idle(), Idle{AcksUpTo: first.Index})
	l.flush()
	idle := l.c.Idle()
	want(t, "ignores an old acknowledgement", idle.Ignores(&codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusOK, Log: first}), true)
	want(t, "ignores a new one", idle.Ignores(&codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusOK, Log: l.last()}), false)
	want(t, "ignores a refusal", idle.Ignores(&codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusRefused, Log: first}), false)

	l.step(Input{Kind: InputPeerDown, Peer: 3})
	want(t, "a peer is being probed", l.c.Idle(), Idle{})
}

// The new quorums may commit with an acknowledgement that the old ones couldn't use.
func TestNothingWaitsUnderANewMembership(t *testing.T) {
	l := leading(t, nil)
	m := testMembership(one, 3)
	m.Nodes = append(m.Nodes, codec.Node{ID: 4, Address: "node4"})
	l.step(Input{Kind: InputChange, Membership: m})
	l.flush()
	l.ack(2, codec.StatusOK, l.last())
	l.ack(3, codec.StatusOK, l.last())
	l.ack(4, codec.StatusOK, l.last())
	l.propose(1, 100)
	want(t, "under a committed membership", l.c.Idle().Flush, true)

	m = testMembership(one, 3)
	l.step(Input{Kind: InputChange, Membership: m})
	want(t, "under a new one", l.c.Idle(), Idle{})
}

// A leader at rest lets answers to its heartbeats wait, except those with news, and one of each peer
// now and then, by which it measures the round trip.
func TestLeaderAtRest(t *testing.T) {
	l := leading(t, nil)
	cfg := &l.c.cfg
	reply := func() codec.Message {
		return codec.Message{
			Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Group: cfg.Group, Vote: l.c.vote, Log: l.last(),
			Stream: l.c.lead.base, Stamp: int64(l.now),
		}
	}
	const trip = time.Millisecond
	rested, timed := 0, 0
	for l.now < Instant(10*cfg.ElectionTimeoutMax) {
		l.step(Input{Kind: InputHeartbeat})
		m, idle := reply(), l.c.Idle()
		late := idle.Ignores(&m)
		if late {
			rested++
			l.now = l.now.Add(cfg.HeartbeatInterval)
		} else {
			timed++
			l.now = l.now.Add(trip)
		}
		for _, peer := range []codec.NodeID{2, 3} {
			l.step(Input{Kind: InputMessage, Peer: peer, Message: m, Late: late})
		}
		want(t, "the round trip", l.c.RoundTrip(2), trip)
		if !late {
			l.wait(cfg.HeartbeatInterval)
		}
	}
	want(t, "leads", l.c.Leads(), true)
	if timed < 9 || rested < 2*timed {
		t.Fatalf("%d answers could wait, and %d could not", rested, timed)
	}

	idle := Idle{RestsAt: l.last()}
	for name, change := range map[string]func(*codec.Message){
		"a refusal":              func(m *codec.Message) { m.Status = codec.StatusRefused },
		"a shorter log":          func(m *codec.Message) { m.Log = first },
		"a node that just began": func(m *codec.Message) { m.Stamp = 0 },
		"a lost snapshot":        func(m *codec.Message) { m.WantSnapshot = true },
		"a slow state machine":   func(m *codec.Message) { m.Commit = codec.Index(ApplyBehind) },
	} {
		m := reply()
		change(&m)
		want(t, "ignores "+name, idle.Ignores(&m), false)
	}
	for _, peer := range []codec.NodeID{2, 3} {
		l.hear(peer, reply())
	}
	want(t, "at rest", l.c.Idle(), idle)
	cfg.LeaseReads = true
	want(t, "with a lease", l.c.Idle(), Idle{})
	cfg.LeaseReads = false
	l.read(1)
	want(t, "while a read waits", l.c.Idle(), Idle{})
}

// A leader that was frozen with a write in flight gives its disk the rest of its time.
func TestPauseIsNoDiskStall(t *testing.T) {
	const stall = 5 * time.Second
	l := leading(t, func(cfg *Config) { cfg.DiskStallTimeout = stall })
	l.propose(1, 100)
	l.wait(2 * stall)
	want(t, "leads after the pause", l.c.Leads(), true)
}

// The answers that have waited all count before a leader checks its quorum, of which one is too few.
func TestLateAnswersComeBeforeTheTimers(t *testing.T) {
	c, err := New(testConfig(1), logOf(codec.Vote{}, testMembership(one, 5)), 0)
	if err != nil {
		t.Fatal(err)
	}
	l := &testCore{t: t, c: c, node: 1}
	l.lead(2, 3)
	l.flush()
	for l.now.Add(c.cfg.HeartbeatInterval) < c.lead.quorumDue {
		l.wait(c.cfg.HeartbeatInterval)
	}
	reply := codec.Message{
		Kind: codec.MessageHeartbeatReply, Status: codec.StatusOK, Group: c.cfg.Group, Vote: c.vote, Log: l.last(),
		Stream: c.lead.base, Stamp: int64(l.now),
	}
	l.now = c.lead.quorumDue
	var out Output
	for _, peer := range []codec.NodeID{2, 3} {
		c.Step(l.now, &Input{Kind: InputMessage, Peer: peer, Message: reply, Late: true}, &out)
	}
	l.wait(0)
	want(t, "leads", c.Leads(), true)
}
