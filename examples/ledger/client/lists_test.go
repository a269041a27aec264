package client

import (
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"testing"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// onlyIs is a list of errors that only errors.Is can search.
type onlyIs []error

func (l onlyIs) Error() string        { return fmt.Sprint([]error(l)) }
func (l onlyIs) Is(target error) bool { return errors.Is(errors.Join(l...), target) }

// onlyAs is a list of errors that only errors.As can search.
type onlyAs []error

func (l onlyAs) Error() string      { return fmt.Sprint([]error(l)) }
func (l onlyAs) As(target any) bool { return errors.As(errors.Join(l...), target) }

// unwrapsToLast is a list that both can search, but whose Unwrap shows only one error.
type unwrapsToLast struct{ onlyIs }

func (l unwrapsToLast) As(target any) bool { return onlyAs(l.onlyIs).As(target) }
func (l unwrapsToLast) Unwrap() error      { return l.onlyIs[len(l.onlyIs)-1] }

// listed has the methods of the lists of retry-go and go-multierror.
type listed struct{ unwrapsToLast }

func (l listed) WrappedErrors() []error { return l.onlyIs }

// wrapper puts two errors into one.
type wrapper func(a, b error) error

// openWrappers show all their errors, and closedWrappers only answer questions about them.
var openWrappers = []wrapper{
	func(a, b error) error { return errors.Join(a, b) },
	func(a, b error) error { return fmt.Errorf("%w, then %w", a, b) },
	func(a, b error) error { return fmt.Errorf("%w (twice)", errors.Join(a, b)) },
	func(a, b error) error { return listed{unwrapsToLast{onlyIs{a, b}}} },
}

var closedWrappers = []wrapper{
	func(a, b error) error { return onlyIs{a, b} },
	func(a, b error) error { return unwrapsToLast{onlyIs{a, b}} },
	func(a, b error) error { return onlyAs{a, b} },
}

// wrapAll returns a random tree of wrappers that has these errors as its leaves.
func wrapAll(r *rand.Rand, wrappers []wrapper, errs []error) error {
	if len(errs) == 1 {
		return errs[0]
	}
	cut := 1 + r.IntN(len(errs)-1)
	wrap := wrappers[r.IntN(len(wrappers))]
	return wrap(wrapAll(r, wrappers, errs[:cut]), wrapAll(r, wrappers, errs[cut:]))
}

func TestListOfAttemptsIsUnpaidOnlyIfAllAre(t *testing.T) {
	unpaid := []error{
		errRefused, errNotSent, errConnClosed, &outageError{}, scriptedError(codes.InvalidArgument),
		scriptedError(codes.FailedPrecondition), scriptedError(codes.AlreadyExists),
	}
	unknown := []error{
		scriptedError(codes.Unavailable), scriptedError(codes.ResourceExhausted),
		context.DeadlineExceeded, io.ErrUnexpectedEOF, &PendingError{cause: context.Canceled},
	}
	all := append(closedWrappers, openWrappers...)
	for seed := range uint64(2000) {
		r := rand.New(rand.NewPCG(seed, 0))
		errs := make([]error, 1+r.IntN(5))
		for i := range errs {
			errs[i] = unpaid[r.IntN(len(unpaid))]
		}
		if err := wrapAll(r, openWrappers, errs); !hadNoEffect(err) {
			t.Fatalf("seed %d: no attempt has paid, but %q counts as unknown", seed, err)
		}
		errs[r.IntN(len(errs))] = unknown[r.IntN(len(unknown))]
		if err := wrapAll(r, all, errs); hadNoEffect(err) {
			t.Fatalf("seed %d: an attempt may have paid, but %q counts as unpaid", seed, err)
		}
	}
}

// An interceptor has made two attempts, and one may have paid. When the session turns out to be
// gone, the client must not send the transfer in a new one.
func TestListOfAttemptsNeverPaysTwice(t *testing.T) {
	lost := scriptedError(codes.Unavailable)
	for _, wrap := range append(closedWrappers, openWrappers...) {
		for _, unpaid := range []error{errRefused, scriptedError(codes.FailedPrecondition), errNotSent, &outageError{}} {
			for _, list := range []error{wrap(unpaid, lost), wrap(lost, unpaid)} {
				withClient(t, 0, func(f fixture) {
					f.answers <- list
					f.answers <- scriptedError(codes.FailedPrecondition)
					f.answers <- nil
					if err := <-f.begin(1).done; !errors.Is(err, ErrUnknown) || f.opened.Load() != 1 {
						f.Errorf("after %T %q: got %v in session %d, want ErrUnknown in the first", list, list, err, f.opened.Load())
					}
				})
			}
		}
	}
}

// The README tells a caller to ask errors.Is for ErrUnknown, also if it has a list of errors.
func TestListOfCallsShowsErrUnknown(t *testing.T) {
	var unpaid, unknown []error
	withClient(t, 1, func(f fixture) {
		pending := f.leave(f.begin(1))
		queued := f.begin(2)
		unpaid = append(unpaid, <-f.begin(3).done, <-f.begin(-4).done)
		queued.cancel()
		unpaid = append(unpaid, <-queued.done)
		f.answers <- scriptedError(codes.Unavailable)
		f.answers <- scriptedError(codes.FailedPrecondition)
		_, final := pending.Wait(f.Context())
		unknown = append(unknown, pending, final)
	})
	withIsOrUnwrap := append(closedWrappers[:2:2], openWrappers...)
	for _, wrap := range withIsOrUnwrap {
		for _, a := range unpaid {
			if list := wrap(a, a); a == nil || errors.Is(list, ErrUnknown) {
				t.Errorf("%q: want it unpaid", list)
			}
			for _, b := range unknown {
				if !errors.Is(wrap(a, b), ErrUnknown) || !errors.Is(wrap(b, a), ErrUnknown) {
					t.Errorf("%q hides ErrUnknown", wrap(a, b))
				}
			}
		}
	}
}

// In an errgroup, a list of other calls' errors can become the cause of a call's context.
func TestListOfOtherCallsIsOnlyACause(t *testing.T) {
	for _, wrap := range append(closedWrappers, openWrappers...) {
		for _, other := range []error{&PendingError{cause: context.Canceled}, scriptedError(codes.FailedPrecondition)} {
			ctx, cancel := context.WithCancelCause(t.Context())
			cancel(wrap(io.EOF, other))
			_, err := (&Session{Ledger: &scripted{}}).Post(ctx, &pb.Transfer{Amount: 1})
			if errors.Is(err, ErrUnknown) || errors.As(err, new(*PendingError)) || status.Code(err) != codes.Unknown {
				t.Errorf("%T: the outcome is another call's: %v", context.Cause(ctx), err)
			}
		}
	}
}
