package replica

import (
	"context"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/admission"
	"github.com/millrace/millrace/internal/futile"
	"github.com/millrace/millrace/pipeline"
)

// propose submits proposals to a member and runs a round.
func propose(t *testing.T, m *member, proposals ...string) {
	t.Helper()
	for _, data := range proposals {
		if err := m.proposed.SubmitAsync(context.Background(), &pipeline.Proposal{Data: []byte(data)}, func(_ contract.Result, err error) {
			if err != nil {
				t.Error(err)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
	m.round()
}

// delayed is a leader that has measured a round trip and a sync time.
type delayed struct {
	*member
	t *testing.T
	g *group
}

func ledAt(t *testing.T, trip, sync time.Duration) delayed {
	return newGroup(t, 3).leadAt(t, trip, sync)
}

func (g *group) leadAt(t *testing.T, trip, sync time.Duration) delayed {
	_, leader, _ := g.lead()
	d := delayed{leader, t, g}
	leader.syncing = true
	leader.admitting.window = admission.Window{}
	if leader.cfg.NoAdaptiveAdmission {
		leader.admitting.window = admission.New(admission.Unlimited)
	}
	leader.admitting.window.NoteTrip(trip)
	leader.admitting.answered = consensus.Never // heartbeats of this group take no time
	d.propose(1)
	d.pass(trip + sync)
	d.commit()
	return d
}

func (d delayed) propose(n int) { propose(d.t, d.member, slices.Repeat([]string{"x"}, n)...) }

func (d delayed) pass(elapsed time.Duration) {
	d.g.now = d.g.now.Add(elapsed)
	d.round()
}

func (d delayed) commit() {
	d.flushed = d.written
	d.g.answer(d.member)
	d.round()
	d.round()
}

func (d delayed) wantWaiting(n int, when string) {
	d.t.Helper()
	if got := d.intake.Bytes() / (1 + pipeline.EntryOverhead); got != n {
		d.t.Fatalf("%s: %d proposals wait, want %d", when, got, n)
	}
}

func TestProposalsDoNotWaitForTheNetwork(t *testing.T) {
	const sync = 100 * time.Microsecond
	d := ledAt(t, 5*time.Millisecond, sync)
	for range fewEntries {
		d.propose(1)
		d.wantWaiting(0, "behind a few")
	}
	d.propose(1)
	d.wantWaiting(1, "during the sync of many")
	d.pass(sync)
	d.wantWaiting(0, "after that sync")
}

func TestProposalsJoinTheCallersInFlight(t *testing.T) {
	const sync = 4 * time.Millisecond
	for name, end := range map[string]func(delayed){
		"the callers return": func(d delayed) {
			d.commit()
			d.propose(9)
			d.wantWaiting(12, "before the last is back")
			d.propose(1)
		},
		"the callers stay away": func(d delayed) {
			d.commit()
			d.wantWaiting(3, "at the answer")
			d.pass(sync / 4)
		},
		"the answer is late":  func(d delayed) { d.pass(2 * sync) },
		"more proposals come": func(d delayed) { d.propose(3) },
	} {
		t.Run(name, func(t *testing.T) {
			d := ledAt(t, sync/10, sync)
			d.propose(10)
			d.propose(3)
			d.pass(sync)
			d.wantWaiting(3, "behind a larger batch")
			end(d)
			d.wantWaiting(0, "in the end")
		})
	}
}

func TestManyProposalsDoNotWaitForFew(t *testing.T) {
	d := ledAt(t, time.Millisecond, 4*time.Millisecond)
	d.propose(2)
	d.propose(10)
	d.pass(batchGapMax)
	d.wantWaiting(0, "after the gap")
	propose(t, d.member, strings.Repeat("x", d.cfg.FrameBytesMax))
	d.wantWaiting(0, "with a full frame")
}

// sleepUntilTaken runs the rounds of an idle process, whose timers fire after a multiple of tick.
// It returns how long the proposals waited.
func (d delayed) sleepUntilTaken(tick time.Duration) (waited time.Duration) {
	for d.intake.Bytes() > 0 {
		sleep := (max(0, time.Duration(d.work.Deadline-d.g.now)) + tick - 1).Truncate(tick)
		d.pass(sleep)
		waited += sleep
	}
	return waited
}

// One write follows each burst, and nothing but a timer ends its wait.
func TestWaitsWithLateTimers(t *testing.T) {
	const us, bursts = time.Microsecond, 100
	afterAnswer := func(d delayed, latency, tick time.Duration) time.Duration {
		d.propose(16)
		d.sleepUntilTaken(tick)
		d.pass(latency)
		d.commit()
		d.propose(1)
		waited := d.sleepUntilTaken(tick)
		d.pass(latency)
		d.commit()
		return waited
	}
	duringSync := func(d delayed, latency, tick time.Duration) time.Duration {
		d.propose(16)
		d.propose(1)
		waited := d.sleepUntilTaken(tick)
		d.pass(latency - waited)
		d.commit()
		return waited
	}
	for _, c := range []struct {
		trip, sync time.Duration
		burst      func(d delayed, latency, tick time.Duration) time.Duration
	}{
		{50 * us, 100 * us, afterAnswer},
		{200 * us, 400 * us, afterAnswer},
		{2000 * us, 700 * us, afterAnswer},
		{500 * us, 1500 * us, afterAnswer},
		{200 * us, 4000 * us, afterAnswer},
		{1000 * us, 50 * us, duringSync},
		{5000 * us, 200 * us, duringSync},
	} {
		d := ledAt(t, c.trip, c.sync)
		long := 0
		for range bursts {
			if c.burst(d, c.trip+c.sync, time.Millisecond) > c.sync {
				long++
			}
		}
		if long > bursts/10 {
			t.Errorf("round trip %v, sync %v: %d of %d writes waited for more than a sync", c.trip, c.sync, long, bursts)
		}
		for range futile.SkipsMax {
			c.burst(d, c.trip+c.sync, 1)
		}
		if c.burst(d, c.trip+c.sync, 1) == 0 {
			t.Errorf("round trip %v, sync %v: no wait, although timers are punctual again", c.trip, c.sync)
		}
	}
}

// Followers hear of a commit at once after a pause. A busy leader leaves that to its appends.
func TestCommitsAreAnnounced(t *testing.T) {
	// Frequent heartbeats would bring a round in time even if the commit had no timer.
	g := newGroup(t, 3)
	for _, m := range g.members {
		m.adjust = func(cfg *Config) { cfg.HeartbeatInterval = 5 * announceAfter }
		m.restart(func(*codec.LogState) {})
	}
	d := g.leadAt(t, 100*time.Microsecond, 100*time.Microsecond)
	wantBehind := func(entries int, when string) {
		t.Helper()
		d.g.answer(d.member)
		for _, m := range d.g.members {
			if behind := len(d.applied) - len(m.applied); m != d.member && behind != entries {
				t.Fatalf("%s: a follower is %d entries behind, want %d", when, behind, entries)
			}
		}
	}
	d.pass(2 * pauseMin)
	d.propose(1)
	d.commit()
	wantBehind(0, "after a pause")
	for range busyAfter {
		d.propose(1)
		d.commit()
	}
	wantBehind(1, "while writes follow each other")
	if d.work.Deadline > d.g.now.Add(announceAfter) {
		t.Fatal("no round is planned for the commit")
	}
	d.pass(announceAfter)
	wantBehind(0, "after the last write")
	if d.announcing.due.set {
		t.Fatal("an idle leader has a timer")
	}
}

// answer runs the other members with everything that m has sent.
func (g *group) answer(m *member) {
	for _, other := range g.members {
		if other != m {
			other.round()
		}
	}
}

// large returns proposals that are larger than the overhead of entries.
func large(letters ...string) (proposals []string) {
	for _, letter := range letters {
		proposals = append(proposals, strings.Repeat(letter, 4<<10))
	}
	return proposals
}

// TestNoDelayWithoutSyncs: without syncs a frame costs little, and several at once keep all CPUs
// busy.
func TestNoDelayWithoutSyncs(t *testing.T) {
	g, leader, _ := led(t, 3)
	before := leader.Gauges(g.now).Frames
	propose(t, leader, "a", "b", "c", "d", "e", "f", "g", "h")
	propose(t, leader, "i")
	if n := leader.Gauges(g.now).Frames - before; n != 2 {
		t.Errorf("%d frames, want 2", n)
	}
}

// TestBarrierAfterDelayedProposals: a barrier's entry comes after all earlier proposals, even
// delayed ones.
func TestBarrierAfterDelayedProposals(t *testing.T) {
	d := ledAt(t, 100*time.Microsecond, 300*time.Microsecond)
	g, leader := d.g, d.member
	propose(t, leader, "a", "b", "c", "d", "e", "f", "g")
	last, barrier := &answers{}, &answers{}
	if err := leader.proposed.SubmitAsync(context.Background(), &pipeline.Proposal{Data: []byte("h")}, last.Answer); err != nil {
		t.Fatal(err)
	}
	leader.round()
	leader.inbox.Requests = []Request{Barrier{barrier}}
	g.until("both are answered", func() bool { return len(last.errs) > 0 && len(barrier.errs) > 0 })
	if before, behind := last.results[0].LogID.Index, barrier.results[0].LogID.Index; before == 0 || before >= behind {
		t.Fatalf("proposed at %d before a barrier at %d", before, behind)
	}
}

// TestCloseFinishesDelayedProposals: a closing member finishes earlier proposals, even delayed
// ones.
func TestCloseFinishesDelayedProposals(t *testing.T) {
	d := ledAt(t, 100*time.Microsecond, 300*time.Microsecond)
	g, leader := d.g, d.member
	leader.cfg.NoTransferOnClose = true
	leader.slow = true
	propose(t, leader, "a", "b", "c", "d")
	before := leader.Gauges(g.now).Frames
	propose(t, leader, "e")
	if leader.Gauges(g.now).Frames != before {
		t.Fatal("it does not wait")
	}
	leader.inbox.Requests = []Request{Close{Timeout: timeout}}
	if leader.round(); leader.Gauges(g.now).Frames != before+1 {
		t.Fatalf("ended %v, and what waited is not in the log", leader.Ended())
	}
}

// TestCloseWaitsForRoom: earlier proposals wait for the state machine as long as the timeout
// allows.
func TestCloseWaitsForRoom(t *testing.T) {
	g, leader, _ := led(t, 1)
	leader.slow = true
	large := strings.Repeat("x", leader.cfg.UnappliedBytesMax)
	propose(t, leader, large)
	propose(t, leader, "last")
	leader.inbox.Requests = []Request{Close{Timeout: timeout}}
	if leader.round(); leader.Ended() {
		t.Fatal("it ends, and a proposal waits for room")
	}
	leader.slow = false
	g.until("it ends", leader.Ended)
	if n := len(leader.applied); n != 2 || leader.applied[1] != "last" || g.now >= leader.shutdown.until {
		t.Fatalf("%d proposals applied, want both before the timeout", n)
	}
}

// TestNoDelayWhileTheDiskHangs: the other members' disks are a quorum.
func TestNoDelayWhileTheDiskHangs(t *testing.T) {
	d := ledAt(t, 100*time.Microsecond, 300*time.Microsecond)
	g, leader := d.g, d.member
	propose(t, leader, large("a", "b")...)
	for n := range 5 {
		propose(t, leader, large("c", "d")...)
		g.now = g.now.Add(400 * time.Microsecond)
		g.answer(leader)
		leader.round()
		if leader.round(); len(leader.applied) < 3+2*n {
			t.Fatalf("%d are applied, want at least the %d from before this commit", len(leader.applied), 3+2*n)
		}
	}
}

// TestNoDelayWithAHalfFullIntake: other callers might find no room.
func TestNoDelayWithAHalfFullIntake(t *testing.T) {
	d := ledAt(t, 100*time.Microsecond, 300*time.Microsecond)
	g, leader := d.g, d.member
	small, err := pipeline.NewIntake(pipeline.IntakeConfig{BytesMax: 4 * pipeline.EntryOverhead})
	if err != nil {
		t.Fatal(err)
	}
	leader.intake, leader.proposed = small, small
	before := leader.Gauges(g.now).Frames
	for range 4 {
		propose(t, leader, "a", "b")
	}
	if n := leader.Gauges(g.now).Frames - before; n != 4 {
		t.Errorf("%d frames, want one each time", n)
	}
}

// The leader sees a series of loads. Then a write comes during a sync, and waits or not.
func TestIndependentWritesDoNotWait(t *testing.T) {
	const trip, sync = 500 * time.Microsecond, 2 * time.Millisecond
	// batch is proposed after a pause that begins with the commit before it.
	type batch struct {
		pause         time.Duration
		writes, bytes int
	}
	returning, independent := batch{0, 4, 1}, batch{sync, 2, 1}
	for name, c := range map[string]struct {
		loads [][]batch
		waits bool
	}{
		"callers that return":       {[][]batch{{returning}}, true},
		"few independent writes":    {[][]batch{{independent}}, false},
		"many independent writes":   {[][]batch{{{sync, 2 * fewEntries, 1}}}, true},
		"few after many":            {[][]batch{{{sync, 64, 1}}, {independent}}, false},
		"callers that return again": {[][]batch{{independent}, {returning}}, true},
		"mostly callers":            {[][]batch{{returning, {sync, 1, 1}, {sync, 1, 1}}}, true},
		"a rare large write":        {[][]batch{{returning, returning, returning, returning, {sync, 1, 8 << 10}}}, true},
	} {
		d := ledAt(t, trip, sync)
		for _, load := range c.loads {
			for _, b := range slices.Repeat(load, 4*arrivalsKept/len(load)) {
				d.pass(b.pause)
				propose(t, d.member, slices.Repeat([]string{strings.Repeat("x", b.bytes)}, b.writes)...)
				d.sleepUntilTaken(1)
				d.pass(trip + sync)
				d.commit()
			}
		}
		d.pass(sync)
		d.propose(2)
		d.sleepUntilTaken(1)
		d.propose(1)
		if waits := d.intake.Bytes() > 0; waits != c.waits {
			t.Errorf("%s: the write waits: %t, want %t", name, waits, c.waits)
		}
	}
}
