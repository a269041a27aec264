package cause

import (
	"errors"
	"fmt"
)

// A foreign wrapper may pass on errors.Is and nothing else. Through it, a write that timed out
// would look like its cause alone, which had no effect. So each error after which a call has, or
// may have, taken effect also matches one of these targets. No call returns them.
var (
	ErrUnknown = errors.New("the call may take effect")
	ErrDone    = errors.New("the call took effect")
)

// Explained is an error of one call, followed by its cause. Unlike in a list of attempts, only the
// first of the two says what became of the call.
type Explained struct {
	text    string
	wrapped []error
}

// Errorf is [fmt.Errorf] for a format with two %w: the call's error, and then its cause.
func Errorf(format string, args ...any) error {
	err := fmt.Errorf(format, args...)
	both, ok := err.(interface{ Unwrap() []error })
	if !ok {
		panic("BUG: no error and cause in " + format)
	}
	return &Explained{text: err.Error(), wrapped: both.Unwrap()}
}

// Error returns the formatted text.
func (e *Explained) Error() string { return e.text }

// Unwrap returns the call's error and its cause.
func (e *Explained) Unwrap() []error { return e.wrapped }
