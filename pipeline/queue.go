package pipeline

import (
	"context"
	"errors"
	"math"
	"sync/atomic"
	"time"
)

// Ticket is a call's place in an admission queue, and the handle by which it is canceled.
//
//	needsMemory --the intake has space--> copying --> ready --the allowance has room--> admitted
//	     '------------- its caller leaves, or it is refused ------------> gone <-----------'
//
// Successive asynchronous proposals that can't be canceled share one ticket, a run, and are encoded
// into its batches at once. Bulk writes therefore cost no more per entry than without a backlog.
//
// Owner: none; the lock of its [Intake] guards it.
type Ticket struct {
	queue      *queue // nil once it is admitted or gone
	prev, next *Ticket
	state      ticketState
	entries    entries // of a run, only bytes and arrival are set
	arrived    time.Time
	ctx        context.Context // nil for a run
	deadline   time.Time       // zero for none
	mayHangUp  bool            // [Patience] applies to the caller
	// datas are the call's entries. A large call and a run have built batches instead.
	datas   [][]byte
	batches filling
	// counted is the memory charged to the intake for the ticket; 0 while the caller owns the data.
	counted int
	// granted is closed when the ticket stops needing memory. It is nil if it never did.
	granted chan struct{}
	// passed is how many bytes of asynchronous proposals have passed it while it needed memory.
	passed int
	// permitOnly is set if its caller keeps the data; see [Intake.EnqueueTurn].
	permitOnly bool
	// answered is set once a call of [Intake.Enqueue] has its response. committed is the time of the
	// Committed callback, nil before it.
	answered  atomic.Bool
	committed atomic.Pointer[time.Time]
}

// leavesAtCommitMax is the time after the commit within which a cancellation is taken to mean that
// the caller wanted only the commit.
const leavesAtCommitMax = 100 * time.Millisecond

// wasServed reports whether an admitted call that is canceled now has delivered its result, or the
// commit that its caller waited for. Such a cancellation is no sign of overload. The lock is held.
func (in *Intake) wasServed(t *Ticket) bool {
	now, at := in.cfg.Now(), t.committed.Load()
	switch {
	case t.answered.Load():
		return true
	case at == nil, now.Sub(*at) > leavesAtCommitMax, !t.deadline.IsZero() && !now.Before(t.deadline):
		return false
	}
	// While other callers give up in the queue, calls are admitted just before they would give up
	// too. A cancellation right after the commit is then a coincidence.
	return now.Sub(in.leftQueueAt) > leavesAtCommitMax
}

type ticketState uint8

const (
	needsMemory ticketState = iota
	copying
	ready
	admitted
	gone
)

func (t *Ticket) isRun() bool   { return t.ctx == nil }
func (t *Ticket) isReady() bool { return t != nil && t.state == ready }

// ended returns an error if the ticket's caller has canceled or timed out. Its goroutine may not
// have noticed yet.
func (t *Ticket) ended(now time.Time) error {
	switch {
	case t.ctx.Err() != nil:
		return EndedWaiting(t.ctx, waitsForRoom)
	case t.deadline.IsZero() || now.Before(t.deadline):
		return nil
	case t.ctx.Done() == nil: // its caller waits elsewhere
		return &OverloadError{}
	}
	return &ContextError{Err: context.DeadlineExceeded, Cause: context.DeadlineExceeded, What: waitsForRoom}
}

const waitsForRoom = "room for a proposal"

// queue holds calls that wait for admission: a doubly linked list of tickets, oldest first.
type queue struct {
	first, last *Ticket
	// needsMemory is the first ticket in that state.
	// Invariant: no ticket behind it counts in the intake's bytes.
	needsMemory *Ticket
	length      atomic.Int32 // changed under the lock, read without
	calls       int          // tickets that are not runs
	bytes       int          // of all tickets
	counted     int          // the part of bytes that counts in the intake's
}

func (in *Intake) queues() [3]*queue { return [...]*queue{&in.postponed, &in.queue, &in.bulk} }

// insert puts a ticket before another one, or at the end if that is nil.
func (l *queue) insert(t, next *Ticket) {
	t.queue, t.prev, t.next = l, l.before(next), next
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

// before returns the ticket before another one, or the last if that is nil.
func (l *queue) before(t *Ticket) *Ticket {
	if t == nil {
		return l.last
	}
	return t.prev
}

func (l *queue) remove(t *Ticket) {
	if l.needsMemory == t {
		l.skipToNeedy(t.next)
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
	t.queue, t.prev, t.next = nil, nil, nil
	l.tally(t, -1)
}

func (l *queue) moveTo(other *queue, t *Ticket) {
	l.remove(t)
	other.insert(t, nil)
}

// tally adds a ticket to the queue's counts, or with a sign of -1 subtracts it.
func (l *queue) tally(t *Ticket, sign int) {
	l.length.Add(int32(sign))
	l.bytes += sign * t.entries.bytes
	l.counted += sign * t.counted
	if !t.isRun() {
		l.calls += sign
	}
}

// resize changes the bytes of a run.
func (l *queue) resize(run *Ticket, bytes int) {
	run.entries.bytes += bytes
	run.counted += bytes
	l.bytes += bytes
	l.counted += bytes
}

func (l *queue) skipToNeedy(t *Ticket) {
	for t != nil && t.state != needsMemory {
		t = t.next
	}
	l.needsMemory = t
}

// Line describes the calls that wait for admission, and those that did. It excludes the
// asynchronous proposals that can't be canceled.
type Line struct {
	Calls    int           // that wait now
	Oldest   time.Duration // how long the first of them has waited, apart from bulk proposals
	Admitted uint64        // calls that were admitted after a wait
	Waited   time.Duration // the sum of their waits
}

// Line returns the state of the queue.
func (in *Intake) Line() Line {
	in.mu.Lock()
	defer in.mu.Unlock()
	state := Line{Calls: in.postponed.calls + in.queue.calls + in.bulk.calls, Admitted: in.delayed, Waited: in.delay}
	oldest := in.postponed.first
	for t := in.queue.first; oldest == nil && in.queue.calls > 0; t = t.next {
		if !t.isRun() {
			oldest = t
		}
	}
	if oldest != nil {
		state.Oldest = in.cfg.Now().Sub(oldest.arrived)
	}
	return state
}

// Withdraw cancels a ticket. If its call still waits for admission, Withdraw dequeues it, fails it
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
		t.state = gone
		return false
	}
	wasFirst := t.prev == nil
	in.withdraw(t, err)
	in.wakes = in.wakes || (wasFirst && in.Room() > 0) // the next one may be ready
	return true
}

// withdraw ends a waiting ticket whose caller has given up, or is about to. The lock is held.
func (in *Intake) withdraw(t *Ticket, err error) {
	if t.state == needsMemory {
		in.refused.Full += uint64(t.entries.count)
	} else {
		in.refused.Abandoned += uint64(t.entries.count)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*OverloadError)) {
		in.missed.Add(1)
	}
	in.noteDeparture(t)
	in.refuse(t, err)
	in.grantMemory()
}

// noteDeparture records for overload detection that a caller has given up. The lock is held.
func (in *Intake) noteDeparture(t *Ticket) {
	if !in.allowed || t.entries.bulk { // long waits are normal for bulk writes, and no sign of overload
		return
	}
	now := in.cfg.Now()
	d := Departure{Entries: t.entries.count, Waited: now.Sub(t.arrived), Left: math.MaxInt64, Admitted: t.state == admitted}
	if !t.mayHangUp {
		d.Left = 0
	} else if !t.deadline.IsZero() {
		d.Left = max(0, t.deadline.Sub(now))
	}
	if !d.Admitted {
		in.leftQueueAt = now
	}
	in.departures = append(in.departures, d)
	in.departed.Store(true)
}

// refuse fails a queued ticket with err. A run may be refused only while it is copying: it then has
// a single proposal, to whose caller [Intake.enterAsync] returns the error. The lock is held.
func (in *Intake) refuse(t *Ticket, err error) {
	if t.state == needsMemory && t.granted != nil {
		close(t.granted)
	}
	t.queue.remove(t)
	in.count(-t.counted)
	t.state, t.datas, t.batches = gone, nil, filling{}
	switch w := t.entries.waiter; {
	case t.isRun():
	case w.call != nil:
		w.call.fail(t.entries.count, err)
	case w.ordered && in.cfg.Callbacks != nil && t.ctx.Done() != nil: // other callers wait elsewhere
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
