package client

import (
	"context"
	"errors"
	"fmt"
	"reflect"

	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/status"

	pb "github.com/millrace/millrace/examples/ledger/ledgerpb"
)

// ErrUnknown is wrapped by the error of transfers that may have been paid, or may still be. Don't
// send them again. If the error is a [PendingError], wait for the outcome.
//
// [errors.Is] also finds it in a list of errors, such as that of a retry library. Ask that first:
// a status code, [ErrFull] or a PendingError in a list speaks for only one of its calls. A wrapper
// that has neither Unwrap nor Is hides the outcome, and so does the verb %v.
//
// A read of the balances can show that a transfer was paid, but a delayed request may still pay
// after the read. The balances are final only if the read began after one of these:
//
//   - The transfer's own error had the code FailedPrecondition, so its session had ended.
//   - [Client.Close] or [Session.Close] returned nil.
//   - A later [Session.Post] of the same Session returned nil.
var ErrUnknown = errors.New("the outcome is unknown")

// ErrFull is wrapped by the error of [Client.Transfer] if too many transfers wait. Try again later.
var ErrFull = errors.New("the client's queue is full")

// ErrClosed is returned by [Client.Transfer] after [Client.Close].
var ErrClosed = errors.New("the client is closed")

// PendingError is returned by [Client.Transfer] if its context ends after the transfer was sent.
// It wraps [ErrUnknown] and the context's error. The client keeps repeating the request, until no
// caller has waited for it for a minute.
type PendingError struct {
	cause  error
	client *Client
	batch  *batch
	index  int
}

// Error says that the outcome is unknown, and why the caller left.
func (e *PendingError) Error() string { return fmt.Sprintf("%v: %v", ErrUnknown, e.cause) }

// Unwrap returns [ErrUnknown] and the context's error.
func (e *PendingError) Unwrap() []error { return []error{ErrUnknown, e.cause} }

// Wait returns what [Client.Transfer] would have returned with more time, or e if ctx ends first.
// It keeps the request going, and may be called more than once. Any other error is the last word of
// the client, even if it wraps [ErrUnknown].
//
// Call it on the error that Transfer returned, which is never wrapped. One that [errors.As] finds
// in a list, or in the error of an errgroup, may be another transfer's.
func (e *PendingError) Wait(ctx context.Context) (pb.Result, error) {
	leave := e.client.rejoin(e.batch)
	defer leave()
	if !e.batch.await(ctx) {
		return 0, e
	}
	return e.batch.outcome(e.index)
}

var errAbandoned = errors.New("no caller has waited for the request for a minute")

// errNotSent marks an attempt that never left this process.
var errNotSent = errors.New("no node responds")

// notSentError is [errNotSent] with a status that says why. As a plain list of the two, it would
// pass for two attempts.
type notSentError struct{ why error }

func (e *notSentError) Error() string   { return fmt.Sprintf("%v: %v", errNotSent, e.why) }
func (e *notSentError) Unwrap() []error { return []error{errNotSent, e.why} }

var errConnClosed error = &notSentError{status.Error(codes.Canceled, "the connection is closed")}

// outageError is the answer of a [Conn] to a call with [noWait] while no node responds.
type outageError struct{ conn *Conn }

func (e *outageError) Error() string { return errNotSent.Error() }
func (e *outageError) Unwrap() error { return errNotSent }

// causeOf returns the cause of an ended context. In an errgroup that is another call's error, whose
// status and outcome must not pass for those of this call.
func causeOf(ctx context.Context) error {
	cause := context.Cause(ctx)
	_, hasStatus := status.FromError(cause)
	if hasStatus || errors.Is(cause, ErrUnknown) || errors.As(cause, new(*PendingError)) {
		return &otherCallError{cause}
	}
	return cause
}

// otherCallError lets a program find its context's cause, but hides what that says about a call.
type otherCallError struct{ cause error }

func (e *otherCallError) Error() string { return "the context ended: " + e.cause.Error() }

func (e *otherCallError) Is(target error) bool {
	return target != ErrUnknown && errors.Is(e.cause, target)
}
func (e *otherCallError) As(target any) bool {
	// gRPC looks for a status through an interface type that it doesn't export.
	_, wantsStatus := reflect.TypeOf(target).Elem().MethodByName("GRPCStatus")
	_, wantsPending := target.(**PendingError)
	return !wantsStatus && !wantsPending && errors.As(e.cause, target)
}
