package replica

import (
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// restartUnder restarts all members, and has one of them lead first.
func (g *timedGroup) restartUnder(id codec.NodeID) {
	g.t.Helper()
	g.restart(1, 2, 3)
	g.members[id].inbox.Requests = []Request{Command{&answers{}, consensus.Input{Kind: consensus.InputElect}}}
	if leader := g.leader(); leader.id != id {
		g.t.Fatalf("member %d leads, want %d", leader.id, id)
	}
}

func (g *timedGroup) loseClockReplies() {
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool { return p.Message.Kind == codec.MessageClockReply }
}

func TestFirstTimeIsThatOfAMajority(t *testing.T) {
	for _, wrong := range []time.Duration{time.Minute, 100 * day, decade, -day, -53 * 365 * day} {
		newTimedGroup(t, 3, wrong).wantTime(0)
		newTimedGroup(t, 3, 0, wrong).wantTime(0)
	}
	newTimedGroup(t, 2, day).wantTime(0)
	newTimedGroup(t, 5, day, day).wantTime(0)
}

func TestOneWrongClockAfterAnOutage(t *testing.T) {
	const outage = 6 * time.Hour
	for _, wrong := range []time.Duration{100 * day, decade, -outage, -decade} {
		for _, faulty := range []codec.NodeID{2, 3} {
			t.Run(fmt.Sprint(wrong, " on ", faulty), func(t *testing.T) {
				g := newTimedGroup(t, 3)
				g.offsets = map[codec.NodeID]time.Duration{1: outage, 2: outage, 3: outage}
				g.offsets[faulty] += wrong
				g.restartUnder(2)
				g.wantTime(outage)
				wantLines(g, 2, lineTimeLeapt, true)
			})
		}
	}
}

// TestOnlyVoterThatGetsAPeerAfterAnOutage, while it still reads its log. Its own clock no longer
// decides, so it must ask.
func TestOnlyVoterThatGetsAPeerAfterAnOutage(t *testing.T) {
	g := newTimedGroup(t, 2)
	leader := g.leader()
	setVoters := func(ids ...codec.NodeID) {
		leader.inbox.Requests = []Request{Change{Caller: &answers{}, Edit: func(now *codec.Membership) (Wanted, error) {
			next := now.Clone()
			next.Configs = []codec.VoterConfig{codec.MajorityConfig(ids...)}
			return Wanted{Membership: next}, nil
		}}}
		g.until("the change", func() bool { return leader.core.Membership().IsOnlyVoter(leader.id) == (len(ids) == 1) })
		g.pass(timeout / 2)
	}
	setVoters(leader.id)
	g.offsets, leader.slow = map[codec.NodeID]time.Duration{1: day, 2: day}, true
	g.restart(1, 2)
	g.leader()
	setVoters(1, 2)
	leader.slow = false
	g.wantTime(day)
}

// TestLeaderWithoutAnswers: proposals wait for an election timeout. The time then goes on from the
// log, and catches up with a later poll.
func TestLeaderWithoutAnswers(t *testing.T) {
	g := newTimedGroup(t, 3)
	g.offsets = map[codec.NodeID]time.Duration{1: time.Hour, 2: 100 * day, 3: time.Hour}
	g.loseClockReplies()
	g.restartUnder(2)
	leader := g.members[2]
	propose(t, leader, "x")
	g.pass(timeout + timeout/10)
	if got := time.UnixMilli(int64(leader.machine.Time())); len(leader.applied) != 1 || got.After(g.start.Add(time.Minute)) {
		t.Fatalf("applied %q at %v", leader.applied, got)
	}
	g.lost = nil
	g.pass(pollInterval)
	g.wantTime(time.Hour)
}

func TestSmallStepsOfOneClockDoNotAddUp(t *testing.T) {
	const step = ClockLeadMax - time.Second
	g := newTimedGroup(t, 3)
	for range 20 {
		g.offsets[1] += step
		propose(t, g.members[1], "x")
		g.pass(timeout)
	}
	now := g.start.Add(time.Duration(g.now))
	if ahead := time.UnixMilli(int64(g.members[1].machine.Time())).Sub(now); ahead > ClockLeadMax {
		t.Errorf("the time is %v ahead", ahead)
	}
	wantLines(g, 1, lineClockAhead, true)
}

func TestTimeFollowsAllClocksWhenTheyAreSet(t *testing.T) {
	g := newTimedGroup(t, 3)
	g.offsets = map[codec.NodeID]time.Duration{1: day, 2: day, 3: day}
	g.pass(pollInterval)
	g.wantTime(day)
}
