package cause

import (
	"fmt"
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
