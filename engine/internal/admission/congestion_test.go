package admission

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/pipeline"
)

// phase is a time in which a frame is appended every 10 ms, and each takes 80 ms.
type phase struct {
	lasts time.Duration
	// full says that proposals wait for room. If cancelAge is set, each caller leaves after that
	// time.
	full      bool
	cancelAge time.Duration
}

func (p phase) run(w *Window) {
	const step, inFlight = 10 * time.Millisecond, codec.Index(8)
	for range p.lasts / step {
		if p.cancelAge > 0 {
			w.NoteDeparture(pipeline.Departure{Entries: 1, Waited: p.cancelAge, Admitted: true})
		}
		done := max(w.last, inFlight) - inFlight
		w.Update(w.now.Add(step), done, done, p.full)
		w.Append(Frame{Last: w.last + 1, Entries: 1, Bytes: 8000})
	}
}

func TestSheddingNeedsWasteAndLastingCongestion(t *testing.T) {
	t.Parallel()
	const ms, long = time.Millisecond, time.Second
	burst := phase{lasts: 400 * ms, full: true, cancelAge: long}
	overload := phase{lasts: long, full: true, cancelAge: long}
	for name, c := range map[string]struct {
		phases []phase
		want   bool
	}{
		"waste alone":                {[]phase{{lasts: long, cancelAge: long}}, false},
		"congestion alone":           {[]phase{{lasts: long, full: true}}, false},
		"separate bursts":            {[]phase{burst, {lasts: 200 * ms}, burst}, false},
		"a short break":              {[]phase{burst, {lasts: 10 * ms}, burst}, true},
		"a burst in a trial":         {[]phase{overload, {lasts: shedTimeMin}, burst}, true},
		"a burst after a trial":      {[]phase{overload, {lasts: 2 * shedTimeMin}, burst}, false},
		"waste alone in a trial":     {[]phase{overload, {lasts: shedTimeMin}, {lasts: long, cancelAge: long}}, false},
		"impatient callers":          {[]phase{{lasts: long, cancelAge: 50 * ms}}, true},
		"impatient callers long ago": {[]phase{{lasts: 200 * ms, cancelAge: 50 * ms}, {lasts: time.Minute}, burst}, false},
	} {
		var w Window
		for _, p := range c.phases {
			p.run(&w)
		}
		if got := w.overload.shedWithin(0, w.now); got != c.want {
			t.Errorf("%s: shedding is %v, want %v", name, got, c.want)
		}
	}
}

func TestRoomForJitterReturnsAfterATrial(t *testing.T) {
	t.Parallel()
	var w Window
	// reserve shrinks the window as a misled rule might, and returns how many bytes the next update
	// restores beyond those that fill the pipeline.
	reserve := func() int {
		w.size = 1
		w.Update(w.now, 0, 0, false) // no frame completes, so no measurement sets the size
		return w.size - w.baselineBytes()
	}
	phase{lasts: time.Second, full: true, cancelAge: time.Second}.run(&w)
	phase{lasts: shedTimeMin + time.Second}.run(&w)
	if got := reserve(); got != 0 {
		t.Errorf("room for %d bytes during the trial, want none", got)
	}
	phase{lasts: shedTimeMin}.run(&w)
	// Three commits are twice the 1.5 that fill the pipeline.
	if got, want := reserve(), w.baselineBytes(); got < want*9/10 {
		t.Errorf("room for %d bytes after the trial, want about %d", got, want)
	}
	w.NoteOthers(w.size, false)
	if got := reserve(); got != 0 {
		t.Errorf("room for %d bytes that other groups have taken, want none", got)
	}
}

func TestNewOverloadProbesItsPath(t *testing.T) {
	t.Parallel()
	var w Window
	phase{lasts: time.Second, cancelAge: 50 * time.Millisecond}.run(&w)
	if (phase{lasts: 2 * probePeriodMin}).run(&w); w.probe.notBefore == 0 {
		t.Error("no probe has begun")
	}
}
