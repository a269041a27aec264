package engine_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/cause"
	"github.com/millrace/millrace/wal"
)

// The wrappers below have the methods that the lists of retry and multi-error libraries have.
type (
	silentList  []error
	onlyIs      struct{ silentList }
	onlyAs      struct{ silentList }
	lastOnly    struct{ silentList } // Is, and Unwrap for the last error
	attemptList struct{ lastOnly }   // also As
	openList    struct{ attemptList }
)

func (l silentList) Error() string        { return fmt.Sprint([]error(l)) }
func (l onlyIs) Is(target error) bool     { return errors.Is(errors.Join(l.silentList...), target) }
func (l onlyAs) As(target any) bool       { return errors.As(errors.Join(l.silentList...), target) }
func (l lastOnly) Is(target error) bool   { return onlyIs(l).Is(target) }
func (l lastOnly) Unwrap() error          { return l.silentList[len(l.silentList)-1] }
func (l attemptList) As(target any) bool  { return onlyAs(l.lastOnly).As(target) }
func (l openList) WrappedErrors() []error { return l.silentList }

// claimsBusy is a program's error that matches ErrBusy, whatever it wraps.
type claimsBusy struct{ error }

func (claimsBusy) Is(target error) bool { return target == engine.ErrBusy }
func (c claimsBusy) Unwrap() error      { return c.error }

type wrapFunc func(all []error) error

// transparentWrappers show all their errors.
var transparentWrappers = []wrapFunc{
	func(all []error) error { return errors.Join(all...) },
	func(all []error) error { return fmt.Errorf("paying: %w", errors.Join(all...)) },
	func(all []error) error { return fmt.Errorf("%w; then %w", all[0], errors.Join(all[1:]...)) },
	func(all []error) error { return fmt.Errorf("%v: %w", io.EOF, errors.Join(all...)) },
	func(all []error) error { return openList{attemptList{lastOnly{all}}} },
}

var (
	wrapWithBoth wrapFunc = func(all []error) error { return attemptList{lastOnly{all}} }
	wrapWithIs   wrapFunc = func(all []error) error { return onlyIs{all} }
	wrapWithLast wrapFunc = func(all []error) error { return lastOnly{all} }
	wrapWithAs   wrapFunc = func(all []error) error { return onlyAs{all} }
)

// attempt is the error of one call, with its outcome.
type attempt struct {
	err  error
	fate engine.Fate
}

func attempts() (all []attempt) {
	timedOut := &engine.UnknownError{Cause: context.DeadlineExceeded}
	for _, err := range []error{
		engine.ErrBusy, engine.ErrStopped,
		&engine.BusyError{}, &engine.NotLeaderError{}, &engine.QuorumError{Cause: context.Canceled},
		&engine.ContextError{Err: context.Canceled, Cause: timedOut},
		cause.Errorf("%w: %w", engine.ErrStopped, wal.ErrPoisoned),
	} {
		all = append(all, attempt{err, engine.FateNotDone})
	}
	for _, err := range []error{
		timedOut, &engine.UnknownError{Cause: engine.ErrStopped}, &engine.OpenCommandError{Cause: engine.ErrBusy},
		&engine.SessionExpiredError{NoEffect: true}, &engine.SessionAnsweredError{}, &engine.SerialReusedError{},
		&engine.TransferError{Cause: context.Canceled}, &engine.DiskStallError{}, &engine.ApplyStallError{},
	} {
		all = append(all, attempt{err, engine.FateUnknown})
	}
	return append(all, attempt{&engine.AppliedError{}, engine.FateDone})
}

// randomTree returns random attempts from left to right, and a tree of wrappers around them.
func randomTree(rng *rand.Rand, from []attempt, wrappers []wrapFunc, depth int) ([]attempt, error) {
	if depth == 0 || rng.IntN(4) == 0 {
		a := from[rng.IntN(len(from))]
		return []attempt{a}, a.err
	}
	var inner []error
	var leaves []attempt
	for range 1 + rng.IntN(3) {
		below, err := randomTree(rng, from, wrappers, depth-1)
		inner, leaves = append(inner, err), append(leaves, below...)
	}
	return leaves, wrappers[rng.IntN(len(wrappers))](inner)
}

// forRandomTrees checks trees that each draw on three kinds of attempts, so that many have only one
// outcome, or only one attempt that differs.
func forRandomTrees(t *testing.T, kinds []attempt, wrappers []wrapFunc, check func(error, []attempt) bool) {
	for seed := range uint64(3000) {
		rng := rand.New(rand.NewPCG(seed, 0))
		from := []attempt{kinds[rng.IntN(len(kinds))], kinds[rng.IntN(len(kinds))], kinds[rng.IntN(len(kinds))]}
		if leaves, err := randomTree(rng, from, wrappers, 3); !check(err, leaves) {
			t.Fatalf("seed %d: %v, class %v, for a %T of %v", seed, engine.FateOf(err), engine.ClassOf(err), err, leaves)
		}
	}
}

func hasFate(leaves []attempt, fate engine.Fate) bool {
	return slices.ContainsFunc(leaves, func(a attempt) bool { return a.fate == fate })
}

var poisonedAttempt = attempt{fmt.Errorf("%w: %w", wal.ErrPoisoned, context.Canceled), engine.FateUnknown}

func TestListHasTheOutcomeOfAllItsErrors(t *testing.T) {
	t.Parallel()
	forRandomTrees(t, append(attempts(), poisonedAttempt), transparentWrappers, func(err error, leaves []attempt) bool {
		first, class := leaves[0], engine.ClassOf(err)
		if slices.ContainsFunc(leaves, func(a attempt) bool { return a.fate != first.fate }) {
			isPoisoned := class == engine.ClassBroken && slices.Contains(leaves, poisonedAttempt)
			return engine.FateOf(err) == engine.FateUnknown && (class == engine.ClassUnknown || isPoisoned)
		}
		return engine.FateOf(err) == first.fate && class == engine.ClassOf(first.err)
	})
}

// Wrappers that show their errors only to errors.Is, or only to errors.As, may make an outcome
// unknown, but never wrong. One of each kind in a row would show nothing at all.
func TestOpaqueWrappersClaimNoWrongOutcome(t *testing.T) {
	t.Parallel()
	isSafe := func(err error, leaves []attempt) bool {
		switch class := engine.ClassOf(err); engine.FateOf(err) {
		case engine.FateNotDone:
			return !hasFate(leaves, engine.FateUnknown) && !hasFate(leaves, engine.FateDone)
		case engine.FateDone:
			return hasFate(leaves, engine.FateDone) && !hasFate(leaves, engine.FateUnknown)
		default:
			return class == engine.ClassUnknown || class == engine.ClassBroken
		}
	}
	withIs := append(slices.Clone(transparentWrappers), wrapWithBoth, wrapWithIs, wrapWithLast)
	forRandomTrees(t, append(attempts(), poisonedAttempt), withIs, isSafe)
	withAs := append(slices.Clone(transparentWrappers), wrapWithBoth, wrapWithAs)
	forRandomTrees(t, attempts(), withAs, isSafe)
}

func TestOpaqueWrappersKeepARefusal(t *testing.T) {
	t.Parallel()
	otherCall := &engine.ContextError{Err: context.Canceled, Cause: &engine.UnknownError{Cause: io.EOF}}
	for _, c := range []struct {
		err  error
		want engine.Class
	}{
		{wrapWithIs([]error{&engine.BusyError{}}), engine.ClassRetry},
		{wrapWithIs([]error{otherCall}), engine.ClassUnknown}, // it looks like a bare context error
		{wrapWithBoth([]error{otherCall}), engine.ClassContext},
		{wrapWithIs([]error{engine.ErrBusy, engine.ErrStopped}), engine.ClassStopped},
		{wrapWithLast([]error{&engine.QuorumError{Cause: context.Canceled}}), engine.ClassRetry},
		{wrapWithBoth([]error{&engine.AppliedError{}}), engine.ClassDone},
		{claimsBusy{io.EOF}, engine.ClassRetry},
		{claimsBusy{&engine.UnknownError{Cause: io.EOF}}, engine.ClassUnknown},
	} {
		if got := engine.ClassOf(c.err); got != c.want {
			t.Errorf("%T %v has the class %v, want %v", c.err, c.err, got, c.want)
		}
	}
}

// httpTimeout matches the context's error, as the timeouts of net and net/http do.
type httpTimeout struct{}

func (httpTimeout) Error() string        { return "timeout" }
func (httpTimeout) Is(target error) bool { return target == context.DeadlineExceeded }

func TestNotDoneNeedsTheEnginesEvidence(t *testing.T) {
	t.Parallel()
	refusal := &engine.NotLeaderError{}
	flattened := fmt.Errorf("attempt 1: %v", &engine.UnknownError{Cause: io.EOF})
	reset := &url.Error{Op: "Post", Err: net.ErrClosed}
	_, noFile := os.Open(filepath.Join(t.TempDir(), "receipt"))
	for _, c := range []struct {
		err   error
		class engine.Class
	}{
		{context.Canceled, engine.ClassUnknown},
		{fmt.Errorf("paying: %w", context.DeadlineExceeded), engine.ClassUnknown},
		{&url.Error{Op: "Post", Err: httpTimeout{}}, engine.ClassUnknown},
		{errors.Join(flattened, refusal), engine.ClassUnknown},
		{errors.Join(refusal, errors.Join(flattened, reset)), engine.ClassUnknown},
		{errors.Join(flattened, &engine.AppliedError{}), engine.ClassUnknown},
		{fmt.Errorf("%w; then %w", flattened, refusal), engine.ClassUnknown},
		{fmt.Errorf("%w: %w", flattened, refusal), engine.ClassUnknown},
		{fmt.Errorf("%w: %w", errors.New((&engine.UnknownError{LogID: engine.LogID{Index: 7}}).Error()), refusal), engine.ClassUnknown},
		{fmt.Errorf("%w: %w", errors.New("Zeit abgelaufen"), refusal), engine.ClassUnknown},
		{fmt.Errorf("%w: %w", refusal, reset), engine.ClassUnknown},
		{fmt.Errorf("%w: %w", reset, refusal), engine.ClassUnknown},
		{fmt.Errorf("%w: %w", context.Canceled, refusal), engine.ClassUnknown},
		{openList{attemptList{lastOnly{silentList{flattened, refusal}}}}, engine.ClassUnknown},
		{wrapWithLast([]error{context.Canceled, refusal}), engine.ClassUnknown},
		{noFile, engine.ClassRefused},
		{errors.Join(refusal, noFile), engine.ClassRefused},
		{errors.Join(noFile, &engine.UnknownError{}), engine.ClassUnknown},
		{errors.Join(&engine.AppliedError{}, noFile), engine.ClassUnknown},
	} {
		if fate, class := engine.FateOf(c.err), engine.ClassOf(c.err); fate != engine.FateUnknown || class != c.class {
			t.Errorf("%q is %v, of class %v; want unknown, of class %v", c.err, fate, class, c.class)
		}
	}
	for _, err := range []error{
		fmt.Errorf("%v: %w", errors.New("payment failed"), refusal),
		fmt.Errorf("%w: node 2: %w", engine.ErrMembership, reset),
		errors.Join(refusal, nil, &engine.ContextError{Err: context.Canceled}),
	} {
		if fate := engine.FateOf(err); fate != engine.FateNotDone {
			t.Errorf("%q is %v, want not done", err, fate)
		}
	}
}

// tries is a program's error that gets the methods of its last attempt.
type tries struct {
	*engine.NotLeaderError
	all []error
}

func (e *tries) Unwrap() []error { return e.all }

type expired struct{ *engine.SessionExpiredError }

func TestEmbeddedErrorDoesNotSpeakForItsWrapper(t *testing.T) {
	t.Parallel()
	last := &engine.NotLeaderError{}
	if got := engine.FateOf(&tries{last, []error{&engine.UnknownError{Cause: io.EOF}, last}}); got != engine.FateUnknown {
		t.Errorf("a timeout and then a refusal are %v, want unknown", got)
	}
	own := &expired{&engine.SessionExpiredError{NoEffect: true}}
	if got, _ := errors.AsType[*expired](&engine.ContextError{Err: context.Canceled, Cause: own}); got != own {
		t.Errorf("the program finds %v in the cause, want its own error", got)
	}
}
