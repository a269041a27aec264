package pipeline

import (
	"context"
	"errors"
	"sync/atomic"
	"time"
)

// Ticket is a call that waits in line for admission.
//
//	needsMemory --the intake has space--> copying --> ready --the allowance has room--> gone
//	     '---------------- its caller leaves, or it is refused --------------------------^
//
// Owner: none; the lock of its [Intake] guards it.
type Ticket struct {
	prev, next *Ticket
	state      ticketState
	entries    entries
	ctx        context.Context
	arrived    time.Time
	deadline   time.Time // zero for none
	// datas are the call's entries. A large blocking call has built its batches instead.
	datas [][]byte
	large filling
	// counted is what the ticket counts for in the intake's bytes; 0 if the data is its caller's.
	counted int
	granted chan struct{} // closed when it stops needing memory; nil if it never did
}

type ticketState uint8

const (
	needsMemory ticketState = iota
	copying
	ready
	gone
)

// line is the calls that wait, in their order of arrival.
type line struct {
	first, last *Ticket
	// needsMemory is the first ticket in that state. Invariant: no blocking call behind it is in another.
	needsMemory *Ticket
	calls       atomic.Int32 // changed under the lock, read without
	bytes       int          // of all tickets
	counted     int          // the part of bytes that counts in the intake's
	admitted    uint64       // calls so far
	waited      time.Duration
	// refusals are callbacks to run once the lock is released.
	refusals []func()
}

func (l *line) push(t *Ticket) {
	if t.prev = l.last; l.last == nil {
		l.first = t
	} else {
		l.last.next = t
	}
	l.last = t
	l.calls.Add(1)
	l.bytes += t.entries.bytes
}

func (l *line) remove(t *Ticket) {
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
	t.prev, t.next, t.state = nil, nil, gone
	l.calls.Add(-1)
	l.bytes -= t.entries.bytes
	l.counted -= t.counted
}

func (l *line) skipToNeedy(t *Ticket) {
	for t != nil && t.state != needsMemory {
		t = t.next
	}
	l.needsMemory = t
}

// Line describes the calls that wait for admission, and those that did.
type Line struct {
	Calls    int           // that wait now
	Oldest   time.Duration // how long the first of them has waited
	Admitted uint64        // calls that were admitted after a wait
	Waited   time.Duration // the sum of their waits
}

// Line returns the state of the line.
func (in *Intake) Line() Line {
	in.mu.Lock()
	defer in.mu.Unlock()
	l := Line{Calls: int(in.line.calls.Load()), Admitted: in.line.admitted, Waited: in.line.waited}
	if first := in.line.first; first != nil {
		l.Oldest = in.cfg.Now().Sub(first.arrived)
	}
	return l
}

// lineUp puts a blocking call in line, and copies its entries once there is memory for them. If it kept the
// caller's slices, the compiler would move the data of all calls to the heap. The lock is held before and after.
func (in *Intake) lineUp(ctx context.Context, deadline time.Time, e *entries, datas [][]byte) *Ticket {
	t := &Ticket{entries: *e, ctx: ctx, arrived: in.cfg.Now(), deadline: deadline}
	in.line.push(t)
	if in.line.needsMemory == nil {
		in.line.needsMemory = t
		in.grantMemory()
	}
	if t.state == needsMemory {
		t.granted = make(chan struct{})
		in.mu.Unlock()
		select {
		case <-t.granted:
		case <-ctx.Done():
		}
		in.mu.Lock()
	}
	if t.state != copying {
		return t
	}
	if e.bytes >= largeBytes {
		t.large = in.copyLarge(e, datas)
	} else {
		t.datas = make([][]byte, len(datas))
		for i, data := range datas {
			t.datas[i] = append([]byte(nil), data...)
		}
	}
	if t.state == copying { // unless the intake was closed meanwhile
		t.state = ready
	}
	return t
}

// grantMemory lets the oldest calls without memory copy their entries, as far as there is space. The lock is held.
func (in *Intake) grantMemory() {
	l := &in.line
	for t := l.needsMemory; t != nil; t = l.needsMemory {
		if !in.hasSpace(t.entries.bytes, l.counted) {
			return
		}
		t.state, t.counted = copying, t.entries.bytes
		l.counted += t.counted
		in.count(t.counted)
		if t.granted != nil {
			close(t.granted)
		}
		l.skipToNeedy(t.next)
	}
}

// Enqueue is [Intake.Submit] for a caller that waits elsewhere, for at most timeout if that is above 0. p.Data
// must not change until fn is called. If the call has to wait in line, Enqueue returns its ticket, else nil.
// After an error fn is never called.
func (in *Intake) Enqueue(p *Proposal, timeout time.Duration, fn func(Result, error)) (*Ticket, error) {
	a, err := in.checkProposal(p)
	if err != nil {
		return nil, err
	}
	e := entries{waiter: waiter{fn: fn}, attrs: a, committed: p.Committed}
	datas := [][]byte{p.Data}
	var deadline time.Time
	if timeout > 0 {
		deadline = in.cfg.Now().Add(timeout)
	}
	in.mu.Lock()
	defer in.unlock()
	if err := in.arrive(&e, p.Observe, datas); err != nil {
		return nil, err
	}
	if err := in.overloaded(&e, deadline, in.line.bytes); err != nil {
		return nil, err
	}
	if in.isOpen(e.bytes) {
		return nil, in.add(&in.filling, &e, datas)
	}
	t := &Ticket{state: ready, entries: e, ctx: context.Background(), arrived: in.cfg.Now(), deadline: deadline, datas: datas}
	in.line.push(t)
	in.wakes = in.wakes || in.line.first == t
	return t, nil
}

// Withdraw takes a call of [Intake.Enqueue] out of the line, and passes err to its function. It returns false,
// and does nothing, if the call no longer waits there.
func (in *Intake) Withdraw(t *Ticket, err error) bool {
	in.mu.Lock()
	defer in.unlock()
	if t.state == gone {
		return false
	}
	wasFirst := in.line.first == t
	in.abandon(t, err)
	in.wakes = in.wakes || (wasFirst && in.Room() > 0) // the next one may be ready
	return true
}

// abandon ends a ticket whose caller has left, or is about to. The lock is held.
func (in *Intake) abandon(t *Ticket, err error) {
	if t.state == needsMemory {
		in.refused.Full += uint64(t.entries.count)
	} else {
		in.refused.Abandoned += uint64(t.entries.count)
	}
	if errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*OverloadError)) {
		in.missed.Add(1)
	}
	in.refuse(t, err)
	in.grantMemory()
}

// refuse ends a ticket with an error. The lock is held.
func (in *Intake) refuse(t *Ticket, err error) {
	if t.state == needsMemory && t.granted != nil {
		close(t.granted)
	}
	in.line.remove(t)
	in.count(-t.counted)
	if w := t.entries.waiter; w.call != nil {
		w.call.fail(t.entries.count, err)
	} else {
		in.line.refusals = append(in.line.refusals, func() { w.fn(Result{}, err) })
	}
}

// admitWaiting moves calls from the line into batches while there is room. The lock is held.
func (in *Intake) admitWaiting(overtake bool) {
	if in.line.first == nil || (in.deferredBytes.Load() > 0 && !overtake) {
		return
	}
	now := in.cfg.Now()
	for t := in.line.first; t != nil && t.state == ready && in.filling.bytes < in.Room(); t = in.line.first {
		if err := t.ended(now); err != nil {
			in.abandon(t, err)
			continue
		}
		if err := in.overloaded(&t.entries, t.deadline, 0); err != nil {
			in.refuse(t, err)
			continue
		}
		in.line.remove(t)
		in.line.admitted++
		in.line.waited += now.Sub(t.arrived)
		in.count(t.entries.bytes - t.counted)
		if t.datas != nil {
			in.filling.add(&in.cfg, &t.entries, t.datas)
		} else {
			in.filling.join(&t.large)
		}
		t.datas, t.large = nil, filling{}
	}
	in.grantMemory()
}

// ended returns an error if the ticket's caller has left. Its goroutine may not have noticed yet.
func (t *Ticket) ended(now time.Time) error {
	switch {
	case t.ctx.Err() != nil:
		return EndedWaiting(t.ctx, waitsForRoom)
	case t.deadline.IsZero() || now.Before(t.deadline):
		return nil
	case t.entries.waiter.call == nil:
		return &OverloadError{}
	}
	return &ContextError{Err: context.DeadlineExceeded, Cause: context.DeadlineExceeded, What: waitsForRoom}
}

const waitsForRoom = "room for a proposal"
