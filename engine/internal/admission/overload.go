package admission

import (
	"time"

	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

const (
	// A backlog is an overload once one in wasteShare of the applied entries is for a caller that
	// has given up, in at least wasteCallsMin calls. One impatient caller is therefore none.
	wasteShare    = 8
	wasteCallsMin = 4
	// Shedding stops the waste, and so removes its own evidence. It therefore ends after a time, to
	// find out whether it is still needed. That time is twice as long as the overload has lasted,
	// from shedTimeMin up to ten times that. The time without shedding that follows is a trial.
	// Each trial wastes about one target time of work.
	shedTimeMin = 3 * time.Second
)

// overload is the state of a standing overload. The zero value means none.
type overload struct {
	// since is when shedding began, and until is when it ends without more evidence.
	since, until consensus.Instant
	// countsAll voids [Frame].UntilCommit as soon as work is wasted. It outlasts the shedding until
	// no call waits, or each trial would let the whole queue into the log.
	countsAll bool
	// wastedAt is when enough work was last wasted, with or without congestion.
	wastedAt consensus.Instant
	// cancelAge is the range of the times after which callers cancel well before their deadline.
	cancelAge pipeline.Patience
	// waste collects the next evidence.
	waste wastedWork
	// waited is the mean time after which the callers of the newest evidence gave up.
	waited time.Duration
}

// shedWithin reports whether load is being shed, or was less than d ago.
func (o *overload) shedWithin(d time.Duration, now consensus.Instant) bool {
	return o.until > 0 && now < o.until.Add(d)
}

// wastedWork sums up the calls whose callers gave up after their admission, from the first of them
// on.
type wastedWork struct {
	since consensus.Instant
	// applied counts all entries that were applied meanwhile.
	applied int
	// gaveUp has all those calls, and canceledEarly the ones that were canceled well before
	// their deadline.
	gaveUp, canceledEarly abandonedCalls
}

// abandonedCalls sums up calls whose callers gave up.
type abandonedCalls struct {
	calls, entries int
	waited         time.Duration // the sum of all calls
}

func (a *abandonedCalls) add(d pipeline.Departure) {
	a.calls++
	a.entries += d.Entries
	a.waited += d.Waited
}

// isShareOf reports whether the calls have at least one in wasteShare of the applied entries.
func (a *abandonedCalls) isShareOf(applied int) bool { return a.entries*wasteShare >= applied }

// NoteDeparture records a caller that gave up without an answer.
func (w *Window) NoteDeparture(d pipeline.Departure) {
	if !d.Admitted {
		// The call never reached the log, so it has wasted no work.
		return
	}
	if w.role == Unlimited {
		// Calls still wait for the limits in bytes, and their waste would start the shedding.
		return
	}
	waste := &w.overload.waste
	if waste.gaveUp.calls == 0 {
		w.overload.waste = wastedWork{since: w.now}
	}
	waste.gaveUp.add(d)
	if d.HungUp() {
		waste.canceledEarly.add(d)
	}
}

// judgeWaste starts or prolongs an overload if enough work was wasted during persistent congestion.
func (w *Window) judgeWaste() {
	o := &w.overload
	waste := &o.waste
	if o.countsAll && !w.waiting && w.now > max(o.until, o.wastedAt.Add(shedTimeMin)).Add(w.Target()) {
		o.countsAll = false
	}
	if waste.gaveUp.calls == 0 || w.now < waste.since.Add(w.Target()/portions) {
		// Until a frame has had time to be applied, any waste would seem a large share.
		return
	}
	if !waste.gaveUp.isShareOf(waste.applied) {
		waste.gaveUp = abandonedCalls{}
		return
	}
	if waste.gaveUp.calls < wasteCallsMin {
		return
	}
	o.countsAll = true
	o.wastedAt = w.now
	o.waited = waste.gaveUp.waited / time.Duration(waste.gaveUp.calls)
	if w.now > o.until {
		o.cancelAge = pipeline.Patience{}
	}
	// Callers with tight deadlines also give up below the capacity, and refusals would not help
	// them.
	if w.congestion.persists() || w.trialHasFailed() {
		w.shed()
	}
	// A deadline doesn't show when a caller will cancel early, so the proposal queue needs the
	// measured time.
	if early := &waste.canceledEarly; early.calls >= wasteCallsMin && early.isShareOf(waste.applied) {
		mean := early.waited / time.Duration(early.calls)
		if o.cancelAge.Most == 0 || mean < o.cancelAge.Least {
			o.cancelAge.Least = mean
		}
		o.cancelAge.Most = max(o.cancelAge.Most, mean)
	}
	waste.gaveUp = abandonedCalls{}
}

// trialHasFailed reports whether the window is full again right after shedding has ended. Waiting
// for that congestion to persist would leave five times as many outcomes unknown.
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
		// The baseline latency may only have grown, and refusals keep the window from filling for a
		// probe. So each overload gets one (TestLongerPathIsNoOverload). Its trials get none,
		// although they fill the window.
		w.probe.wanted = isNew
		w.probe.fullFor = 0
	}
	o.until = now.Add(max(shedTimeMin, min(2*time.Duration(now-o.since), 10*shedTimeMin)))
}

// Overloaded reports whether there is a standing overload: a backlog that has lasted, and that
// makes callers late.
func (w *Window) Overloaded() bool {
	return w.now < w.overload.until && w.meter.rates[0] > 0 && w.meter.rates[1] > 0
}

// Allowance returns how much the proposal queue may admit now. It has a forecast only in a standing
// overload.
func (w *Window) Allowance() pipeline.Allowance {
	a := pipeline.Allowance{Room: w.Room(), Portion: w.Portion()}
	if w.Overloaded() {
		a.Forecast = w.limitForecast(w.forecast())
		a.Patience = w.overload.cancelAge
	}
	return a
}

// margin returns by how much a forecast is lengthened, to at most twice. A frame is answered as a
// whole, and together with the others of one call of the state machine.
func (w *Window) margin() time.Duration { return w.Target()/portions + applyCallTime }

// forecast returns [pipeline.Allowance].Forecast, which may be called from any goroutine.
func (w *Window) forecast() func(ahead int) time.Duration {
	rate := w.meter.capacity
	held := w.held
	margin := w.margin()
	return func(ahead int) time.Duration {
		needs := scaled(time.Second, min(float64(held+ahead)/rate, time.Hour.Seconds()))
		return needs + min(needs, margin)
	}
}
