package pipeline

import (
	"context"
	"errors"
	"math"
	"time"

	"github.com/millrace/millrace/codec"
)

// call proposes the entries of a blocking call and waits until that is complete. After an error there is no call to
// release.
func (in *Intake) call(ctx context.Context, e *entries, observe func(StageTime), datas [][]byte) (*call, error) {
	if ctx.Err() != nil {
		return nil, EndedWaiting(ctx, "a proposal to be taken")
	}
	c := in.calls.get(len(datas))
	e.waiter.call = c
	t, err := in.enter(ctx, e, observe, datas)
	if err != nil {
		c.release()
		return nil, err
	}
	if c.wait(ctx) {
		return c, nil
	}
	if t != nil {
		in.Withdraw(t, EndedWaiting(ctx, waitsForRoom))
	}
	if c.isComplete() { // by the withdrawal, or at the same time as the context ended
		return c, nil
	}
	if errors.Is(ctx.Err(), context.DeadlineExceeded) {
		in.missed.Add(1)
	}
	return nil, &UnknownError{Cause: EndedWaiting(ctx, "a proposal to be committed and applied")}
}

// enter admits a blocking call, or puts it in line and returns its ticket.
func (in *Intake) enter(ctx context.Context, e *entries, observe func(StageTime), datas [][]byte) (*Ticket, error) {
	in.mu.Lock()
	defer in.unlock()
	if err := in.arrive(e, observe, datas); err != nil {
		return nil, err
	}
	open := in.isOpen(e.bytes)
	var deadline time.Time
	if !open || in.forecast != nil {
		deadline, _ = ctx.Deadline()
		if err := in.overloaded(e, deadline, in.line.bytes); err != nil {
			return nil, err
		}
	}
	if open {
		return nil, in.add(&in.filling, e, datas)
	}
	t := in.lineUp(ctx, deadline, e, datas)
	in.wakes = in.wakes || in.line.first == t
	return t, nil
}

// enterAsync admits or defers an asynchronous proposal.
func (in *Intake) enterAsync(e *entries, observe func(StageTime), data []byte) error {
	datas := [][]byte{data}
	in.mu.Lock()
	defer in.unlock()
	if err := in.arrive(e, observe, datas); err != nil {
		return err
	}
	unlimited := in.Room() == math.MaxInt && in.deferredBytes.Load() == 0
	if in.isOpen(e.bytes) || (unlimited && in.fits(e.bytes)) {
		return in.add(&in.filling, e, datas)
	}
	if unlimited || !in.hasSpace(e.bytes, int(in.deferredBytes.Load())) {
		in.refused.Full++
		return &BusyError{What: "intake", Bytes: in.Bytes(), Limit: in.limit()}
	}
	in.deferredBytes.Add(int64(e.bytes))
	if err := in.add(&in.deferred, e, datas); err != nil {
		in.deferredBytes.Add(-int64(e.bytes))
		return err
	}
	in.deferredEntries++
	return nil
}

// arrive completes the description of a call's entries, or returns the error of a closed intake. The lock is held.
func (in *Intake) arrive(e *entries, observe func(StageTime), datas [][]byte) error {
	if in.err != nil {
		return in.err
	}
	e.count, e.bytes = len(datas), len(datas)*EntryOverhead
	for _, data := range datas {
		e.bytes += len(data)
	}
	e.trace = in.sample.call()
	if observe != nil {
		e.trace = e.trace.also(observe)
	}
	if e.trace != nil {
		e.waiter.follow(e.trace)
	}
	return nil
}

func (in *Intake) limit() int { return in.cfg.Part.Max(in.cfg.BytesMax) }

// isOpen reports whether a call of so many bytes is admitted at once. The lock is held.
func (in *Intake) isOpen(bytes int) bool {
	nobodyWaits := in.line.first == nil && in.deferredBytes.Load() == 0
	return nobodyWaits && in.Bytes() < in.Room() && in.fits(bytes)
}

func (in *Intake) fits(bytes int) bool { return in.Bytes() == 0 || in.Bytes()+bytes <= in.limit() }

// hasSpace reports whether a call that has to wait may hold so many bytes, if those of its kind hold others. The line and
// the deferred proposals each leave an eighth of the limit to the other, and always get space for one call. The lock is
// held.
func (in *Intake) hasSpace(bytes, ofKind int) bool {
	held, limit := in.Bytes(), in.limit()
	admitted := held - in.line.counted - int(in.deferredBytes.Load())
	if admitted+ofKind == 0 {
		return true
	}
	return held+bytes <= limit && ofKind+bytes <= limit-limit/8
}

// add copies a call's entries into batches. It fails if the intake is closed meanwhile. The lock is held before and after.
func (in *Intake) add(to *filling, e *entries, datas [][]byte) error {
	in.count(e.bytes)
	if e.bytes < largeBytes {
		to.add(&in.cfg, e, datas)
	} else {
		large := in.copyLarge(e, datas)
		if in.err != nil {
			in.count(-e.bytes)
			return in.err
		}
		to.join(&large)
	}
	if !in.called && in.Bytes() >= in.callAt {
		in.called, in.wakes = true, true
	}
	return nil
}

// copyLarge copies the entries of a large call into batches of their own, without the lock, which the caller holds
// before and after.
//
// Only a few calls copy at once; the others are parked. Otherwise hundreds of runnable goroutines could delay the
// leader's loop for up to a second on a busy machine.
func (in *Intake) copyLarge(e *entries, datas [][]byte) filling {
	in.mu.Unlock()
	defer in.mu.Lock()
	in.copies <- struct{}{}
	large := filling{hint: min(e.bytes, in.cfg.FrameBytesMax) + codec.FrameHeaderSize}
	large.add(&in.cfg, e, datas)
	<-in.copies
	return large
}

// count changes the number of waiting bytes. The lock is held.
func (in *Intake) count(bytes int) {
	in.bytes.Add(int64(bytes))
	in.cfg.Part.Add(bytes)
}

// unlock releases the lock, and then makes the calls that must not be made under it.
func (in *Intake) unlock() {
	if !in.wakes && in.line.refusals == nil {
		in.mu.Unlock()
		return
	}
	wakes, refusals := in.wakes, in.line.refusals
	in.wakes, in.line.refusals = false, nil
	in.mu.Unlock()
	for _, refuse := range refusals {
		refuse()
	}
	if wakes {
		in.wake()
	}
}

func (in *Intake) wake() {
	if in.cfg.Wake != nil {
		in.cfg.Wake()
		return
	}
	select {
	case in.cfg.Ready <- struct{}{}:
	default:
	}
}
