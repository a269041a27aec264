package pipeline

// In 0.6, asynchronous proposals waited apart from other calls. These names remain for its
// programs.

// Waiting reports whether calls that can be canceled wait for admission, and whether others do.
//
// Deprecated: use [Intake.Backlog].
func (in *Intake) Waiting() (line, deferred bool) {
	in.mu.Lock()
	defer in.mu.Unlock()
	for _, l := range in.waitLists() {
		line = line || l.calls > 0
		deferred = deferred || int(l.length.Load()) > l.calls
	}
	return line, deferred
}

// Missed returns how many calls have missed their deadline, or were refused because they would.
//
// Deprecated: use [Intake.TakeDepartures] and [Intake.Refused].
func (in *Intake) Missed() uint64 { return in.missed.Load() }

// Totals count the proposals that have passed through an [Intake] so far.
type Totals struct {
	Admitted, Taken uint64 // bytes of admitted batches, with [EntryOverhead] for each entry
	Deferred        uint64 // asynchronous proposals that had to wait
}

// Totals returns the totals of the proposal queue.
//
// Deprecated: use [Intake.Mark] to find out whether earlier calls have been taken.
func (in *Intake) Totals() Totals {
	in.mu.Lock()
	defer in.mu.Unlock()
	return Totals{Admitted: in.taken + uint64(in.admitted.bytes), Taken: in.taken, Deferred: in.deferred}
}

// TakeDeferred is [Intake.TakeSome] without regard to the allowance, whose window drops to 0. It
// takes a batch that is still being filled only if open is set.
//
// Deprecated: TakeSome returns asynchronous proposals too, in their order of arrival.
func (in *Intake) TakeDeferred(dst []*Batch, bytesMax int, open bool) []*Batch {
	in.mu.Lock()
	defer in.unlock()
	in.freeWindow.Store(0)
	in.admitWaiting(max(bytesMax, 1))
	scope := closedOnly
	if open {
		scope = closedAndOpen
	}
	dst, _ = in.dequeue(dst, bytesMax, scope)
	return dst
}
