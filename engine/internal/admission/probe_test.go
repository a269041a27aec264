package admission

import (
	"testing"
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

// A late commit starts a probe at once, except for bulk writes beside other groups. Those wait for
// the end of the period, when all groups of the host drain together.
func TestLateBulkWaitsToProbeWithOtherGroups(t *testing.T) {
	t.Parallel()
	const lateAt = probePeriodMin * 3 / 4
	for name, c := range map[string]struct {
		others int
		yields bool
		want   time.Duration
	}{
		"bulk beside other groups":     {others: 1 << 20, yields: true, want: probePeriodMin},
		"bulk alone":                   {yields: true, want: lateAt},
		"not bulk beside other groups": {others: 1 << 20, want: lateAt},
	} {
		t.Run(name, func(t *testing.T) {
			var w Window
			commitIn(&w, time.Millisecond)
			w.NoteOthers(c.others, c.yields)

			// This frame fills the window, and is never committed.
			w.Append(Frame{Last: w.last + 1, Entries: 1, Bytes: w.Size()})
			w.Update(w.now, w.last-1, w.last-1, true)
			for _, at := range []time.Duration{lateAt, probePeriodMin} {
				w.Update(consensus.Instant(at), w.last-1, w.last-1, true)
				if want := at >= c.want; w.probe.active != want {
					t.Errorf("probing is %v after %v, want %v", w.probe.active, at, want)
				}
			}
		})
	}
}

// A heartbeat takes 400 ms while other groups hold 1 MB. A wide link sends that much sooner, so the
// path must have become longer. On a link that has just narrowed, their backlog explains the delay.
func TestBacklogOnANarrowedLinkIsNotBaselineLatency(t *testing.T) {
	t.Parallel()
	for name, c := range map[string]struct {
		bytesPerSecond float64
		wantLonger     bool
	}{
		"the link stays wide": {bytesPerSecond: 10e6, wantLonger: true},
		"the link narrows":    {bytesPerSecond: 1e6},
	} {
		t.Run(name, func(t *testing.T) {
			p := model{delay: 10 * time.Millisecond, bytesPerSecond: 10e6}
			p.run(time.Second)

			// The window has time to measure the new rate, but not to forget the old one.
			p.bytesPerSecond = c.bytesPerSecond
			p.run(forgetAfter * 2 / 5)

			// Drain the window, since its own backlog would keep the baseline from growing too.
			p.burst(0, 0)
			before := p.Latency()
			p.NoteOthers(1e6, false)
			p.NoteTrip(400 * time.Millisecond)
			if longer := p.Latency() > before; longer != c.wantLonger {
				t.Errorf("the baseline latency went from %v to %v, want longer = %v",
					before, p.Latency(), c.wantLonger)
			}
		})
	}
}

// A window shrinks while it takes a much longer path for a backlog. Once a probe has measured that
// path, the window must fill it at once, without growing back over many round trips.
func TestWindowResumesItsRateOnALongerPath(t *testing.T) {
	t.Parallel()
	p := model{bytesPerSecond: 10e6}
	p.run(time.Second)
	before := p.Size()

	p.delay = time.Second
	for end := p.now.Add(2 * p.delay); p.now < end && !p.probe.active; {
		p.run(time.Millisecond)
	}
	smallest := p.Size()
	for end := p.now.Add(3 * p.delay); p.now < end && p.probe.active; {
		smallest = min(smallest, p.Size())
		p.run(time.Millisecond)
	}
	if p.probe.active || p.Latency() < p.delay || smallest >= before {
		t.Fatalf("probing is %v with a baseline latency of %v, and the size fell from %d to %d; "+
			"want a window that has shrunk and then measured the path",
			p.probe.active, p.Latency(), before, smallest)
	}
	if path := int(p.bytesPerSecond * p.delay.Seconds()); p.Size() < path {
		t.Errorf("the size is %d bytes after the probe, want at least the %d that fill the path",
			p.Size(), path)
	}
}

// TestFastRefusalAfterAProbeProvesNothing: the probe has drained the link, so that may still be the
// bottleneck. A window that started anew would fill it with refusals.
func TestFastRefusalAfterAProbeProvesNothing(t *testing.T) {
	t.Parallel()
	const commit = 10 * time.Millisecond
	w := New(Forwarding)
	w.Update(0, 0, 0, true)
	w.probe.active = true
	w.Append(Frame{Last: 1, Entries: 1, Bytes: 1000})
	w.Update(w.now.Add(commit), 1, 1, true)
	w.Append(Frame{Last: 2, Entries: 1, Bytes: 1000})
	if w.NoteRefusal(commit / 2); w.Next() != 2 {
		t.Fatal("the window has started anew right after its probe")
	}
	w.Update(w.now.Add(QueueTime), 1, 1, true)
	if w.NoteRefusal(commit / 2); w.Next() != 0 {
		t.Error("the window has stayed after a fast refusal on a full link")
	}
}
