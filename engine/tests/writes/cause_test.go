package writes

import (
	"context"
	"errors"
	"fmt"
	"reflect"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// orderError is a program's own error, around one of the engine.
type orderError struct{ err error }

func (e *orderError) Error() string { return fmt.Sprint("order failed: ", e.err) }
func (e *orderError) Unwrap() error { return e.err }

// endedByCause returns the errors of two writes whose context ends with a cause: one that is under
// way then, and one that begins afterwards.
func endedByCause(t *testing.T, cause error) (underWay, notBegun error) {
	sm := newGatedRegister()
	r := testbed.OpenAlone(t, sm, func(*engine.Config) {})
	defer close(sm.gate)
	ctx, cancel := context.WithCancelCause(t.Context())
	defer cancel(nil)
	go func() {
		<-sm.entered
		cancel(cause)
	}()
	_, underWay = r.Propose(ctx, []byte("x"))
	_, notBegun = r.Propose(ctx, []byte("y"))
	if engine.FateOf(underWay) != engine.FateUnknown || engine.FateOf(notBegun) != engine.FateNotDone {
		t.Fatalf("the writes ended with %v and %v, want unknown and not done", underWay, notBegun)
	}
	return underWay, notBegun
}

// findLike returns what errors.As finds in err for the type of like, or nil.
func findLike(err, like error) error {
	target := reflect.New(reflect.TypeOf(like))
	if !errors.As(err, target.Interface()) {
		return nil
	}
	return target.Elem().Interface().(error)
}

// TestErrorOfAnotherCallIsNotTakenForOurs: in an errgroup, one call's error is the cause that ends
// the others. They must not seem applied, open or without effect because of that.
func TestErrorOfAnotherCallIsNotTakenForOurs(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ other, found error }{
		{other: &engine.AppliedError{Session: 9, Serial: 2}},
		{other: &engine.OpenCommandError{Session: 9, Serial: 2, Cause: engine.ErrBusy}},
		{other: &engine.UnknownError{LogID: engine.LogID{Index: 99}, Cause: engine.ErrStopped}},
		{other: &engine.StagedError{Learners: []engine.NodeID{4}, Cause: engine.ErrStopped}},
		{other: &engine.TransferError{Target: 2}},
		{other: &engine.PurgedError{Index: 1, First: 7}},
		{&engine.SessionExpiredError{Session: 9, NoEffect: true}, &engine.SessionExpiredError{Session: 9}},
		{&engine.SessionAnsweredError{Session: 9, Serial: 2, NoEffect: true}, &engine.SessionAnsweredError{Session: 9, Serial: 2}},
		{&engine.RemovedError{Node: 1}, &engine.RemovedError{Node: 1}},
	} {
		t.Run(fmt.Sprintf("%T", c.other), func(t *testing.T) {
			own := &orderError{c.other}
			for _, cause := range []error{c.other, own, errors.Join(engine.ErrTooLarge, own)} {
				underWay, notBegun := endedByCause(t, cause)
				for _, err := range []error{underWay, notBegun} {
					// The write under way has an UnknownError of its own.
					if got := findLike(err, c.other); got != underWay && !reflect.DeepEqual(got, c.found) {
						t.Errorf("errors.As finds %#v in %q, want %#v", got, err, c.found)
					}
					if !errors.Is(err, cause) || !errors.Is(err, c.other) || !errors.Is(err, context.Canceled) {
						t.Errorf("errors.Is misses a part of %q", err)
					}
					if cause != c.other && findLike(err, own) != own {
						t.Errorf("errors.As misses the program's own error in %q", err)
					}
					if ended, _ := errors.AsType[*engine.ContextError](err); ended.Cause != cause {
						t.Errorf("the field Cause is %v, want %v", ended.Cause, cause)
					}
				}
			}
		})
	}
}

// unwrapCounter counts how often it is looked into.
type unwrapCounter struct{ calls int }

func (c *unwrapCounter) Error() string { return "the first failure" }
func (c *unwrapCounter) Unwrap() error { c.calls++; return nil }

// Each stage's error may cancel the next stage. That must not multiply the cost of errors.Is.
func TestNestedCausesAreCheap(t *testing.T) {
	t.Parallel()
	first := new(unwrapCounter)
	var err error = first
	for range 5 {
		err = fmt.Errorf("stage: %w", &engine.ContextError{Err: context.Canceled, Cause: err})
	}
	if errors.Is(err, engine.ErrBusy) || first.calls > 2 {
		t.Errorf("errors.Is looked into the first error %d times, want at most 2, and no match", first.calls)
	}
}
