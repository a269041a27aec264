package replica

import (
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

const (
	day    = 24 * time.Hour
	decade = 3650 * day
)

// timedGroup is a group whose entries have a time, and whose wall clocks the test can set.
type timedGroup struct {
	*group
	start     time.Time
	offsets   map[codec.NodeID]time.Duration
	entryTime map[codec.NodeID]bool
}

// newTimedGroup returns a group that member 1 leads, with the given offsets of the first clocks.
func newTimedGroup(t *testing.T, size int, offsets ...time.Duration) *timedGroup {
	g := &timedGroup{
		group: newGroup(t, size), start: time.UnixMilli(1_700_000_000_000),
		offsets: map[codec.NodeID]time.Duration{}, entryTime: map[codec.NodeID]bool{1: true, 2: true, 3: true},
	}
	for i, offset := range offsets {
		g.offsets[codec.NodeID(i+1)] = offset
	}
	for id := range g.members {
		g.configure(id)
	}
	g.lead()
	g.pass(timeout)
	return g
}

func (g *timedGroup) configure(id codec.NodeID) {
	m := g.members[id]
	m.cfg.EntryTime = g.entryTime[id]
	m.times.clock = func() int64 { return g.start.Add(time.Duration(g.now) + g.offsets[id]).UnixMilli() }
}

func (g *timedGroup) restart(ids ...codec.NodeID) {
	for _, id := range ids {
		g.members[id].restart(func(*codec.LogState) {})
		g.configure(id)
		for _, other := range g.members {
			if other.id != id {
				other.inbox.Downs = append(other.inbox.Downs, id)
			}
		}
	}
}

func (g *timedGroup) leader() (leader *member) {
	g.t.Helper()
	g.until("a leader", func() bool {
		for _, m := range g.members {
			if m.Status().Role == consensus.Leader && m.Status().Established {
				leader = m
			}
		}
		return leader != nil
	})
	return leader
}

func (g *timedGroup) transfer(to codec.NodeID) *member {
	g.t.Helper()
	if from := g.leader(); from.id != to {
		from.inbox.Requests = []Request{Transfer{Caller: &answers{}, Target: to}}
	}
	g.until("the next leader", func() bool { return g.members[to].Status().Established })
	return g.members[to]
}

// wantTime makes a proposal, and checks how far its time is ahead of the true time.
func (g *timedGroup) wantTime(ahead time.Duration) {
	g.t.Helper()
	leader := g.leader()
	propose(g.t.(*testing.T), leader, "x")
	want := g.start.Add(time.Duration(g.now) + ahead)
	g.pass(timeout / 2)
	for id, m := range g.members {
		if got := time.UnixMilli(int64(m.machine.Time())); got.Sub(want).Abs() > timeout/2 {
			g.t.Fatalf("under leader %d, member %d has time %v, want %v", leader.id, id, got.UTC(), want.UTC())
		}
	}
}

func wantLines(g *timedGroup, id codec.NodeID, words string, want bool) {
	g.t.Helper()
	if found := linesOf(g.members[id], words); (len(found) > 0) != want {
		g.t.Errorf("member %d has notices %#v, want some: %v", id, found, want)
	}
}

func TestTimeDoesNotLeapToOneClock(t *testing.T) {
	for name, goWrong := range map[string]func(g *timedGroup, ahead time.Duration){
		"of a follower": func(g *timedGroup, ahead time.Duration) { g.offsets[2] = ahead },
		"of the leader": func(g *timedGroup, ahead time.Duration) {
			g.transfer(2)
			g.offsets[2] = ahead
		},
		"of a member that restarts in an idle group": func(g *timedGroup, ahead time.Duration) {
			g.offsets[2] = ahead
			g.restart(2)
			g.pass(timeout)
			wantLines(g, 2, lineClockAhead, true) // before it leads
		},
	} {
		t.Run(name, func(t *testing.T) {
			for _, ahead := range []time.Duration{ClockLeadMax + time.Second, day, decade} {
				g := newTimedGroup(t, 3, 0)
				goWrong(g, ahead)
				g.transfer(2)
				g.wantTime(0)
				g.pass(time.Second)
				g.wantTime(0)
				wantLines(g, 2, lineClockAhead, true)
				wantLines(g, 1, lineClockAhead, false)
				g.offsets[2] = 0
				g.wantTime(0)
			}
		})
	}
}

func TestTimeAfterAllMembersWereDown(t *testing.T) {
	for _, size := range []int{1, 3} {
		for _, off := range []time.Duration{30 * day, decade} {
			g := newTimedGroup(t, size, 0)
			for id := range g.members {
				g.offsets[id] = off
				g.restart(id)
			}
			leader := g.leader()
			if off > OutageMax {
				g.pass(timeout)
				if got := time.UnixMilli(int64(leader.machine.Time())); got.After(g.start.Add(time.Minute)) {
					t.Errorf("%d members: the time has leapt to %v", size, got)
				}
				wantLines(g, leader.id, lineClockAhead, true)
				continue
			}
			g.wantTime(off)
			wantLines(g, leader.id, lineTimeLeapt, true)
			g.transfer(leader.id%codec.NodeID(size) + 1)
			g.wantTime(off)
			for id := range g.members {
				wantLines(g, id, lineClockAhead, false)
			}
		}
	}
}

func TestOnlyVoterFollowsItsClock(t *testing.T) {
	g := newTimedGroup(t, 1, 0)
	g.offsets[1] = 30 * day
	g.wantTime(30 * day)
	wantLines(g, 1, lineTimeLeapt, true)
	g.offsets[1] = decade
	g.wantTime(30 * day)
	wantLines(g, 1, lineClockAhead, true)
}

func TestFirstTimeFromClocksThatWereNeverSet(t *testing.T) {
	const unset = -53 * 365 * day
	g := newTimedGroup(t, 3, unset, unset, unset)
	g.offsets[2], g.offsets[3] = 0, 0
	g.transfer(2)
	g.wantTime(0)
}

// TestLeaderThatIsBehindWritesTheAgreedTime: the time does not slow down for one clock.
func TestLeaderThatIsBehindWritesTheAgreedTime(t *testing.T) {
	g := newTimedGroup(t, 3, 0)
	g.offsets[1] = -time.Hour
	g.pass(time.Second)
	g.wantTime(0)
	wantLines(g, 1, lineClockBehind, true)
	g.transfer(2)
	g.wantTime(0)
	wantLines(g, 2, lineClockAhead, false)
}

// TestTimeFarAheadPassesAtItsFullRate also shows that it counts from the election, without any
// write.
func TestTimeFarAheadPassesAtItsFullRate(t *testing.T) {
	g := newTimedGroup(t, 3, decade, decade, decade)
	clear(g.offsets)
	g.wantTime(decade)
	wantLines(g, 2, lineTimeFarAhead, true)
	leader := g.transfer(2)
	g.pass(2 * time.Second)
	g.wantTime(decade)
	if found := linesOf(leader, lineTimeFarAhead); len(found) != 2 {
		t.Errorf("got %+v, want one notice as a follower and one as the leader", found)
	}
}

func TestTrustClock(t *testing.T) {
	g := newTimedGroup(t, 3, 0)
	for id := range g.members {
		g.offsets[id] = decade
	}
	g.wantTime(0)
	var follower, leader, cutOff answers
	g.members[2].inbox.Requests = []Request{TrustClock{&follower}}
	g.wantTime(0)
	g.members[1].inbox.Requests = []Request{TrustClock{&leader}}
	g.pass(timeout)
	if len(follower.errs) != 1 || !errors.As(follower.errs[0], new(*contract.NotLeaderError)) {
		t.Errorf("a follower answers %v", follower.errs)
	}
	if len(leader.errs) != 1 || leader.errs[0] != nil || leader.results[0].LogID != g.members[1].Status().LastLog {
		t.Errorf("the leader answers %+v", leader)
	}
	g.transfer(2)
	g.wantTime(decade)
	g.lost = func(codec.NodeID, *codec.Packet) bool { return true }
	g.members[2].inbox.Requests = []Request{TrustClock{&cutOff}}
	g.until("an answer without a quorum", func() bool { return len(cutOff.errs) > 0 })
	if !errors.As(cutOff.errs[0], new(*contract.UnknownError)) {
		t.Errorf("a leader without a quorum answers %v", cutOff.errs)
	}
}

// TestLeaderReadsItsLogBeforeItProposes: until then it can't know that the log has a time, or
// which.
func TestLeaderReadsItsLogBeforeItProposes(t *testing.T) {
	for _, entryTime := range []bool{false, true} {
		g := newTimedGroup(t, 1, 0)
		g.entryTime[1], g.members[1].slow = entryTime, true
		if entryTime {
			g.offsets[1] = decade
		}
		g.restart(1)
		leader := g.leader()
		last := leader.Status().LastLog
		propose(t, leader, "early")
		g.pass(timeout / 2)
		if now := leader.Status().LastLog; now != last {
			t.Fatalf("the log has grown from %v to %v", last, now)
		}
		leader.slow = false
		g.pass(time.Second)
		if got := time.UnixMilli(int64(leader.machine.Time())); len(leader.applied) != 1 || got.After(g.start.Add(time.Minute)) {
			t.Fatalf("applied %q at %v", leader.applied, got)
		}
		if !entryTime {
			g.wantTime(0)
		}
	}
}

// TestPausedFollowerCountsItsPause: the time that it finds in its buffers afterwards is an old one.
func TestPausedFollowerCountsItsPause(t *testing.T) {
	g := newTimedGroup(t, 3, 0)
	propose(t, g.members[1], "x")
	for end := g.now.Add(2 * ClockLeadMax); g.now < end; g.now = g.now.Add(time.Millisecond) {
		g.members[1].round()
		g.members[2].round()
	}
	paused := g.members[3]
	later := slices.Clone(paused.inbox.Packets[10:])
	paused.inbox.Packets = paused.inbox.Packets[:10]
	paused.round()
	paused.round()
	if paused.machine.TimeID() != g.members[1].machine.TimeID() {
		t.Fatal("the first packets lack the time")
	}
	paused.inbox.Packets = later
	g.pass(timeout)
	g.transfer(3)
	g.wantTime(0)
	wantLines(g, 3, lineClockAhead, false)
}

func TestTimeAfterAllMembersWereSuspended(t *testing.T) {
	g := newTimedGroup(t, 3, 0)
	g.now = g.now.Add(time.Hour)
	g.wantTime(0)
}

// TestLeaderThatIsBehindKeepsElapsedTime: nothing was written while that time passed.
func TestLeaderThatIsBehindKeepsElapsedTime(t *testing.T) {
	g := newTimedGroup(t, 3, 0)
	g.pass(3 * time.Second)
	g.offsets[2], g.offsets[3] = -2*day, -2*day
	g.transfer(2)
	g.wantTime(0)
}

// TestSessionsDoNotDelayANewLeader: only a time in its backlog is a reason to apply that first.
func TestSessionsDoNotDelayANewLeader(t *testing.T) {
	g, leader, _ := led(t, 3)
	two, three := g.members[2], g.members[3]
	two.slow, three.slow = true, true
	open := pipeline.Proposal{Kind: codec.EntrySession, Data: Registration(7, 10, 0)}
	if err := leader.Propose(&open, func(contract.Result, error) {}); err != nil {
		t.Fatal(err)
	}
	g.pass(timeout)
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == leader.id || p.Node == leader.id }
	g.until("the next leader", func() bool { return two.Status().Established || three.Status().Established })
	next := g.members[two.Status().Leader]
	last := next.Status().LastLog
	propose(t, next, "x")
	g.pass(timeout / 10)
	if next.Status().LastLog == last {
		t.Error("the proposal waits for the state machine")
	}
}
