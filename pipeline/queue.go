package pipeline

import (
	"context"
	"math"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec/contract"
)

// Ticket is the handle of a call that waits for admission, by which the call can be withdrawn. It
// is also the call's element in a wait list.
//
//	needsMemory --memory is free--> copying --> ready --the window has space--> admitted
//	     '--------- its caller gives up, or it is refused ---------> gone <--------'
//
// Consecutive asynchronous proposals that can't be canceled form a run: they share one Ticket, and
// are encoded into its batches at once. So they cost no more per entry than without a backlog.
//
// Owner: none; the lock of its [Intake] guards it.
type Ticket struct {
	list           *waitList // nil once the call is admitted or gone
	prev, next     *Ticket
	state          waitState
	entries        entries // of a run, only the size, the arrival and bulk are used
	arrived        time.Time
	ctx            context.Context // nil for a run
	deadline       time.Time       // zero for none
	mayCancelEarly bool            // [Patience] applies to the caller
	// datas are the call's entries. A large call and a run have built batches instead.
	datas   [][]byte
	batches filling
	// counted is the size with which the call counts toward the memory limit. It is 0 while the
	// caller owns the data.
	counted int
	// granted is closed when the call stops waiting for memory. It is nil if it never waited.
	granted chan struct{}
	// overtakenBytes is the size of the asynchronous proposals that have overtaken the call while
	// it waited for memory.
	overtakenBytes int
	// permitOnly is set if the caller keeps the data; see [Intake.EnqueueTurn].
	permitOnly bool
	// answered is set once a call of [Intake.Enqueue] has its response. committed is the time of
	// the Committed callback, nil before it.
	answered  atomic.Bool
	committed atomic.Pointer[time.Time]
}

// cancelAfterCommitMax is the time after the commit within which a cancellation is taken to mean
// that the caller wanted only the commit.
const cancelAfterCommitMax = 100 * time.Millisecond

// wasServed reports whether an admitted call that is canceled now has delivered its result, or the
// commit that its caller waited for. Such a cancellation is no sign of overload. The lock is held.
func (in *Intake) wasServed(t *Ticket) bool {
	now := in.cfg.Now()
	committedAt := t.committed.Load()
	switch {
	case t.answered.Load():
		return true
	case committedAt == nil || now.Sub(*committedAt) > cancelAfterCommitMax:
		return false
	case !t.deadline.IsZero() && !now.Before(t.deadline):
		// The caller has timed out, which is not its own choice.
		return false
	}
	// While other callers give up in the queue, calls are admitted just before they would give up
	// too. A cancellation right after the commit is then a coincidence.
	return now.Sub(in.gaveUpWaitingAt) > cancelAfterCommitMax
}

type waitState uint8

const (
	needsMemory waitState = iota
	copying
	ready
	admitted
	gone
)

func (t *Ticket) isRun() bool   { return t.ctx == nil }
func (t *Ticket) isReady() bool { return t != nil && t.state == ready }

// dropData releases the call's entries, since its caller may hold the Ticket for much longer.
func (t *Ticket) dropData() {
	t.datas = nil
	t.batches = filling{}
}

// ended returns an error if the caller has canceled or timed out. Its goroutine may not
// have noticed yet.
func (t *Ticket) ended(now time.Time) error {
	switch {
	case t.ctx.Err() != nil:
		return EndedWaiting(t.ctx, waitsForAdmission)
	case t.deadline.IsZero() || now.Before(t.deadline):
		return nil
	case t.ctx.Done() == nil:
		// The caller waits elsewhere, so there is no context whose error it could get.
		return &contract.OverloadError{}
	}
	// The deadline has passed, but the context's timer has not fired yet.
	late := context.DeadlineExceeded
	return &contract.ContextError{Err: late, Cause: late, What: waitsForAdmission}
}

// waitsForAdmission is the [contract.ContextError].What of a call that gave up before its
// admission.
const waitsForAdmission = "room for a proposal"

// waitList is a doubly linked list of the calls and runs that wait for admission, oldest first.
type waitList struct {
	first, last *Ticket
	// needsMemory is the first call in that state.
	// Invariant: no call behind it counts toward the memory limit.
	needsMemory *Ticket
	length      atomic.Int32 // calls and runs; changed under the lock, read without
	calls       int          // length without the runs
	bytes       int          // of all calls and runs
	counted     int          // the part of bytes that counts toward the memory limit
}

func (in *Intake) waitLists() [3]*waitList {
	return [...]*waitList{&in.postponed, &in.ordinary, &in.bulk}
}

// insert puts t before next, or at the end if next is nil.
func (l *waitList) insert(t, next *Ticket) {
	t.list = l
	t.prev, t.next = l.before(next), next
	if t.prev == nil {
		l.first = t
	} else {
		t.prev.next = t
	}
	if next == nil {
		l.last = t
	} else {
		next.prev = t
	}
	l.tally(t, 1)
}

// before returns the element before t, or the last one if t is nil.
func (l *waitList) before(t *Ticket) *Ticket {
	if t == nil {
		return l.last
	}
	return t.prev
}

func (l *waitList) remove(t *Ticket) {
	if l.needsMemory == t {
		l.advanceNeedsMemory(t.next)
	}
	if t.prev == nil {
		l.first = t.next
	} else {
		t.prev.next = t.next
	}
	if t.next == nil {
		l.last = t.prev
	} else {
		t.next.prev = t.prev
	}
	t.list = nil
	t.prev, t.next = nil, nil
	l.tally(t, -1)
}

func (l *waitList) moveTo(other *waitList, t *Ticket) {
	l.remove(t)
	other.insert(t, nil)
}

// tally adds t to the list's counts, or with a sign of -1 subtracts it.
func (l *waitList) tally(t *Ticket, sign int) {
	l.length.Add(int32(sign))
	l.bytes += sign * t.entries.bytes
	l.counted += sign * t.counted
	if !t.isRun() {
		l.calls += sign
	}
}

// resize adds bytes, which may be negative, to the size of a run.
func (l *waitList) resize(run *Ticket, bytes int) {
	run.entries.bytes += bytes
	run.counted += bytes
	l.bytes += bytes
	l.counted += bytes
}

// advanceNeedsMemory sets needsMemory to the first call from t on that waits for memory, or to nil.
func (l *waitList) advanceNeedsMemory(t *Ticket) {
	for t != nil && t.state != needsMemory {
		t = t.next
	}
	l.needsMemory = t
}

// Line has the statistics of the calls that wait for admission, and of those that did. It excludes
// the asynchronous proposals that can't be canceled.
type Line struct {
	Calls    int           // number of calls that wait now
	Oldest   time.Duration // how long the first of them has waited, apart from bulk proposals
	Admitted uint64        // number of calls that were admitted after a wait
	Waited   time.Duration // the sum of their waits
}

// Line returns how many calls wait for admission, and how long calls have waited.
func (in *Intake) Line() Line {
	in.mu.Lock()
	defer in.mu.Unlock()
	stats := Line{
		Calls:    in.postponed.calls + in.ordinary.calls + in.bulk.calls,
		Admitted: in.delayed,
		Waited:   in.delay,
	}
	// Calls are postponed from the front of the ordinary list, so a postponed one is the oldest.
	oldest := in.postponed.first
	for t := in.ordinary.first; oldest == nil && in.ordinary.calls > 0; t = t.next {
		if !t.isRun() {
			oldest = t
		}
	}
	if oldest != nil {
		stats.Oldest = in.cfg.Now().Sub(oldest.arrived)
	}
	return stats
}

// Withdraw cancels a call. If the call still waits for admission, Withdraw removes it, fails it
// with err and returns true. An admitted call goes on, and may be recorded as a [Departure].
func (in *Intake) Withdraw(t *Ticket, err error) bool {
	in.mu.Lock()
	defer in.unlock()
	switch t.state {
	case gone:
		return false
	case admitted:
		if !in.wasServed(t) {
			in.noteDeparture(t)
		}
		// A second Withdraw must not record the call again.
		t.state = gone
		return false
	}
	// If the call was first, it may have held up a ready one, which the loop can now admit.
	wasFirst := t.prev == nil
	in.withdraw(t, err)
	in.mustWake = in.mustWake || (wasFirst && in.Room() > 0)
	return true
}

// withdraw ends a waiting call whose caller has given up, or is about to. The lock is held.
func (in *Intake) withdraw(t *Ticket, err error) {
	if t.state == needsMemory {
		in.refused.Full += uint64(t.entries.count)
	} else {
		in.refused.Abandoned += uint64(t.entries.count)
	}
	in.noteDeparture(t)
	in.refuse(t, err)
	in.grantMemory()
}

// noteDeparture records for overload detection that a caller has given up. The lock is held.
func (in *Intake) noteDeparture(t *Ticket) {
	// Without an allowance, nobody takes the records. Long waits are normal for bulk writes, and no
	// sign of overload.
	if !in.allowed || t.entries.bulk {
		return
	}
	now := in.cfg.Now()
	d := Departure{
		Entries:  t.entries.count,
		Waited:   now.Sub(t.arrived),
		Left:     math.MaxInt64,
		Admitted: t.state == admitted,
	}
	if !t.mayCancelEarly {
		// Report a timeout, so that the call's age does not enter [Patience].
		d.Left = 0
	} else if !t.deadline.IsZero() {
		d.Left = max(0, t.deadline.Sub(now))
	}
	if !d.Admitted {
		in.gaveUpWaitingAt = now
	}
	in.departures = append(in.departures, d)
	in.departed.Store(true)
}

// refuse fails a waiting call with err. A run may be refused only while it is copying: it then has
// a single proposal, to whose caller [Intake.enterAsync] returns the error. The lock is held.
func (in *Intake) refuse(t *Ticket, err error) {
	if t.state == needsMemory && t.granted != nil {
		// Wake the caller, which is blocked in [Intake.enter].
		close(t.granted)
	}
	t.list.remove(t)
	in.count(-t.counted)
	t.state = gone
	t.dropData()
	w := t.entries.waiter
	switch {
	case t.isRun():
		// enterAsync returns the error, so no callback may get it too.
	case w.call != nil:
		w.call.fail(t.entries.count, err)
	case w.ordered && in.cfg.Callbacks != nil && t.ctx.Done() != nil:
		// This is a call of [Intake.SubmitAsync], whose callback must not run concurrently
		// with those of other calls.
		//
		// The call counts until it is answered. Otherwise refusals could pile up without a bound
		// behind a state machine that hangs.
		in.count(EntryOverhead)
		in.cfg.Callbacks(func() {
			in.mu.Lock()
			in.count(-EntryOverhead)
			in.grantMemory()
			in.unlock()
			w.fn(Result{}, err)
		})
	default:
		in.answers = append(in.answers, func() { w.fn(Result{}, err) })
	}
}
