package session

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/cause"
)

// ErrTaken is the answer to a registration with an ID that the table already holds. It has no
// effect, and the client registers with another ID. Nodes recognize this error by its text, which
// must not change.
var ErrTaken = errors.New("another session has this id; register with a new one")

// ExpiredError is the answer to a command or close of a session that the table doesn't hold: it was
// closed, evicted, or never opened. The entry has no effect, but an earlier one with the same
// serial may have had. No command of the session can take effect any more, so a linearizable read
// shows which did.
type ExpiredError struct {
	Session ID
	// NoEffect is set by a client that knows that none of its attempts took effect. The table can't
	// know that, and leaves it false.
	NoEffect bool
}

// Error names the session.
func (e *ExpiredError) Error() string {
	return fmt.Sprintf("session %d is unknown: it was closed, or evicted for newer ones; open a new one", e.Session)
}

// Is lets engine.FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *ExpiredError) Is(target error) bool { return target == cause.ErrUnknown }

// AppliedError is the answer to a command that took effect, but whose answer is no longer
// available: the answers of the session's open commands exceeded its limit, or a node that keeps
// its state on disk lost it. The client must not repeat the command with another serial.
type AppliedError struct {
	Session ID // 0 for a command outside of sessions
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

// Is lets engine.FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *AppliedError) Is(target error) bool { return target == cause.ErrDone }

// ReusedError is the answer to a command whose serial has taken effect with other data. The entry
// has no effect. Only the client can tell whether it is a retry with other bytes, such as a new
// timestamp, or another command.
type ReusedError struct {
	Session ID
	Serial  uint64
	// LogID and Result are those of the command that took effect. ResultLost is set if its result
	// is no longer available, as in [AppliedError].
	LogID      codec.LogID
	Result     []byte
	ResultLost bool
}

// Error names the command and the entry that took effect.
func (e *ReusedError) Error() string {
	return fmt.Sprintf("command %d of session %d was applied as %v with other data, and this data was not applied; "+
		"if this is a retry, it is done, and otherwise it needs a new serial", e.Serial, e.Session, e.LogID)
}

// Is lets engine.FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *ReusedError) Is(target error) bool { return target == cause.ErrUnknown }

// AnsweredError is the answer to a command whose serial the client has already acknowledged. It is
// a delayed duplicate, or a mistake of the client. The entry has no effect.
type AnsweredError struct {
	Session          ID
	Serial, Answered uint64 // Serial <= Answered
	// NoEffect has the same meaning as in [ExpiredError].
	NoEffect bool
}

// Error names the command and the acknowledged serial.
func (e *AnsweredError) Error() string {
	return fmt.Sprintf("command %d of session %d: the client has already acknowledged the answers up to %d", e.Serial, e.Session, e.Answered)
}

// Is lets engine.FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *AnsweredError) Is(target error) bool { return target == cause.ErrUnknown }

// WindowError is the answer to a command whose serial is too far above the acknowledged one. It has
// no effect.
type WindowError struct {
	Session          ID
	Serial, Answered uint64
}

// Error names the command, the acknowledged serial and the limit.
func (e *WindowError) Error() string {
	return fmt.Sprintf("command %d of session %d is more than %d above the last acknowledged answer, %d; acknowledge answers first", e.Serial, e.Session, WindowMax, e.Answered)
}
