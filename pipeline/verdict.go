package pipeline

import (
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// The bytes of a result can't tell a changed rule from a reworded message. So an applier that differs
// from a record goes on applying, but gives nothing out until its verdict has ended:
//
//   - by an [Acceptance], which an operator has asked for;
//   - by an [Excuse], which says that results vary by design;
//   - by another state, such as a peer's;
//   - or after a restart, if the same record then agrees.

// Verdict says that the state machine has differed from a record. It never changes once published.
type Verdict struct {
	// Span has the entries of the first record that differed, and Record is its index.
	Span
	Record codec.Index

	// MayVary is set if the fields below can show that results vary by design. A replay can't, since
	// nodes that replay a changed rule from different snapshots also differ from each other.
	MayVary bool
	// Writer is the leader that wrote Record.
	Writer codec.NodeID
	// Loaded is the last entry that this state machine has not applied itself.
	Loaded codec.Index
	// Sum is its value for Record, and LatestSum that for Latest, the newest record that was compared.
	Sum, LatestSum uint32
	Latest         codec.Index
	// Again says that results have varied before, or differ soon after they were accepted.
	Again bool
}

// Concerns reports whether a saved state may have the difference. It is that of a snapshot at base,
// and holds the entries up to held. A node with a verdict takes no snapshot, so a later one is a
// peer's.
func (v *Verdict) Concerns(base, held codec.Index) bool {
	return base < v.Record && max(base, held) >= v.First
}

// probationRecords is for how many records a difference counts as [Verdict].Again after an acceptance.
const probationRecords = 8

// verdicts is what an applier has concluded from the records.
//
// Owner: the applier's goroutine; any goroutine may read the atomic fields.
type verdicts struct {
	// strict says that the program has ruled out results that vary.
	strict bool
	// loaded is the last entry of the state that was loaded.
	loaded codec.Index
	// onProbation is how many records must still agree since this process's difference was accepted.
	onProbation int

	standing atomic.Pointer[Verdict]
	// varied has the first difference that the log has excused.
	varied atomic.Pointer[Span]
	// replayEnd is the last entry that the log had at this start.
	replayEnd atomic.Uint64
	excused   atomic.Uint64
	agreed    atomic.Uint64
}

// SetReplayEnd says up to which entry the log is from before this start. Call it before those
// entries are pushed. It never rises afterwards.
func (a *Applier) SetReplayEnd(last codec.Index) { a.verdicts.replayEnd.Store(uint64(last)) }

// ReplayEnd returns the value of [Applier.SetReplayEnd].
func (a *Applier) ReplayEnd() codec.Index { return codec.Index(a.verdicts.replayEnd.Load()) }

// Verdict returns the standing verdict, or nil.
func (a *Applier) Verdict() *Verdict { return a.verdicts.standing.Load() }

// CheckAgrees returns a [contract.DivergedError] while a verdict stands. Whatever gives out the state
// or its results asks here first.
func (a *Applier) CheckAgrees() error {
	if v := a.Verdict(); v != nil {
		return &contract.DivergedError{Node: a.compare.node, First: v.First, Last: v.Last}
	}
	return nil
}

// Varied reports whether the log has excused a difference since the start, or the last acceptance.
func (a *Applier) Varied() bool { return a.verdicts.varied.Load() != nil }

// Differs reports whether there is an [Applier.Difference].
func (a *Applier) Differs() bool { return a.Verdict() != nil || a.Varied() }

// Difference returns the entries of the verdict, or else the first ones whose results have varied.
func (a *Applier) Difference() Span {
	if v := a.Verdict(); v != nil {
		return v.Span
	}
	if s := a.verdicts.varied.Load(); s != nil {
		return *s
	}
	return Span{}
}

// Excused returns the newest applied record that has tolerated differences, 0 for none.
func (a *Applier) Excused() codec.Index { return codec.Index(a.verdicts.excused.Load()) }

// Agreed returns the number of records, with results or a digest, with which the state machine has agreed.
func (a *Applier) Agreed() uint64 { return a.verdicts.agreed.Load() }

// tolerates reports whether a record lets results vary. A strict program believes that only of its
// replay, which may be from a time with another setting.
func (a *Applier) tolerates(r *takenRecord) bool {
	return r.Unstable && (!a.verdicts.strict || r.at <= a.ReplayEnd())
}

// judge notes the outcome of a record. sum is this state machine's value.
func (a *Applier) judge(r *takenRecord, covered Span, sum uint64, agrees bool) {
	c, standing := &a.verdicts, a.Verdict()
	if agrees && sum != 0 { // without results there was nothing to compare
		c.agreed.Add(1)
		c.onProbation = max(0, c.onProbation-1)
	}
	short := uint32(sum ^ sum>>32)
	switch {
	case agrees && standing != nil && standing.Record == r.at:
		a.setVerdict(nil) // it is from before this start, and the saved state is sound
	case !agrees && a.tolerates(r):
		c.varied.CompareAndSwap(nil, new(covered))
	case !agrees && (standing == nil || r.at < standing.Record):
		// If a part of either sum was loaded, it may be that of another program.
		isNew := r.at > a.ReplayEnd() && c.loaded < covered.First && !r.loaded
		a.setVerdict(&Verdict{
			Span: covered, Record: r.at, MayVary: isNew && !c.strict, Writer: r.writer, Loaded: c.loaded,
			Sum: short, LatestSum: short, Latest: r.at, Again: c.onProbation > 0 || a.Varied(),
		})
	case standing != nil && standing.MayVary:
		next := *standing
		next.Latest, next.LatestSum = r.at, short
		a.setVerdict(&next)
	}
}

// excuse ends the verdict if a record covers it.
func (a *Applier) excuse(r *takenRecord) {
	c := &a.verdicts
	if r.Unstable {
		c.excused.Store(uint64(r.at))
	}
	// A verdict from before this start may be about a later record.
	v := a.Verdict()
	isEarlier := v != nil && v.Record < r.at
	switch {
	case r.by == byAcceptance:
		if a.Differs() && r.at > a.ReplayEnd() {
			c.onProbation = probationRecords
		}
		c.varied.Store(nil)
		if isEarlier {
			a.setVerdict(nil)
		}
	case isEarlier && a.tolerates(r) && r.excusesFrom() <= v.Record:
		c.varied.CompareAndSwap(nil, &v.Span)
		a.setVerdict(nil)
	}
}

// noteRestored ends a verdict whose state was replaced.
func (a *Applier) noteRestored() {
	if v := a.Verdict(); v != nil && !v.Concerns(a.state.base.ID.Index, a.held.Index) {
		a.setVerdict(nil)
	}
}

func (a *Applier) setVerdict(v *Verdict) {
	a.verdicts.standing.Store(v)
	if a.events.Judged != nil {
		a.events.Judged(v)
	}
}

// withholdResults tells the callers of applied frames that their outcome is unknown. A leader may
// have appended their writes before it applied the record that it differs from.
func (a *Applier) withholdResults(items []applyItem, cause error) {
	for i := range items {
		if b := items[i].batch; b != nil {
			items[i].batch = nil
			b.Lose(firstID(items[i].frame), cause)
		}
	}
}
