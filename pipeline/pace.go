package pipeline

import (
	"cmp"
	"sync/atomic"
	"time"
)

// pace limits the entries in one call of Apply by time. Between two calls of a slow state machine callers get their
// answers, and the node can close.
type pace struct {
	most int // entries for the next call; 0 before the first one
	// single is how long a call with one entry took, 0 if unknown. perEntry says that two took much longer, so that the
	// cost is not one of the call, such as a sync.
	single   time.Duration
	perEntry bool
	cut      atomic.Bool
}

const (
	// callTimeMax is the aim for the duration of one call, judged by the calls before.
	callTimeMax = 100 * time.Millisecond
	// entriesAtFirst is the size of the first call. Fast state machines get full batches a few calls later.
	entriesAtFirst = 64
)

func (p *pace) next() int { return cmp.Or(p.most, entriesAtFirst) }

func (p *pace) took(entries int, d time.Duration) {
	switch {
	case entries == 1:
		p.perEntry = p.perEntry && d > p.single/2
		p.single = d
	case entries == 2 && p.single > 0:
		p.perEntry = d > p.single*3/2
	}
	p.single = min(p.single, d)
	aim := callTimeMax
	if !p.perEntry { // smaller calls would not return much sooner
		aim = max(aim, 2*p.single)
	}
	if d > aim || entries == p.next() {
		fitting := int64(entries) * int64(aim) / int64(max(d, 1))
		p.most = int(max(1, min(fitting, 4*int64(entries), applyEntriesMax)))
	}
}

// Cut stops applying after the current call of Apply. Callers of later entries get an [UnknownError]: their entries
// are in the log and will be applied at the next start.
func (a *Applier) Cut() { a.pace.cut.Store(true) }

// entriesMax limits the frames that are applied together, because all their callers wait for the last of them.
func (a *Applier) entriesMax() int {
	if a.manual {
		return applyEntriesMax
	}
	return a.pace.next()
}

// give passes entries to the state machine, in several calls if it is slow. A simulation has only virtual time, so it
// always uses one call.
func (a *Applier) give(entries []Entry, results []Result) error {
	for len(entries) > 0 {
		if a.pace.cut.Load() {
			return errCut
		}
		n := len(entries)
		if !a.manual {
			n = min(n, a.pace.next())
		}
		var began time.Time
		timed := n > 1 || a.pace.next() == 1 || a.events.Took != nil
		if timed {
			began = time.Now()
		}
		err := Guard("Apply", entries[0].ID.Index, entries[n-1].ID.Index, func() error { return a.sm.Apply(entries[:n:n], results[:n:n]) })
		if err != nil {
			return err
		}
		if timed {
			d := time.Since(began)
			a.pace.took(n, d)
			if a.events.Took != nil {
				a.events.Took(d)
			}
		}
		entries, results = entries[n:], results[n:]
		a.batch.ran += n
	}
	return nil
}
