package contract

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/cause"
	"github.com/millrace/millrace/internal/fate"
)

// ErrBusy is matched by every [BusyError] and [OverloadError].
var ErrBusy = fate.New(fate.Retry, "busy")

// BusyError is an [ErrBusy] that names the limit.
type BusyError struct {
	What         string // the queue that is full
	Bytes, Limit int    // its current and its maximum size
}

// Error names the full queue.
func (e *BusyError) Error() string {
	return fmt.Sprintf("%s holds %d of %d bytes: busy", e.What, e.Bytes, e.Limit)
}

// Outcome tells ClassOf and FateOf: ClassRetry, and not done.
func (*BusyError) Outcome() fate.NotDone { return fate.Retry }

// Is reports that the error is [ErrBusy].
func (e *BusyError) Is(target error) bool { return target == ErrBusy }

// OverloadError is an [ErrBusy] for a write that can't be answered before its context's deadline,
// because the leader has more writes than it can handle. Raft.SubmitAsync also gets it if its
// context is likely to be canceled before then. Nothing was proposed. Return the error to the
// client, or retry after a delay; see docs/overload.md.
//
// A backlog alone causes no refusals. The leader sheds load only once the backlog has lasted for
// 600 ms, and an eighth of its work is for callers that have given up. It then refuses writes that
// would come within about 150 ms of their deadline, but never a blocking call without one. If
// callers cancel before their deadline, newer writes overtake those that are about to be canceled;
// a blocking call that keeps waiting longer than the others is served first. After 3 s, and then at
// growing intervals, the leader stops shedding to see whether the overload is over. As soon as that
// much work is wasted, Proposal.Committed waits for the state machine's backlog too.
// Metrics.Admission shows the waiting time, and Refused the refusals.
type OverloadError struct {
	// Needs is how long the write was expected to take, and Left the time until its deadline. Both
	// are 0 if it waited and was never admitted.
	Needs, Left time.Duration
}

// Error gives both times.
func (e *OverloadError) Error() string {
	if e.Needs == 0 {
		return "the leader is overloaded, and had no room for the write before its deadline: busy"
	}
	return fmt.Sprintf("the leader is overloaded: the write would take about %v, and its deadline is in %v: busy",
		e.Needs.Round(time.Millisecond), e.Left.Round(time.Millisecond))
}

// Outcome tells ClassOf and FateOf: ClassRetry, and not done.
func (*OverloadError) Outcome() fate.NotDone { return fate.Retry }

// Is reports that the error is [ErrBusy].
func (e *OverloadError) Is(target error) bool { return target == ErrBusy }

// ErrStopped is wrapped by the errors of a node that has stopped.
var ErrStopped = fate.New(fate.Stopped, "stopped")

// ContextError means that the context ended before the call started any work, so nothing happened.
// Within an [UnknownError], it says what the call was waiting for. errors.Is and errors.As find the
// context's error and its cause.
//
// The cause may be the error of another call, as in an errgroup. So in a cause, errors.As finds no
// [AppliedError], [SerialReusedError], OpenCommandError, UnknownError, [StagedError],
// [TransferError] or [PurgedError], and NoEffect is always false. The field Cause has the original.
type ContextError struct {
	Err   error  // the context's: context.Canceled or context.DeadlineExceeded
	Cause error  // as context.Cause returns it; Err where the caller gave none
	What  string // what the call was waiting for
}

// Error returns what the call was waiting for, the context's error, and its cause if that is
// another error.
func (e *ContextError) Error() string {
	s := e.Err.Error()
	if e.What != "" {
		s = "waiting for " + e.What + ": " + s
	}
	if e.Cause != nil && e.Cause != e.Err {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Outcome tells ClassOf and FateOf: ClassContext, and not done.
func (*ContextError) Outcome() fate.NotDone { return fate.Context }

// Unwrap returns the context's error and its cause. The cause may be the error of another call, so
// errors.As doesn't find the parts of it that say what became of that call.
func (e *ContextError) Unwrap() []error {
	return []error{e.Err, cause.Filter[*ContextError](e.Cause)}
}

// UnknownError means that a proposal, or another operation, was started and may or may not take
// effect. It may do so long after the call has returned, so a read that doesn't show a write does
// not make it safe to send it again. "After a timeout" in docs/writes.md has the safe ways: give
// SessionPool.Do a longer context, repeat the command under its serial number with
// Session.Retry or Raft.ProposeOnce, or put an ID into the command.
type UnknownError struct {
	// LogID is the entry's position in the log of the leader that accepted it; for several entries
	// in one call, that of the first. It is zero if unknown, for example when the caller's context
	// ended.
	LogID codec.LogID
	// Cause says why the outcome is unknown: the context's error, lost leadership, or the error
	// that stopped the node.
	Cause error
}

// Error returns a sentence with the log id and the cause.
func (e *UnknownError) Error() string {
	if e.LogID.IsZero() {
		return fmt.Sprintf("outcome unknown: %v", e.Cause)
	}
	return fmt.Sprintf("outcome of entry %v unknown: %v", e.LogID, e.Cause)
}

// Outcome tells FateOf that the call may take effect.
func (*UnknownError) Outcome() fate.Unknown { return fate.Unknown{} }

// InCause hides the error in the cause of a [ContextError], where it belongs to another call.
func (*UnknownError) InCause() error { return nil }

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *UnknownError) Is(target error) bool { return target == fate.Unknown{} }

// Unwrap returns the cause.
func (e *UnknownError) Unwrap() error { return e.Cause }

// ConfigError says which Field of a Config is invalid, its Value, and what is expected (Want).
type ConfigError struct {
	Field string
	Value any
	Want  string
}

// Error returns the field, the value and what is expected.
func (e *ConfigError) Error() string {
	return fmt.Sprintf("config: %s is %s, want %s", e.Field, brief.Value(e.Value), e.Want)
}

// Outcome tells ClassOf and FateOf: ClassRefused, and not done.
func (*ConfigError) Outcome() fate.NotDone { return fate.Refused }

// ArgumentError says which argument of a Call is invalid, its Value, and what is expected (Want).
// Nothing was done.
type ArgumentError struct {
	Call  string
	Value any
	Want  string
}

// Error returns the call, the value and what is expected.
func (e *ArgumentError) Error() string {
	return fmt.Sprintf("%s with %s, want %s", e.Call, brief.Value(e.Value), e.Want)
}

// Outcome tells ClassOf and FateOf: ClassRefused, and not done.
func (*ArgumentError) Outcome() fate.NotDone { return fate.Refused }

// ErrPurged is wrapped by a [PurgedError].
var ErrPurged = fate.New(fate.Changed, "purged")

// PurgedError is the last error of Raft.ReadLog or StoppedNode.ReadLog if a requested entry is
// no longer in the log. Continue at First, or read the state.
type PurgedError struct {
	Index codec.Index // requested
	// First and Last bound the committed entries in the log. There are none if First is above Last.
	First, Last codec.Index
}

// Error names the entry and the entries in the log.
func (e *PurgedError) Error() string {
	if e.First > e.Last {
		return fmt.Sprintf("entry %d is %v: the log has no committed entries, and the next one will be %d", e.Index, ErrPurged, e.First)
	}
	return fmt.Sprintf("entry %d is %v: the log has committed entries %d to %d", e.Index, ErrPurged, e.First, e.Last)
}

// Outcome tells ClassOf and FateOf: ClassChanged, and not done.
func (*PurgedError) Outcome() fate.NotDone { return fate.Changed }

// InCause hides the error in the cause of a [ContextError], where it belongs to another call.
func (*PurgedError) InCause() error { return nil }

// Unwrap returns [ErrPurged].
func (e *PurgedError) Unwrap() error { return ErrPurged }
