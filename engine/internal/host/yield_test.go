package host

import (
	"testing"
	"testing/synctest"
	"time"
)

// crowd is a member whose callers propose more during each yield.
type crowd struct {
	Member
	// step waits when a round begins, and is added by each yield.
	step, waiting Proposals
	calls         int
	// yieldTime is the duration of each yield.
	yieldTime time.Duration
}

func (c *crowd) Proposals() Proposals { return c.waiting }
func (c *crowd) Calls() int           { return c.calls }

// round returns the number of yields before one round.
func (c crowd) round(y *Yielder) (yields int) {
	c.waiting = c.step
	y.yield = func() {
		yields++
		<-time.After(c.yieldTime)
		c.waiting.Intake += c.step.Intake
		c.waiting.Forwarded += c.step.Forwarded
	}
	y.YieldToCallers(&c)
	return yields
}

// One yield fills a frame with these.
var (
	atLeader   = Proposals{Intake: 1, Enough: 2}
	atFollower = Proposals{Forwarded: 1, Enough: 2}
)

func TestYieldsBeforeARoundAreLimited(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		endless := Proposals{Intake: 1, Enough: 1000}
		for name, c := range map[string]struct {
			crowd crowd
			want  int
		}{
			"nothing waits":   {crowd{step: Proposals{Enough: 10}}, 0},
			"a frame waits":   {crowd{step: Proposals{Intake: 10, Enough: 10}}, 0},
			"a frame fills":   {crowd{step: Proposals{Intake: 1, Forwarded: 1, Enough: 10}}, 4},
			"quick yields":    {crowd{step: endless, yieldTime: time.Microsecond}, 16},
			"yields of 6 ms":  {crowd{step: endless, yieldTime: 6 * time.Millisecond}, 4},
			"yields of 80 ms": {crowd{step: endless, yieldTime: 80 * time.Millisecond, calls: 1000}, 1},
		} {
			if got := c.crowd.round(&Yielder{}); got != c.want {
				t.Errorf("%s: %d yields, want %d", name, got, c.want)
			}
		}
		yields := 0
		y := Yielder{yield: func() { yields++ }}
		if y.YieldToCallers(&crowd{waiting: endless}); yields != 1 {
			t.Errorf("%d yields that bring nothing, want 1", yields)
		}
	})
}

func TestSlowYieldsAreSkipped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for _, c := range []struct {
			took  time.Duration
			calls int
			// leader and follower are the rounds that then begin without a yield.
			leader, follower int
		}{
			{took: 20 * time.Microsecond, calls: 2},
			{took: 2 * time.Millisecond, calls: 2},
			{took: 3 * time.Millisecond, calls: 2, follower: 256},
			{took: 52 * time.Millisecond, calls: 2, follower: 256},
			{took: 53 * time.Millisecond, calls: 2, leader: 256, follower: 256},
			{took: 160 * time.Millisecond, calls: 80, leader: 256, follower: 256},
			{took: 160 * time.Millisecond, calls: 2000},
		} {
			var y Yielder
			crowd{step: atLeader, calls: c.calls, yieldTime: c.took}.round(&y)
			if got := skippedRounds(&y, atFollower); got != 0 {
				t.Errorf("a follower skips %d rounds after a leader's yield of %v", got, c.took)
			}
			leader := skippedRounds(&y, atLeader)
			crowd{step: atFollower, calls: c.calls, yieldTime: c.took}.round(&y)
			if follower := skippedRounds(&y, atFollower); leader != c.leader || follower != c.follower {
				t.Errorf("%d calls after %v: a leader skips %d rounds and a follower %d, want %d and %d",
					c.calls, c.took, leader, follower, c.leader, c.follower)
			}
		}
	})
}

func TestLeaderKeepsYieldingThroughShortBursts(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var y Yielder
		quick, slow := crowd{step: atLeader, calls: 1}, crowd{step: atLeader, calls: 1, yieldTime: 20 * time.Millisecond}
		for i, c := range []crowd{slow, slow, quick, slow, slow, quick, slow, slow, slow} {
			if c.round(&y) == 0 {
				t.Fatalf("round %d begins without a yield", i)
			}
		}
		if slow.round(&y) != 0 {
			t.Error("the leader still yields after three slow rounds")
		}
	})
}

func skippedRounds(y *Yielder, step Proposals) (skipped int) {
	for ; skipped <= yieldsSkipped && (crowd{step: step}).round(y) == 0; skipped++ {
		crowd{}.round(y) // a heartbeat does not count
	}
	return skipped
}

// One yield serves the whole pass, so it is judged by the calls of all members.
func TestWorkerSumsItsPass(t *testing.T) {
	w := &worker{pass: []*Turn{
		{member: &crowd{calls: 50, waiting: Proposals{Intake: 500, Enough: 100}}},
		{member: &crowd{calls: 3, waiting: Proposals{Intake: 10, Forwarded: 200, Enough: 100}}},
		{member: &crowd{calls: 1, waiting: Proposals{Forwarded: 5, Enough: 100}}},
	}}
	want := Proposals{Intake: 110, Forwarded: 95, Enough: 300}
	if got := w.Proposals(); got != want || w.Calls() != 54 {
		t.Errorf("%d calls and %+v, want 54 and %+v", w.Calls(), got, want)
	}
}

// steadyMember always has a call waiting, and ends after a number of rounds.
type steadyMember struct {
	crowd
	rounds int
	all    *Workers
}

func (m *steadyMember) Round(*Outbox) { m.rounds-- }
func (m *steadyMember) Next() Next    { return Next{Ended: m.rounds == 0} }
func (m *steadyMember) Sleep() bool   { return false }
func (m *steadyMember) End()          { m.all.Close() }

func TestWorkerSkipsSlowYields(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		ws := NewWorkers(0, nil, NewTimers(func() time.Duration { return time.Since(start) }, time.Millisecond))
		ws.Join(&steadyMember{crowd: crowd{calls: 1, waiting: atLeader}, rounds: 600, all: ws}).Start()
		yields := 0
		w := &worker{all: ws, out: NewOutbox(&wire{})}
		w.yielder.yield = func() {
			yields++
			<-time.After(80 * time.Millisecond)
		}
		if w.run(); yields != 3 {
			t.Errorf("%d slow yields in 600 rounds, want 3", yields)
		}
	})
}
