package peers

import (
	"cmp"
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec/contract"
)

const (
	// asyncMax limits the writes of ProposeAsync that wait for their turn to be answered. More
	// block their callers.
	asyncMax = 1 << 16
	// busyPause is the longest wait before a write that found the library's queue full is tried
	// again. Usually another write's answer ends the wait sooner.
	busyPause = 5 * time.Millisecond
)

// ErrLeft is returned by [Futures].FinishUnless if the caller has left before the result came.
var ErrLeft = errors.New("the caller has left")

// Futures are the writes of a library in Go that returns a future for each. It implements
// [load.Proposer].
type Futures[F any] struct {
	// FinishUnless, if set before the first write, is finish for a caller that leaves when done is
	// closed. It then returns [ErrLeft] and keeps the future. Without it, each write with a
	// deadline costs a goroutine.
	FinishUnless func(future F, done <-chan struct{}) (contract.Result, error)

	begin   func(data []byte, timeout time.Duration) (F, error)
	finish  func(F) (contract.Result, error)
	closed  atomic.Bool
	pending atomic.Int64  // writes without an answer
	room    chan struct{} // a token for each answer that somebody waits for
	waiting chan waiting[F]
}

// waiting is an asynchronous write without a result yet.
type waiting[F any] struct {
	future F
	answer func(contract.Result, error)
}

// NewFutures returns the writes of a node. begin proposes one, with the time that its caller has
// left, or 0 without a deadline. An error means that nothing was proposed, and [contract.ErrBusy]
// that there is no room yet. finish waits for the result.
func NewFutures[F any](begin func(data []byte, timeout time.Duration) (F, error), finish func(F) (contract.Result, error)) *Futures[F] {
	f := &Futures[F]{begin: begin, finish: finish, room: make(chan struct{}), waiting: make(chan waiting[F], asyncMax)}
	// Goroutine: answers asynchronous writes; ended by Close.
	go func() { // in the order in which the library accepted them
		for w := range f.waiting {
			w.answer(f.await(w.future))
		}
	}()
	return f
}

// propose passes a write to the library, once that has room. A caller that does not wait, or has a
// deadline, gets the library's refusal instead.
func (f *Futures[F]) propose(ctx context.Context, data []byte, waits bool) (future F, err error) {
	f.pending.Add(1)
	timeout := time.Duration(0)
	if deadline, ok := ctx.Deadline(); ok {
		timeout = max(time.Until(deadline), time.Nanosecond)
	}
	for {
		if err = ctx.Err(); f.closed.Load() {
			err = contract.ErrStopped
		}
		if err == nil {
			future, err = f.begin(data, timeout)
		}
		if !waits || timeout > 0 || !errors.Is(err, contract.ErrBusy) {
			break
		}
		select {
		case <-f.room:
		case <-time.After(busyPause):
		case <-ctx.Done():
		}
	}
	if err != nil {
		f.pending.Add(-1)
	}
	return future, err
}

func (f *Futures[F]) await(future F) (contract.Result, error) {
	defer f.answered()
	return f.finish(future)
}

// answered makes room for another write.
func (f *Futures[F]) answered() {
	f.pending.Add(-1)
	select {
	case f.room <- struct{}{}:
	default:
	}
}

// Propose writes data and waits for the result. Once the library has accepted the write, only a
// context with a deadline ends the wait, with an unknown outcome.
func (f *Futures[F]) Propose(ctx context.Context, data []byte) (contract.Result, error) {
	future, err := f.propose(ctx, data, true)
	if err != nil {
		return contract.Result{}, err
	}
	if _, ok := ctx.Deadline(); ok {
		return f.awaitUntil(ctx, future)
	}
	return f.await(future)
}

// awaitUntil is await for a caller that leaves when ctx ends.
func (f *Futures[F]) awaitUntil(ctx context.Context, future F) (contract.Result, error) {
	if f.FinishUnless != nil {
		if result, err := f.FinishUnless(future, ctx.Done()); err != ErrLeft {
			f.answered()
			return result, err
		}
	}
	var result contract.Result
	var err error
	done := make(chan struct{})
	// Goroutine: waits for a future, which takes no context; ends with the library's answer, which
	// Close awaits.
	go func() {
		defer close(done)
		result, err = f.await(future)
	}()
	select {
	case <-done:
		return result, err
	case <-ctx.Done():
		return contract.Result{}, &contract.UnknownError{Cause: ctx.Err()}
	}
}

// ProposeAsync writes data and passes the result to answer on another goroutine.
func (f *Futures[F]) ProposeAsync(data []byte, answer func(contract.Result, error)) error {
	return f.proposeAsync(data, answer, true)
}

// ProposeIfRoom implements [load.Waiter].
func (f *Futures[F]) ProposeIfRoom(data []byte, answer func(contract.Result, error)) error {
	return f.proposeAsync(data, answer, false)
}

func (f *Futures[F]) proposeAsync(data []byte, answer func(contract.Result, error), waits bool) error {
	future, err := f.propose(context.Background(), data, waits)
	if err == nil {
		f.waiting <- waiting[F]{future, answer}
	}
	return err
}

// ProposeBatch writes several entries and waits for all of them.
func (f *Futures[F]) ProposeBatch(ctx context.Context, datas [][]byte) ([]contract.Result, error) {
	futures := make([]F, 0, len(datas))
	var failure error
	for _, data := range datas {
		future, err := f.propose(ctx, data, true)
		if err != nil {
			failure = err
			break
		}
		futures = append(futures, future)
	}
	results := make([]contract.Result, len(datas))
	for i, future := range futures {
		var err error
		results[i], err = f.await(future)
		failure = cmp.Or(failure, err)
	}
	if failure != nil && len(futures) > 0 {
		return nil, &contract.UnknownError{Cause: failure} // some writes may have been committed
	}
	return results, failure
}

// Running implements [Node].
func (f *Futures[F]) Running() bool { return !f.closed.Load() }

// Close refuses new writes and waits until all others are answered. Close the library after it:
// while it shuts down, it may panic at a write or leave its caller waiting forever.
func (f *Futures[F]) Close() {
	f.closed.Store(true)
	look := time.NewTicker(time.Millisecond)
	defer look.Stop()
	for f.pending.Load() > 0 {
		<-look.C
	}
	close(f.waiting)
}
