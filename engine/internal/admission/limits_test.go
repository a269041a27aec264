package admission

import (
	"math/rand/v2"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// TestLimitsHoldForAnyEvents feeds each role events that no pipeline need be able to produce.
func TestLimitsHoldForAnyEvents(t *testing.T) {
	t.Parallel()
	for seed := range uint64(200) {
		random := rand.New(rand.NewPCG(seed, 0))
		someTime := func() time.Duration { return time.Second >> random.IntN(12) }
		w := New(Role(seed % uint64(len(roles))))
		var now consensus.Instant
		var last, committed, applied codec.Index
		for step := range 2000 {
			// In the second half, other groups hold more than any link could have moved.
			crowded, before := step >= 1000, w.baseline.toCommit()
			if crowded {
				w.NoteOthers(bytesMax, random.IntN(2) == 0)
			}
			switch random.IntN(5) {
			case 0:
				last++
				w.Append(Frame{Last: last, Entries: 1 + random.IntN(8), Bytes: 200 << random.IntN(12)})
			case 1:
				committed = min(last, committed+2)
			case 2:
				applied = committed
			case 3:
				w.NoteTrip(someTime())
				w.NoteFlush(someTime())
			case 4:
				w.NoteDeparture(pipeline.Departure{Entries: 4, Waited: someTime(), Admitted: true})
			}
			now = now.Add(someTime() / 8)
			w.Update(now, committed, applied, random.IntN(8) > 0)

			switch a := w.Allowance(); {
			case w.Target() < w.Latency()*3/2:
				t.Fatalf("seed %d, step %d: a target of %v for a path of %v", seed, step, w.Target(), w.Latency())
			case !w.probe.active && a.Room < w.baselineBytes()-w.held, w.held == 0 && a.Room == 0:
				t.Fatalf("seed %d, step %d: room for %d bytes beside %d, and the path holds %d", seed, step, a.Room, w.held, w.baselineBytes())
			case w.held < w.baselineBytes()*2/3 && a.Needs(0, 0) > w.Latency():
				t.Fatalf("seed %d, step %d: a forecast of %v on a free path of %v", seed, step, a.Needs(0, 0), w.Latency())
			case crowded && w.baseline.toCommit() > before:
				t.Fatalf("seed %d, step %d: the path grew from %v to %v", seed, step, before, w.baseline.toCommit())
			}
		}
	}
}

// TestProbeBehindDrainingGroups: at the old rate, the others' bytes explain little of a late
// commit.
func TestProbeBehindDrainingGroups(t *testing.T) {
	t.Parallel()
	const drained = 64 << 10
	for others, wantLonger := range map[int]bool{drained: true, 1 << 20: false} {
		p := model{delay: 4 * time.Millisecond, bytesPerSecond: 10e6}
		p.run(time.Second)
		p.Update(p.now, p.last, p.last, true)
		before := p.baseline.toCommit()

		p.probe.active = true
		p.NoteOthers(others, true)
		p.Append(Frame{Last: p.last + 1, Entries: 1, Bytes: p.Portion()})
		p.NoteOthers(drained, true)
		p.Commit(p.now.Add(500*time.Millisecond), p.last+1)
		if after := p.baseline.toCommit(); (after > before) != wantLonger {
			t.Errorf("behind %d bytes, the path went from %v to %v, want it longer: %v", others, before, after, wantLonger)
		}
	}
}

// TestBulkDoubtsOneSlowCommit: it may have waited behind a leader on another host.
func TestBulkDoubtsOneSlowCommit(t *testing.T) {
	t.Parallel()
	const slow = 300 * time.Millisecond
	for name, c := range map[string]struct {
		bulk, wantBelieved bool
		commits            int
		flush              time.Duration
	}{
		"once":           {bulk: true, commits: 1},
		"every time":     {bulk: true, commits: 8, wantBelieved: true},
		"on a slow disk": {bulk: true, commits: 1, flush: slow, wantBelieved: true},
		"other writes":   {commits: 1, wantBelieved: true},
	} {
		var w Window
		commitIn(&w, time.Millisecond)
		w.NoteOthers(0, c.bulk)
		for range 50 {
			w.NoteFlush(c.flush)
		}
		for range c.commits {
			commitIn(&w, slow)
		}
		if (c.wantBelieved && w.Latency() != slow) || (!c.wantBelieved && w.Target()-w.Latency() != QueueTime) {
			t.Errorf("%s: a path of %v and a target of %v, want the slow commit believed: %v", name, w.Latency(), w.Target(), c.wantBelieved)
		}
	}
}

// commitIn passes a small frame through an empty window.
func commitIn(w *Window, d time.Duration) {
	w.Append(Frame{Last: w.last + 1, Entries: 1, Bytes: 100})
	w.Update(w.now.Add(d), w.last, w.last, false)
}

// TestRefusalsDoNotLowerTheCapacity: with less work admitted, less is done, which proves nothing.
func TestRefusalsDoNotLowerTheCapacity(t *testing.T) {
	t.Parallel()
	p := model{delay: 100 * time.Millisecond, bytesPerSecond: 1e6}
	p.run(5 * time.Second)
	for range 50 {
		p.burst(0, 10_000)
	}
	if p.meter.carried < 0.9e6 || p.baselineBytes() < 100_000 {
		t.Errorf("%.0f bytes a second, and a floor of %d, want those of the full path", p.meter.carried, p.baselineBytes())
	}
}
