package admission

import (
	"cmp"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// model is a pipeline with one slowest stage, and callers that always have more to write.
type model struct {
	Window
	// A frame takes delay, and then waits for a stage that needs fixed for all frames that are
	// ready, and bytesPerSecond.
	delay, fixed   time.Duration
	bytesPerSecond float64
	// groups makes the stage finish frames that were sent together at once, like a group commit.
	groups bool
	// bloated makes heartbeats wait behind the frames. entry, if not 0, is the size of every call.
	bloated bool
	// others is the backlog of other groups on the host. twins is the number of further groups that
	// each hold as much as this one.
	others       time.Duration
	twins, entry int

	now, free consensus.Instant
	sent      []sent
	last      codec.Index
	applied   codec.Index
}

type sent struct {
	bytes    int
	at, done consensus.Instant
}

// run saturates the path for a time. It returns the bytes per second, and the longest latency.
func (p *model) run(d time.Duration) (rate float64, slowest time.Duration) {
	p.begin()
	bytes := 0
	for end := p.now.Add(d); p.now < end; p.now = p.now.Add(time.Millisecond) {
		for len(p.sent) > 0 && p.sent[0].done <= p.now {
			bytes, slowest = bytes+p.sent[0].bytes, max(slowest, time.Duration(p.now-p.sent[0].at))
			p.sent, p.applied = p.sent[1:], p.applied+1
		}
		p.NoteOthers(p.twins*p.held+int(p.others.Seconds()*p.bytesPerSecond), true)
		p.NoteFlush(p.fixed)
		p.measure()
		p.Update(p.now, p.applied, p.applied, true)
		for p.Room() > 0 {
			p.append(cmp.Or(p.entry, p.Portion()))
		}
	}
	return float64(bytes) / d.Seconds(), slowest
}

// begin lets the first entry of the leadership show the time of a commit.
func (p *model) begin() {
	if p.last == 0 {
		p.last = 1
		p.Lead(p.now, 1)
		p.now = p.now.Add(p.delay + p.fixed)
		p.Update(p.now, 1, 1, false)
		p.applied = 1
	}
}

func (p *model) distance() time.Duration { return p.delay + p.others }

// measure reports a heartbeat's round trip every 50 ms.
func (p *model) measure() {
	if p.now%consensus.Instant(50*time.Millisecond) != 0 {
		return
	}
	trip := p.distance()
	if p.bloated && len(p.sent) > 0 {
		trip = max(trip, time.Duration(p.now-p.sent[0].at))
	}
	p.NoteTrip(trip)
}

func (p *model) append(bytes int) {
	ready := p.now.Add(p.distance())
	if len(p.sent) == 0 { // an idle disk begins its sync at once
		ready = ready.Add(p.fixed)
	} else if p.fixed > 0 { // a busy one at the next multiple
		ready = (ready/consensus.Instant(p.fixed) + 2) * consensus.Instant(p.fixed)
	}
	p.free = max(p.free, ready).Add(time.Duration(float64(bytes) / p.bytesPerSecond * float64(time.Second)))
	p.sent = append(p.sent, sent{bytes, p.now, p.free})
	for i := range p.sent {
		if p.groups && p.sent[i].at == p.now {
			p.sent[i].done = p.free
		}
	}
	p.last++
	entries := 20
	if p.entry > 0 {
		entries = 1
	}
	p.Append(Frame{Last: p.last, Entries: entries, Bytes: bytes})
}

// A frame that is appended just before a long sync ends is done soon, but the backlog before it was
// not.
func TestWindowDoesNotGrowByABacklogThatWasNearlyDone(t *testing.T) {
	t.Parallel()
	at := func(ms int) consensus.Instant { return consensus.Instant(time.Duration(ms) * time.Millisecond) }
	w := New(Leader)
	w.Lead(at(0), 0)
	w.Update(at(0), 0, 0, true)
	w.Append(Frame{Last: 1, Entries: 1, Bytes: 1 << 20})
	w.Update(at(400), 0, 0, true)
	w.Append(Frame{Last: 2, Entries: 1, Bytes: 32 << 10})
	w.Update(at(400), 1, 1, true)
	w.Update(at(410), 2, 2, true)
	if w.Size() > 1<<20 {
		t.Errorf("the size is %d bytes, want no more than the 1 MiB that took twice the target time", w.Size())
	}
}

func TestWindowKeepsTheSlowestStageBusyAndTheBacklogShort(t *testing.T) {
	t.Parallel()
	const ms = time.Millisecond
	for name, c := range map[string]struct {
		path    model
		slowest time.Duration
	}{
		"a slow state machine":     {model{bytesPerSecond: 600e3}, 300 * ms},
		"a fast one":               {model{bytesPerSecond: 1e9}, 300 * ms},
		"a round trip of 100 ms":   {model{delay: 100 * ms, bytesPerSecond: 50e6}, 550 * ms},
		"a round trip of a second": {model{delay: time.Second, bytesPerSecond: 10e6}, 5000 * ms},
		"syncs of 300 ms":          {model{fixed: 300 * ms, bytesPerSecond: 100e6}, 3000 * ms},
		"large calls, a full link": {model{bloated: true, entry: 256 << 10, bytesPerSecond: 12e6}, 350 * ms},
		"calls beyond the target":  {model{delay: 100 * ms, entry: 8 << 20, bytesPerSecond: 10e6}, 2000 * ms},
		"a slow group commit":      {model{groups: true, bytesPerSecond: 3e6}, 350 * ms},
	} {
		t.Run(name, func(t *testing.T) {
			p := c.path
			p.run(time.Minute)
			rate, slowest := p.run(5 * time.Minute) // long enough for a latency that creeps to show
			if rate < 0.9*p.bytesPerSecond || slowest > c.slowest {
				t.Errorf("%.2f of the capacity within %v, want 0.9 within %v", rate/p.bytesPerSecond, slowest, c.slowest)
			}
		})
	}
}

func TestWindowFollowsChanges(t *testing.T) {
	t.Parallel()
	for name, p := range map[string]model{"small calls": {}, "large calls": {entry: 32 << 10}} {
		t.Run(name, p.followChanges)
	}
}

func (p model) followChanges(t *testing.T) {
	p.bytesPerSecond = 10e6
	for _, step := range []struct {
		what    string
		change  func()
		slowest time.Duration
		share   float64
	}{
		{"at first", func() {}, 300 * time.Millisecond, 0.9},
		{"ten times slower", func() { p.bytesPerSecond /= 10 }, 300 * time.Millisecond, 0.9},
		{"after a stall", func() { p.free = p.free.Add(3 * time.Second) }, 300 * time.Millisecond, 0.9},
		{"a hundred times faster", func() { p.bytesPerSecond *= 100 }, 300 * time.Millisecond, 0.9},
		{"a little beyond the target", func() { p.delay = 250 * time.Millisecond }, 1250 * time.Millisecond, 0.9},
		{"far away", func() { p.delay = 400 * time.Millisecond }, 2000 * time.Millisecond, 0.9},
		{"near again", func() { p.delay = 0 }, 300 * time.Millisecond, 0.9},
	} {
		step.change()
		p.run(15 * time.Second)
		if rate, slowest := p.run(20 * time.Second); rate < step.share*p.bytesPerSecond || slowest > step.slowest {
			t.Errorf("%s: %.2f of the capacity within %v, want %.1f within %v", step.what, rate/p.bytesPerSecond, slowest, step.share, step.slowest)
		}
	}
}

// burst offers the given bytes at once after a pause, and returns how long they took.
func (p *model) burst(pause time.Duration, bytes int) time.Duration {
	p.begin()
	p.Update(p.now, p.applied, p.applied, false)
	p.now = p.now.Add(pause)
	began := p.now
	for ; bytes > 0 || len(p.sent) > 0; p.now = p.now.Add(time.Millisecond) {
		for len(p.sent) > 0 && p.sent[0].done <= p.now {
			p.sent, p.applied = p.sent[1:], p.applied+1
		}
		p.Update(p.now, p.applied, p.applied, bytes > 0 && p.now > began)
		for bytes > 0 && p.Room() > 0 {
			n := min(bytes, p.Room(), p.Portion())
			p.append(n)
			bytes -= n
		}
	}
	return time.Duration(p.now - began)
}

// TestBurstsOnALongLink: the first one costs an extra round trip, and later ones none.
func TestBurstsOnALongLink(t *testing.T) {
	t.Parallel()
	p := model{delay: 100 * time.Millisecond, bytesPerSecond: 1e9}
	p.begin()
	p.NoteTrip(p.delay)
	for i, most := range []time.Duration{230 * time.Millisecond, 120 * time.Millisecond, 120 * time.Millisecond} {
		if took := p.burst(3*time.Second, 12<<20); took > most {
			t.Errorf("burst %d took %v, want at most %v", i, took, most)
		}
	}
}

// leave simulates admitted callers that give up after a second, and runs until the window has
// evaluated that. calls is their number, and left the time until their deadline.
func (p *model) leave(calls int, left time.Duration) {
	for range calls {
		p.NoteDeparture(pipeline.Departure{Entries: 1, Waited: time.Second, Left: left, Admitted: true})
	}
	p.run(100 * time.Millisecond)
}

// TestRestEndsAnOverloadAndKeepsTheCapacity: the next burst is neither refused nor let in at once.
func TestRestEndsAnOverloadAndKeepsTheCapacity(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 100e3}
	p.run(20 * time.Second)
	p.leave(50, 0)
	if p.burst(0, 0); !p.Overloaded() {
		t.Error("wasted work after a long backlog is no overload")
	}
	p.Update(p.now.Add(100*time.Millisecond), p.applied, p.applied, false)
	if p.Overloaded() || p.Room() > 100e3 {
		t.Errorf("after a rest, overloaded is %v, and there is room for %d bytes", p.Overloaded(), p.Room())
	}
}

// TestOnlyWastedWorkIsOverload: neither a backlog, nor one impatient caller, nor callers that left
// while queued are.
func TestOnlyWastedWorkIsOverload(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 1e6}
	p.run(2 * time.Second)
	for range 50 {
		for range 100 {
			p.NoteDeparture(pipeline.Departure{Entries: 1, Waited: time.Second})
		}
		if p.leave(1, 0); p.Allowance().Forecast != nil {
			t.Fatal("there is a forecast although hardly any work is wasted")
		}
	}
	p.leave(50, 0)
	if needs := p.Allowance().Forecast(1e6) - p.margin(); needs < 1150*time.Millisecond || needs > 1300*time.Millisecond {
		t.Errorf("a second of work behind the window needs %v, want 1.2 s", needs)
	}
	if p.Allowance().Patience != (pipeline.Patience{}) {
		t.Errorf("callers that met their deadline taught a patience of %+v", p.Allowance().Patience)
	}
	p.leave(50, time.Minute)
	if want := (pipeline.Patience{Least: time.Second, Most: time.Second}); p.Allowance().Patience != want {
		t.Errorf("callers that hung up taught a patience of %+v, want %+v", p.Allowance().Patience, want)
	}
	if p.run(4 * time.Second); p.Allowance().Forecast != nil {
		t.Error("there is a forecast long after the last waste, although the backlog is all that is left")
	}
}

// TestSharedWindowDoesNotTakeOthersForDistance: the 400 ms are the backlog of other groups on the
// same link.
func TestSharedWindowDoesNotTakeOthersForDistance(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 10e6}
	p.run(time.Second)
	p.others = 400 * time.Millisecond
	p.run(time.Minute)
	if _, slowest := p.run(time.Minute); slowest > 450*time.Millisecond {
		t.Errorf("frames take up to %v, want hardly more than the others cause", slowest)
	}
}

func TestSharedWindowLearnsALongerPath(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 10e6}
	p.run(time.Second)
	p.twins, p.delay = 3, 300*time.Millisecond
	p.run(10 * time.Second)
	if rate, _ := p.run(time.Minute); rate < 0.9*p.bytesPerSecond {
		t.Errorf("%.2f of the capacity, want 0.9", rate/p.bytesPerSecond)
	}
}

// TestJitterDoesNotShrinkTheWindow: a few late writes say nothing of the next burst, nor does the
// young and small first frame of that burst.
func TestJitterDoesNotShrinkTheWindow(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 1e9}
	p.burst(0, 64<<20)
	size := p.Size()
	p.append(100)
	p.Update(p.now.Add(5*time.Millisecond), p.applied, p.applied, true)
	p.Update(p.now.Add(100*time.Millisecond), p.applied, p.applied, false)
	if p.Size() < size {
		t.Errorf("the size fell from %d to %d", size, p.Size())
	}
}

func TestIdleWindowForgetsItsSize(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 1e9}
	p.burst(0, 64<<20)
	if p.Update(p.now.Add(time.Minute), p.applied, p.applied, false); p.Size() != startBytesMin {
		t.Errorf("the size is %d after a minute without work, want %d", p.Size(), startBytesMin)
	}
}

// TestFewDeparturesAreNoOverload: they must be a share of the work, and also several.
func TestFewDeparturesAreNoOverload(t *testing.T) {
	t.Parallel()
	for calls, p := range map[int]model{5: {entry: 1 << 10, bytesPerSecond: 1e6}, 3: {entry: 1 << 20, bytesPerSecond: 5e6}} {
		p.run(5 * time.Second)
		if p.leave(calls, time.Minute); p.Overloaded() {
			t.Errorf("%d callers that left at once are an overload", calls)
		}
	}
}

// TestTrialsBecomeRarer: each of them wastes work.
func TestTrialsBecomeRarer(t *testing.T) {
	t.Parallel()
	p, trials := model{bytesPerSecond: 1e6}, 0
	for p.run(time.Second); p.now < consensus.Instant(time.Minute); p.run(100 * time.Millisecond) {
		if !p.Overloaded() {
			trials++
			p.leave(50, 0)
		}
	}
	if trials < 2 || trials > 6 {
		t.Errorf("shedding began %d times in a minute of overload, want 2 to 6", trials)
	}
}

// TestStallIsNotTakenForTheCapacity: nearly all writes would be refused after it.
func TestStallIsNotTakenForTheCapacity(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 1e6}
	p.run(2 * time.Second)
	p.leave(50, 0)
	p.free = p.free.Add(time.Second)
	for range 200 {
		p.run(10 * time.Millisecond)
		if needs := p.Allowance().Forecast(0) - p.margin(); needs > 500*time.Millisecond {
			t.Fatalf("a write behind the window needs %v", needs)
		}
	}
}

// TestSheddingEndsWithTheBacklog: writes that keep coming at a low rate meet no forecast.
func TestSheddingEndsWithTheBacklog(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 1e6}
	p.run(2 * time.Second)
	p.leave(50, 0)
	for range 500 {
		p.burst(0, 1000)
	}
	if p.Overloaded() {
		t.Error("the overload has outlasted the backlog")
	}
}

// TestUnappliedWritesAreNoRest: writes that count until their commit leave the window empty, even
// if the state machine is far behind. The evidence against them must not be dropped then.
func TestUnappliedWritesAreNoRest(t *testing.T) {
	t.Parallel()
	var w Window
	for last := codec.Index(1); last <= 20; last++ {
		now := consensus.Instant(last) * consensus.Instant(100*time.Millisecond)
		w.Update(now, last-1, 0, false)
		w.Append(Frame{Last: last, Entries: 1, Bytes: 1000, UntilCommit: 1000})
		w.Update(now+1, last, 0, false)
		w.NoteDeparture(pipeline.Departure{Entries: 1, Waited: time.Second, Admitted: true})
	}
	if w.Next() == 0 {
		t.Error("committed writes take no room, although all their callers have left")
	}
}

// A follower's first result may have waited for a whole burst. Its window must shrink all the same.
func TestFirstBurstIsNoSlowSync(t *testing.T) {
	w := New(Forwarding)
	w.Update(0, 0, 0, false)
	start := w.Size()
	for i := range codec.Index(500) {
		w.Append(Frame{Last: 1 + i, Entries: 1, Bytes: 300})
	}
	w.Update(consensus.Instant(200*time.Millisecond), 100, 100, false)
	w.Update(consensus.Instant(900*time.Millisecond), 400, 400, false)
	if w.Size() >= start {
		t.Errorf("the window has kept its %d bytes", w.Size())
	}
}
