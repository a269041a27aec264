package contract

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/fate"
)

// SessionID identifies a session. It is unique across clusters.
type SessionID uint64

// SessionExpiredError is returned for a command of a Session that was closed or evicted. Open a
// new session.
//
// NoEffect is true if no attempt of this call took effect, or ever will. Unless another call
// proposed the same command, it is then safe to propose it in a new session. Session.Retry also
// counts the earlier attempts of its command, but Raft.ProposeOnce can't know of other calls.
// FateOf returns FateUnknown either way. Read NoEffect from the error of a single call: in a
// list of attempts, errors.As finds only the first such error, and the others may have had an
// effect.
//
// If NoEffect is false, an attempt may have taken effect. No command of the named session can do so
// any more. If that is the command's session, a linearizable read that begins now is final.
type SessionExpiredError struct {
	Session  SessionID
	NoEffect bool
}

// Error names the session.
func (e *SessionExpiredError) Error() string {
	return fmt.Sprintf("session %d is unknown: it was closed, or evicted for newer ones; open a new one", e.Session)
}

// Outcome tells FateOf that the call may take effect.
func (*SessionExpiredError) Outcome() fate.Unknown { return fate.Unknown{} }

// InCause returns what stays true in the cause of a [ContextError]: all but NoEffect.
func (e *SessionExpiredError) InCause() error {
	if !e.NoEffect {
		return e
	}
	return &SessionExpiredError{Session: e.Session}
}

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *SessionExpiredError) Is(target error) bool { return target == fate.Unknown{} }

// AppliedError is returned for a command that took effect once, but whose result is no longer
// cached. Don't retry it under another serial number. A node with an [OnDisk] state machine also
// loses the results since its last snapshot when it crashes, but not when it is closed.
type AppliedError struct {
	Session SessionID // 0 for a command outside of sessions
	Serial  uint64
	LogID   codec.LogID // of the entry that took effect
}

// Error names the command and its entry.
func (e *AppliedError) Error() string {
	if e.Session == 0 {
		return fmt.Sprintf("the proposal was applied as %v, but its answer is too large to be sent; don't repeat it", e.LogID)
	}
	return fmt.Sprintf("command %d of session %d was applied as %v, but its answer is no longer stored: it exceeded SessionBytesMax, or the node keeps its state on disk and crashed since; don't repeat it", e.Serial, e.Session, e.LogID)
}

// Outcome tells FateOf that the call took effect.
func (*AppliedError) Outcome() fate.Done { return fate.Done{} }

// InCause hides the error in the cause of a [ContextError], where it belongs to another call.
func (*AppliedError) InCause() error { return nil }

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *AppliedError) Is(target error) bool { return target == fate.Done{} }

// SerialReusedError is returned for a command whose serial number has already taken effect with
// other data. This data was not applied. The error has the result of the command that was.
//
// Only the caller can tell which of two things has happened, so FateOf returns FateUnknown. If
// the call was a retry whose bytes differ, for example by a timestamp, the write is done: use
// Result, and don't send it again. If it was another command, send it under a new number.
//
// Snapshots have no digest of a command that was written before protocol [codec.Level] 6. A node
// that has restored one takes any data under that serial number for a retry.
type SerialReusedError struct {
	Session SessionID
	Serial  uint64
	// LogID and Result are those of the command that took effect. ResultLost is set if its result
	// is no longer available, as in [AppliedError].
	LogID      codec.LogID
	Result     []byte
	ResultLost bool
}

// Error names the command and the entry that took effect.
func (e *SerialReusedError) Error() string {
	return fmt.Sprintf("command %d of session %d was applied as %v with other data, and this data was not applied; "+
		"if this is a retry, it is done, and otherwise it needs a new serial", e.Serial, e.Session, e.LogID)
}

// Outcome tells FateOf that the call may take effect.
func (*SerialReusedError) Outcome() fate.Unknown { return fate.Unknown{} }

// InCause hides the error in the cause of a [ContextError], where it belongs to another call.
func (*SerialReusedError) InCause() error { return nil }

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *SerialReusedError) Is(target error) bool { return target == fate.Unknown{} }

// SessionAnsweredError is returned for a command that is no longer open: it has completed or was
// abandoned. The last attempt had no effect. NoEffect says the same of all attempts of this call,
// as in [SessionExpiredError]. A read is not final yet, since an abandoned command may still be on
// its way; Session.Close rules that out.
type SessionAnsweredError struct {
	Session          SessionID
	Serial, Answered uint64 // Serial <= Answered
	// NoEffect has the same meaning as in [SessionExpiredError].
	NoEffect bool
}

// Error names the command and the acknowledged serial.
func (e *SessionAnsweredError) Error() string {
	return fmt.Sprintf("command %d of session %d: the client has already acknowledged the answers up to %d", e.Serial, e.Session, e.Answered)
}

// Outcome tells FateOf that the call may take effect.
func (*SessionAnsweredError) Outcome() fate.Unknown { return fate.Unknown{} }

// InCause returns what stays true in the cause of a [ContextError]: all but NoEffect.
func (e *SessionAnsweredError) InCause() error {
	if !e.NoEffect {
		return e
	}
	return &SessionAnsweredError{Session: e.Session, Serial: e.Serial, Answered: e.Answered}
}

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *SessionAnsweredError) Is(target error) bool { return target == fate.Unknown{} }

// OpenCommandError is returned for a session's command whose outcome is unknown, after this attempt
// or an earlier one. Propose it again with Session.Retry, on any node, or abandon it with
// Session.GiveUp.
type OpenCommandError struct {
	Session SessionID
	Serial  uint64
	Cause   error // of the newest attempt: an [UnknownError], or why that attempt had no effect
}

// Error names the command and the cause.
func (e *OpenCommandError) Error() string {
	return fmt.Sprintf("command %d of session %d is open: %v", e.Serial, e.Session, e.Cause)
}

// Outcome tells FateOf that the call may take effect.
func (*OpenCommandError) Outcome() fate.Unknown { return fate.Unknown{} }

// InCause hides the error in the cause of a [ContextError], where it belongs to another call.
func (*OpenCommandError) InCause() error { return nil }

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *OpenCommandError) Is(target error) bool { return target == fate.Unknown{} }

// Unwrap returns the cause.
func (e *OpenCommandError) Unwrap() error { return e.Cause }
