package admission

import (
	"time"

	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

const (
	// A backlog is an overload once one in wasteShare of the applied entries is for a caller that
	// has left, in at least wasteCallsMin calls. One impatient caller is therefore none.
	wasteShare    = 8
	wasteCallsMin = 4
	// Shedding stops the waste, and so removes its own evidence. It therefore ends after a time, to
	// find out whether it is still needed. That time is twice as long as the overload has lasted, from
	// shedTimeMin up to ten times that. Each trial wastes about one target time of work.
	shedTimeMin = 3 * time.Second
)

// overload is the state of a standing overload. The zero value means none.
type overload struct {
	// since is when shedding began, and until is when it ends without more evidence.
	since, until consensus.Instant
	// countsAll voids [Frame].UntilCommit as soon as work is wasted. It outlasts the shedding until no
	// call waits, or each trial would let the whole queue into the log.
	countsAll bool
	// wastedAt is when enough work was last wasted, with or without congestion.
	wastedAt  consensus.Instant
	cancelAge pipeline.Patience
	waste     waste
	// waited is the mean time after which the callers of the newest evidence left.
	waited time.Duration
}

// shedWithin reports whether load is being shed, or was less than d ago.
func (o *overload) shedWithin(d time.Duration, now consensus.Instant) bool {
	return o.until > 0 && now < o.until.Add(d)
}

// waste sums up the callers that left after their admission, from the first of them on.
type waste struct {
	since consensus.Instant
	// applied counts all entries that were applied meanwhile.
	applied      int
	left, hungUp departures
}

type departures struct {
	calls, entries int
	waited         time.Duration // the sum of all calls
}

func (s *departures) add(d pipeline.Departure) {
	s.calls++
	s.entries += d.Entries
	s.waited += d.Waited
}

func (s *departures) isShareOf(applied int) bool { return s.entries*wasteShare >= applied }

// NoteDeparture records a caller that left without an answer.
func (w *Window) NoteDeparture(d pipeline.Departure) {
	if !d.Admitted {
		return
	}
	wasted := &w.overload.waste
	if wasted.left.calls == 0 {
		*wasted = waste{since: w.now}
	}
	wasted.left.add(d)
	if d.HungUp() {
		wasted.hungUp.add(d)
	}
}

// judgeDepartures starts or prolongs an overload if enough work was wasted during persistent congestion.
func (w *Window) judgeDepartures() {
	o, waste := &w.overload, &w.overload.waste
	if o.countsAll && !w.waiting && w.now > max(o.until, o.wastedAt.Add(shedTimeMin)).Add(w.Target()) {
		o.countsAll = false
	}
	if waste.left.calls == 0 || w.now < waste.since.Add(w.Target()/portions) {
		return // too soon for a frame to be applied, to compare the departures with
	}
	if !waste.left.isShareOf(waste.applied) {
		waste.left = departures{}
		return
	}
	if waste.left.calls < wasteCallsMin {
		return
	}
	o.countsAll, o.wastedAt = true, w.now
	o.waited = waste.left.waited / time.Duration(waste.left.calls)
	if w.now > o.until {
		o.cancelAge = pipeline.Patience{}
	}
	// Callers with tight deadlines also leave below the capacity, and refusals would not help them.
	if w.congestion.persists() || w.trialHasFailed() {
		w.shed()
	}
	if h := &waste.hungUp; h.calls >= wasteCallsMin && h.isShareOf(waste.applied) {
		mean := h.waited / time.Duration(h.calls)
		if o.cancelAge.Most == 0 || mean < o.cancelAge.Least {
			o.cancelAge.Least = mean
		}
		o.cancelAge.Most = max(o.cancelAge.Most, mean)
	}
	waste.left = departures{}
}

// trialHasFailed reports whether the window is full again right after shedding has ended. Waiting for
// that congestion to persist would leave five times as many outcomes unknown.
func (w *Window) trialHasFailed() bool {
	o := &w.overload
	return w.waiting && w.now > o.until && o.shedWithin(o.waited+persistentAfter, w.now)
}

// shed starts or extends the shedding.
func (w *Window) shed() {
	o, now := &w.overload, w.now
	// A trial shows its waste only once the callers that it let in have run out of time.
	isNew := !o.shedWithin(shedTimeMin+o.waited, now)
	if isNew {
		o.since = now
	}
	if now > o.until {
		// The path may only have grown, and refusals keep the window from filling for a probe. So each
		// overload gets one (TestLongerPathIsNoOverload). Its trials get none, although they fill the window.
		w.probe.wanted, w.probe.fullFor = isNew, 0
	}
	o.until = now.Add(max(shedTimeMin, min(2*time.Duration(now-o.since), 10*shedTimeMin)))
}

// Overloaded reports whether there is a standing overload: a backlog that has lasted, and that makes callers late.
func (w *Window) Overloaded() bool {
	return w.now < w.overload.until && w.meter.rates[0] > 0 && w.meter.rates[1] > 0
}

// Allowance returns what an intake may admit now. It has a forecast only in a standing overload.
func (w *Window) Allowance() pipeline.Allowance {
	a := pipeline.Allowance{Room: w.Room(), Portion: w.Portion()}
	if w.Overloaded() {
		a.Forecast, a.Patience = w.limitForecast(w.forecast()), w.overload.cancelAge
	}
	return a
}

// margin returns by how much a forecast is lengthened, to at most twice. A frame is answered as a whole,
// and together with the others of one call of the state machine.
func (w *Window) margin() time.Duration { return w.Target()/portions + applyCallTime }

// forecast returns [pipeline.Allowance].Forecast, which may be called from any goroutine.
func (w *Window) forecast() func(ahead int) time.Duration {
	rate, held, margin := w.meter.capacity, w.held, w.margin()
	return func(ahead int) time.Duration {
		needs := scaled(time.Second, min(float64(held+ahead)/rate, time.Hour.Seconds()))
		return needs + min(needs, margin)
	}
}
