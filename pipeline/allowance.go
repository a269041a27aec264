package pipeline

import (
	"time"
)

// Allowance says how much an [Intake] may admit. Without one it admits all that fits into its BytesMax, and defers
// nothing.
type Allowance struct {
	// Room is how many bytes may be admitted and taken, with [EntryOverhead] for each entry. The last call may
	// exceed it.
	Room int
	// Portion is the size at which a batch is closed, counted in the same way; 0 for no limit.
	Portion int
	// Overtake admits the calls that wait now even though asynchronous proposals are deferred, and no others.
	Overtake bool
	// Forecast, if not nil, returns how long a call will take if so many bytes are admitted before it. Calls
	// with an earlier deadline get an [OverloadError].
	Forecast func(ahead int) time.Duration
}

// Allow replaces the allowance, and admits waiting calls in their order of arrival. It reports whether there
// are admitted batches to take. Only the goroutine that takes batches may call it.
func (in *Intake) Allow(a Allowance) bool {
	in.mu.Lock()
	defer in.unlock()
	in.room.Store(int64(a.Room))
	in.filling.portion, in.forecast = a.Portion, a.Forecast
	in.admitWaiting(a.Overtake)
	if a.Overtake {
		in.room.Store(0)
	}
	return in.filling.bytes > 0
}

// Room returns what is left of [Allowance].Room after the batches that were taken.
func (in *Intake) Room() int { return int(in.room.Load()) }

// Waiting reports whether calls wait in line, and whether asynchronous proposals are deferred.
func (in *Intake) Waiting() (line, deferred bool) {
	return in.line.calls.Load() > 0, in.deferredBytes.Load() > 0
}

// Missed returns how many calls have missed their deadline, or were refused because they would.
func (in *Intake) Missed() uint64 { return in.missed.Load() }

// Totals count what has passed an [Intake] so far.
type Totals struct {
	Admitted, Taken uint64 // bytes of admitted batches, with [EntryOverhead] for each entry
	Deferred        uint64 // asynchronous proposals
}

// Totals returns them.
func (in *Intake) Totals() Totals {
	in.mu.Lock()
	defer in.mu.Unlock()
	return Totals{Admitted: in.taken + uint64(in.filling.bytes), Taken: in.taken, Deferred: in.deferredEntries}
}

// TakeDeferred appends the oldest batches of deferred proposals to dst: as many as count for at most bytesMax
// bytes, and at least one. A batch that is still being filled is taken only if open is set, or if it uses much of the
// intake's space. They are newer than all admitted batches. The room drops to 0, so that nothing overtakes them before the next [Intake.Allow].
func (in *Intake) TakeDeferred(dst []*Batch, bytesMax int, open bool) []*Batch {
	in.mu.Lock()
	defer in.unlock()
	in.room.Store(0)
	in.called, in.callAt = false, 0
	return in.takeDeferred(dst, bytesMax, open || in.deferred.bytes > in.limit()/8)
}

func (in *Intake) takeDeferred(dst []*Batch, bytesMax int, open bool) []*Batch {
	dst, bytes := in.deferred.take(dst, bytesMax, open)
	in.deferredBytes.Add(-int64(bytes))
	in.count(-bytes)
	in.grantMemory()
	return dst
}

// overloaded returns an error if a call can't meet its deadline behind so many bytes. The lock is held.
func (in *Intake) overloaded(e *entries, deadline time.Time, ahead int) error {
	if in.forecast == nil || deadline.IsZero() || !e.attrs.refusable() {
		return nil
	}
	needs, left := in.forecast(in.filling.bytes+ahead), deadline.Sub(in.cfg.Now())
	if needs == 0 || needs <= left {
		return nil
	}
	in.refused.Overload += uint64(e.count)
	in.missed.Add(1)
	return &OverloadError{Needs: needs, Left: max(left, 0)}
}
