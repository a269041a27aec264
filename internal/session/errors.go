package session

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/codec/contract"
)

// ErrTaken is the answer to a registration with an ID that the table already holds. It has no
// effect, and the client registers with another ID. Nodes recognize this error by its text, which
// must not change.
var ErrTaken = errors.New("another session has this id; register with a new one")

// WindowError is the answer to a command whose serial is too far above the acknowledged one. It has
// no effect.
type WindowError struct {
	Session          contract.SessionID
	Serial, Answered uint64
}

// Error names the command, the acknowledged serial and the limit.
func (e *WindowError) Error() string {
	return fmt.Sprintf("command %d of session %d is more than %d above the last acknowledged answer, %d; acknowledge answers first", e.Serial, e.Session, WindowMax, e.Answered)
}
