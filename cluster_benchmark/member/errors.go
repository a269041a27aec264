package member

import (
	"context"
	"encoding/binary"
	"errors"
	"fmt"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/wal"
)

// Error is a node's error. [engine.ClassOf] and [engine.FateOf] return the same for it as for the
// original. It wraps an error of the same class, not always the same one.
type Error struct {
	Address string
	Leader  codec.NodeID // as far as the node knows it, 0 for none
	Text    string
	like    error
}

// Error returns the node's address and message.
func (e *Error) Error() string { return e.Address + ": " + e.Text }

// Unwrap returns an equivalent error of the engine.
func (e *Error) Unwrap() error { return e.like }

// wireErrors has one error for each meaning, and only the index is sent. The first two are kept
// apart from the rest of their class: after a lost session a client opens another, and after a
// repeated initialization nothing remains to be done.
var wireErrors = []error{
	&engine.SessionExpiredError{}, engine.ErrInitialized,
	&engine.UnknownError{}, &engine.AppliedError{}, engine.ErrBusy, &engine.NotLeaderError{}, engine.ErrPurged,
	&engine.ContextError{Err: context.DeadlineExceeded}, &engine.ForwardError{}, codec.ErrCorrupt, wal.ErrPoisoned, engine.ErrStopped,
	engine.ErrNotMember, // a caller that repeats a removal treats this as success
}

// wireErrorIndex returns the index of the equivalent error.
func wireErrorIndex(err error) int {
	switch {
	case errors.As(err, new(*engine.SessionExpiredError)):
		return 0
	case errors.Is(err, engine.ErrInitialized):
		return 1
	case errors.Is(err, engine.ErrNotMember) && engine.ClassOf(err) == engine.ClassOf(engine.ErrNotMember):
		return len(wireErrors) - 1
	}
	return 2 + max(0, slices.IndexFunc(wireErrors[2:], func(like error) bool {
		return engine.ClassOf(like) == engine.ClassOf(err) && engine.FateOf(like) == engine.FateOf(err)
	}))
}

// textBytesMax bounds an error message.
const textBytesMax = 1000

// appendFailure appends the body of a [Failed]: the index of the equivalent error (1 byte), the
// leader's id (8), the message.
func appendFailure(dst []byte, err error, leader codec.NodeID) []byte {
	dst = binary.LittleEndian.AppendUint64(append(dst, byte(wireErrorIndex(err))), uint64(leader))
	text := err.Error()
	return append(dst, text[:min(len(text), textBytesMax)]...)
}

// readFailure decodes an error from a node.
func readFailure(address string, body []byte) error {
	if len(body) < 1+8 || int(body[0]) >= len(wireErrors) {
		return &engine.UnknownError{Cause: fmt.Errorf("%s: an error of %d bytes: %w", address, len(body), codec.ErrCorrupt)}
	}
	e := &Error{Address: address, Leader: codec.NodeID(binary.LittleEndian.Uint64(body[1:])), Text: string(body[9:]), like: wireErrors[body[0]]}
	if _, is := e.like.(*engine.NotLeaderError); is {
		e.like = &engine.NotLeaderError{Leader: codec.Node{ID: e.Leader}}
	}
	return e
}
