package replica

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// The time was in entries that are purged, and in a snapshot that is lost.
func TestLeaderWithoutItsSnapshotWritesNoTime(t *testing.T) {
	g, leader, _ := led(t, 3)
	leader.cfg.EntryTime = true
	g.pass(timeout)
	if leader.machine.Time() == 0 {
		t.Fatal("the log has no time")
	}
	last, membership := leader.Status().LastLog, *leader.core.Membership()
	at := leader.Status().MemberAt
	leader.adjust = func(cfg *Config) { cfg.EntryTime = true }
	leader.restart(func(state *codec.LogState) {
		state.Base = codec.LogBase{ID: last, Membership: codec.MembershipRecord{ID: at, Membership: membership}}
		state.Frames, state.Memberships = nil, nil
	})
	for _, m := range g.members {
		m.inbox.Requests = append(m.inbox.Requests, Command{&answers{}, consensus.Input{Kind: consensus.InputSwitch, Switches: consensus.Switches{NoElections: m != leader}}})
	}
	led := false
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		if from != leader.id {
			return false
		}
		led = led || leader.Status().Role == consensus.Leader
		if !p.Frame.IsZero() && p.Frame.Meta().Kind == codec.EntrySession {
			t.Fatalf("the leader writes a time in %v", p.Frame.Meta())
		}
		return p.Message.Kind == codec.MessageTransfer
	}
	g.pass(20 * timeout)
	if !led || !leader.Status().WantsSnapshot {
		t.Errorf("the member did not lead without its snapshot: %+v", leader.Status())
	}
}

// TestTimeUnderClocksThatDiffer: a leader's time is that of its clock. If the next leader's is
// behind, time passes at half its rate until the clock has caught up, and it never goes back.
func TestTimeUnderClocksThatDiffer(t *testing.T) {
	g, leader, follower := led(t, 3)
	const behind = 1200 * time.Millisecond
	start := time.UnixMilli(1_700_000_000_000)
	clock := func(m *member) time.Time {
		now := start.Add(time.Duration(g.now))
		if m == follower {
			return now.Add(-behind)
		}
		return now
	}
	for _, m := range g.members {
		m.cfg.EntryTime, m.cfg.TickInterval, m.times.clock = true, 10*time.Millisecond, func() int64 { return clock(m).UnixMilli() }
	}
	newest := uint64(0)
	check := func(leader *member, d, want time.Duration) { // within two ticks
		t.Helper()
		before := newest
		for end := g.now.Add(d); g.now < end; {
			g.pass(time.Millisecond)
			for id, m := range g.members {
				if now := m.machine.Time(); m == leader && now < newest {
					t.Fatalf("on member %d, time went back from %d to %d", id, newest, now)
				}
			}
			newest = leader.machine.Time()
		}
		if passed := time.Duration(newest-before) * time.Millisecond; before > 0 && (passed-want).Abs() > 20*time.Millisecond {
			t.Errorf("in %v, %v have passed in the log, want %v", d, passed, want)
		}
	}
	check(leader, 50*time.Millisecond, 0)
	check(leader, 300*time.Millisecond, 300*time.Millisecond)
	if off := clock(leader).UnixMilli() - int64(newest); off < 0 || off > 20 {
		t.Errorf("the time in the log is %d ms behind the leader's clock", off)
	}
	leader.inbox.Requests = []Request{Transfer{Caller: &answers{}, Target: follower.id}}
	g.until("the next leader", func() bool { return follower.Status().Role == consensus.Leader })
	newest = max(newest, follower.machine.Time())
	check(follower, 200*time.Millisecond, 100*time.Millisecond)
	check(follower, 3*time.Second, 1900*time.Millisecond) // the other 1.1 s took twice as long
	if found := linesOf(follower, lineClockBehind); len(found) != 1 || (found[0].Value[time.Duration]("waited")-behind).Abs() > 20*time.Millisecond || len(linesOf(leader, lineClockBehind)) > 0 {
		t.Errorf("the operator hears of %+v", found)
	}
	if off := clock(follower).UnixMilli() - int64(newest); off < 0 || off > 20 {
		t.Errorf("the time in the log is %d ms behind the next leader's clock", off)
	}
	propose(t, follower, "x")
	g.pass(timeout)
	for id := codec.NodeID(1); id <= 3; id++ {
		if now := g.members[id].machine.Time(); now < newest {
			t.Errorf("member %d has time %d, want %d", id, now, newest)
		}
	}
}
