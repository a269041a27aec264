package consensus

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// A target that needs a snapshot blocks no proposals until it has almost caught up.
func TestProposalsGoOnWhileTheTargetNeedsASnapshot(t *testing.T) {
	l := leadSending(t)
	out := l.step(Input{Kind: InputTransfer, Peer: 3, Timeout: time.Hour})
	want(t, "refused", out.Refused, false)
	const steps = 100
	for range steps {
		l.now = l.now.Add(testHeartbeat / 2)
		l.beat(3, codec.Message{Status: codec.StatusConflict})
		l.beat(2, codec.Message{Log: l.last()})
		want(t, "proposal refused", l.propose(1, 100).Refused, false)
		l.flush()
		l.ack(2, codec.StatusOK, l.last())
		want(t, "transferee", l.c.Status().Transferee, 3)
	}
	l.ack(3, codec.StatusOK, l.c.snapshot)
	want(t, "blocked after a long round", l.c.Status().Blocked, false)
	want(t, "proposal refused", l.propose(1, 100).Refused, false)
	out = l.ack(3, codec.StatusOK, l.last())
	want(t, "blocked after a short round", l.c.Status().Blocked, true)
	want(t, "requests to campaign", len(to(out.Now, 3, codec.MessageTransfer)), 1)
}

// uncommittedMax is the maximum number of entries that clients wait for. A target in the quorum has
// them within half a timeout.
const uncommittedMax = 10

// underLoad returns a cluster under steady load and a node that was away for long. The node can
// receive four kilobytes per round trip of 20 ms; clients propose the given part of that.
func underLoad(t *testing.T, part float64) (c *testCluster, leader, target *testNode) {
	c = newTestCluster(t, 1, 3)
	const window = 4000
	c.config = func(id codec.NodeID) Config {
		cfg := testConfig(id)
		cfg.WindowBytesMax, cfg.Switches = window, Switches{}
		return cfg
	}
	c.startAll(several)
	leader = c.elect()
	target = c.nodes[int(leader.id)%3]
	away := true
	c.delay = func(p *testPacket) (time.Duration, bool) {
		if p.from == target.id || p.to == target.id {
			return 10 * ms, !away
		}
		return 0, true
	}
	size := int(part * window / 4)
	var load func()
	load = func() {
		if l := c.leader(); l != nil && l.core.log.last.Index < l.core.commit+uncommittedMax {
			c.step(l, &Input{Kind: InputPropose, Frame: codec.FrameMeta{Count: 1, Size: size}})
		}
		c.after(5*ms, load)
	}
	load()
	c.run(time.Second, nil)
	away = false
	c.run(testTimeouts, nil)
	want(t, "leader", c.leader(), leader)
	return c, leader, target
}

// stoppedFor runs for d or until the target leads, and returns how long the leader refused
// proposals.
func stoppedFor(c *testCluster, leader, target *testNode, d time.Duration) (blocked time.Duration) {
	since := Never
	c.run(d, func() bool {
		switch is := leader.core.Status(); {
		case is.Blocked && since == Never:
			since = c.now
		case !is.Blocked && since != Never:
			blocked, since = blocked+time.Duration(c.now-since), Never
		}
		return target.core.role == Leader
	})
	return blocked
}

// A target that is faster than the load catches up, however far behind it was, and proposals are
// blocked only at the end.
func TestTransferConvergesUnderLoad(t *testing.T) {
	c, leader, target := underLoad(t, 0.8)
	if behind := leader.core.log.last.Index - target.core.log.last.Index; behind < 50 {
		t.Fatalf("the target is %d entries behind, want it far behind", behind)
	}
	c.step(leader, &Input{Kind: InputTransfer, Peer: target.id, Timeout: time.Minute})
	blocked := stoppedFor(c, leader, target, time.Minute)
	want(t, "target's role", target.core.role, Leader)
	if blocked == 0 || blocked > testTimeout {
		t.Errorf("no proposals for %v, want some time, at most %v", blocked, testTimeout)
	}
}

// A target that answers but never catches up blocks no proposals. The transfer ends at the caller's
// deadline.
func TestTransferToANodeThatNeverCatchesUp(t *testing.T) {
	c, leader, target := underLoad(t, 1.5)
	c.step(leader, &Input{Kind: InputTransfer, Peer: target.id, Timeout: 5 * time.Second})
	blocked := stoppedFor(c, leader, target, 5*time.Second-1)
	want(t, "no proposals for", blocked, 0)
	want(t, "transferee before the deadline", leader.core.Status().Transferee, target.id)
	c.run(1, nil)
	want(t, "transferee at the deadline", leader.core.Status().Transferee, 0)
	want(t, "role", leader.core.role, Leader)
}

// Under full load, which the quorum limits, a target needed for the quorum always lags by as much
// as clients have in flight. It has every entry that clients have an answer for, so it takes over.
func TestTransferUnderFullLoad(t *testing.T) {
	c, leader, target := underLoad(t, 1.5)
	third := c.nodes[5-int(leader.id)-int(target.id)]
	c.crash(third, len(third.writes))
	c.run(5*time.Second, nil)
	if lacks := leader.core.log.last.Index - target.core.log.flushed; lacks < uncommittedMax/2 {
		t.Fatalf("the target lacks %d entries, want it to be behind all the time", lacks)
	}
	c.step(leader, &Input{Kind: InputTransfer, Peer: target.id, Timeout: time.Minute})
	if blocked := stoppedFor(c, leader, target, time.Minute); blocked > testTimeout {
		t.Errorf("no proposals for %v, want at most %v", blocked, testTimeout)
	}
	want(t, "target's role", target.core.role, Leader)
}

// If the connection to the target breaks while proposals are blocked, it may be dead and the
// transfer ends. A live target that was already asked can't bypass the leader's lease once it has
// the next entry.
func TestTransferEndsWithTheTargetsLane(t *testing.T) {
	l := leading(t, nil)
	l.step(Input{Kind: InputTransfer, Peer: 2, Timeout: time.Hour})
	want(t, "blocked", l.c.Status().Blocked, true)
	l.step(Input{Kind: InputPeerDown, Peer: 3})
	want(t, "blocked after another's lane broke", l.c.Status().Blocked, true)
	out := l.step(Input{Kind: InputPeerDown, Peer: 2})
	want(t, "transferee", l.c.Status().Transferee, 0)
	want(t, "frame", out.Write.Frame.Kind, codec.EntryBlank)
	want(t, "proposal refused", l.propose(1, 100).Refused, false)
}

// If a membership change removes the target as a voter while it catches up, the transfer ends.
func TestMembershipChangesWhileTheTargetCatchesUp(t *testing.T) {
	l := leading(t, nil)
	l.propose(1, 100)
	l.flush()
	l.ack(3, codec.StatusOK, l.last())
	l.step(Input{Kind: InputTransfer, Peer: 2, Timeout: time.Hour})
	m := testMembership(one, 3)
	m.Configs = []codec.VoterConfig{codec.MajorityConfig(1, 3)}
	if out := l.step(Input{Kind: InputChange, Membership: m}); out.Refused {
		t.Fatal(out.Reason)
	}
	want(t, "transferee", l.c.Status().Transferee, 0)
	out := l.step(Input{Kind: InputTransfer, Peer: 2})
	want(t, "to who is about to be no voter", errors.Is(out.Reason, ErrTransferTarget), true)
}

// A leader that is about to be closed transfers only if the others can elect a leader without it.
func TestSuccessor(t *testing.T) {
	l := leading(t, nil)
	want(t, "of three", l.c.Successor(), 2)
	l.propose(1, 100)
	l.ack(3, codec.StatusOK, l.last())
	want(t, "where node 3 holds more", l.c.Successor(), 3)
	l.step(Input{Kind: InputPeerDown, Peer: 2})
	want(t, "where only node 3 is there", l.c.Successor(), 0)
	l.ack(2, codec.StatusOK, l.last())
	want(t, "where node 2 is back", l.c.Successor(), 2)
	l.propose(1, 100)
	l.flush()
	for stalled := l.c.stallAt(l.c.peer(2)); l.now <= stalled; { // they have all of it, but their answers are late
		l.wait(testHeartbeat)
		l.hbReply(2, codec.StatusOK)
		l.hbReply(3, codec.StatusOK)
		want(t, "while acks are due", l.c.Successor(), 2)
	}
	want(t, "streams", l.c.peer(2).state, stateProbe)
	want(t, "where acks are late", l.c.Successor(), 2)
	for range 2 * testTimeouts / testHeartbeat { // only node 3 answers, which is enough to keep leading
		l.now = l.now.Add(testHeartbeat)
		l.hbReply(3, codec.StatusOK)
	}
	want(t, "where node 2 has been silent", l.c.Successor(), 0)

	for what, m := range map[string]*codec.Membership{
		"alone": testMembership(one, 1), "of two": testMembership(one, 2), "beside a learner": withLearner(testMembership(one, 2)),
	} {
		l := open(t, 1, logOf(won(1, 2), m))
		l.campaign()
		if l.c.role != Leader {
			l.grant(2, l.c.vote)
		}
		l.flush()
		for _, n := range m.Nodes[1:] {
			l.ack(n.ID, codec.StatusOK, l.last())
		}
		want(t, what, l.c.Successor(), 0)
	}
	want(t, "of a follower", openOf(t, 1, one, won(1, 2)).c.Successor(), 0)
}

func withLearner(m *codec.Membership) *codec.Membership {
	m.Configs = []codec.VoterConfig{codec.MajorityConfig(m.Configs[0].Voters[:len(m.Nodes)-1]...)}
	return m
}

// A preferred node that leads for a while after each transfer, and then fails, is tried ever less often.
func TestBackoffOutlastsShortLeaderships(t *testing.T) {
	cfg := &Config{ElectionTimeoutMax: time.Second}
	var b transferBackoff
	b.attempted(cfg, 0, true)
	for _, doubled := range []time.Duration{8 * time.Second, 16 * time.Second, 32 * time.Second} {
		b.attempted(cfg, b.at.Add(3*b.wait), true)
		want(t, "delay", b.wait, doubled)
	}
	clean := b
	clean.attempted(cfg, b.at.Add(3*b.wait), false)
	want(t, "delay after a clean restart", clean.wait, 4*time.Second)
	b.attempted(cfg, b.at.Add(time.Hour), true)
	want(t, "delay after an hour", b.wait, 4*time.Second)
}
