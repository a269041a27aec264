package pipeline

import (
	"cmp"
	"sync/atomic"
	"time"
)

// pace sizes the calls of Apply by their duration. With a slow state machine, smaller calls let
// callers get their results sooner, and let the node close between two calls.
type pace struct {
	// off is set if there is no clock to judge calls by. Frames are then never split.
	off  bool
	most int // entries for the next call; 0 before the first one
	// single and before are the durations of the last two single-entry calls; any faster call
	// lowers single. perEntry is set if two entries took much longer than one, which shows that the
	// cost is per entry rather than per call, as a sync would be.
	single, before time.Duration
	perEntry       bool

	// Other goroutines use these fields.
	fixed atomic.Int64 // see [Applier.CallTime]
	cut   atomic.Bool  // see [Applier.Cut]
	total atomic.Int64 // see [Applier.ApplyTime]
}

const (
	// callTimeMax is the target duration of one call.
	callTimeMax = 100 * time.Millisecond
	// entriesAtFirst is the size of the first call. Fast state machines get full batches a few
	// calls later.
	entriesAtFirst = 64
)

// next returns the most entries that the next call of Apply may get.
func (p *pace) next() int {
	if p.off {
		return applyEntriesMax
	}
	return cmp.Or(p.most, entriesAtFirst)
}

// took records the duration of a call of Apply, and sizes the next call.
func (p *pace) took(entries int, d time.Duration) {
	switch {
	case entries == 1:
		p.perEntry = p.perEntry && d > p.single/2
		p.before, p.single = p.single, d
	case entries == 2 && p.single > 0:
		p.perEntry = d > p.single*3/2
	}
	p.single = min(p.single, d)
	fixed := min(p.single, p.before) // one of them may have met a stall
	if p.perEntry {
		fixed = 0
	}
	// Most state machines have no such cost. The leader's loop reads the field in each round, so
	// writing their microseconds would only move its cache line.
	if ms := int64(fixed.Truncate(time.Millisecond)); ms != p.fixed.Load() {
		p.fixed.Store(ms)
	}

	aim := max(callTimeMax, 2*fixed) // smaller calls would not return much sooner
	// A call that was fast but not full says nothing about larger ones. The size grows at most
	// fourfold, since the estimate comes from a single call.
	if d > aim || entries == p.next() {
		fitting := int64(entries) * int64(aim) / int64(max(d, 1))
		p.most = int(max(1, min(fitting, 4*int64(entries), applyEntriesMax)))
	}
}

// CallTime returns the fixed cost of a call of Apply, such as a sync, in whole milliseconds.
func (a *Applier) CallTime() time.Duration { return time.Duration(a.pace.fixed.Load()) }

// ApplyTime returns the total time of all completed calls of Apply.
func (a *Applier) ApplyTime() time.Duration { return time.Duration(a.pace.total.Load()) }

// Cut stops applying after the current call of Apply. Callers of later entries get an
// [contract.UnknownError]: their entries are in the log and will be applied at the next start.
func (a *Applier) Cut() { a.pace.cut.Store(true) }

// give passes entries to the state machine, in several calls if it is slow.
func (a *Applier) give(entries []Entry, results []Result) error {
	for len(entries) > 0 {
		if a.pace.cut.Load() {
			return errCut
		}
		n := len(entries)
		if !a.pace.off {
			n = min(n, a.pace.next())
		}
		began := a.clock()
		err := Guard("Apply", entries[0].ID.Index, entries[n-1].ID.Index, func() error {
			// Limit the capacity, so that an append in Apply can't overwrite later entries.
			return a.sm.Apply(entries[:n:n], results[:n:n])
		})
		if err != nil {
			return err
		}
		d := a.clock() - began
		a.pace.took(n, d)
		a.pace.total.Add(int64(d))
		if a.events.Took != nil {
			a.events.Took(d)
		}
		// Without callers, results are read only until the next call.
		if a.batch.awaited || n < len(entries) {
			a.batch.takeResults(entries[:n], results[:n])
		}
		entries, results = entries[n:], results[n:]
		a.batch.ran += n
	}
	return nil
}
