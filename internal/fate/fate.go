package fate

import (
	"errors"
	"iter"
	"maps"
	"reflect"
)

// NotDone says that a call has had no effect, and what its caller can do. The values are those of
// engine.Class, which explains them.
type NotDone uint8

// The classes of a call that has had no effect.
const (
	Retry = iota + 2 // 0 and 1 are the classes of [Unknown] and [Done]
	Leader
	Changed
	Context
	Refused
	Broken
	Stopped
)

// Unknown says that a call may take effect, and Done that it has.
//
// An error with either outcome also matches it in its method Is. A foreign wrapper may pass on
// errors.Is and nothing else. Through it, a write that timed out would otherwise look like its cause
// alone, which had no effect.
type (
	Unknown struct{}
	Done    struct{}
)

func (Unknown) Error() string { return "the call may take effect" }
func (Done) Error() string    { return "the call took effect" }

// Stating is an error that states its outcome.
type Stating[O NotDone | Unknown | Done] interface {
	error
	Outcome() O
}

// IsDeclaring reports whether the methods of an error are its own. A program's type that embeds one
// of our errors gets them too, but may stand for other attempts as well.
func IsDeclaring(err any) bool {
	t := reflect.TypeOf(err)
	if t.Kind() != reflect.Pointer || t.Elem().Kind() != reflect.Struct {
		return false
	}
	for field := range t.Elem().Fields() {
		if field.Anonymous {
			return false
		}
	}
	return true
}

// values has the errors that [New] has made.
//
// Owner: package initialization. It is read-only afterwards.
var values = map[error]NotDone{}

// New is errors.New for the error of a call that has had no effect. Use it only to declare a variable
// of a package.
func New(class NotDone, text string) error {
	err := errors.New(text)
	values[err] = class
	return err
}

// Values returns the errors of [New]. A program's error can claim to be one of them in its method Is,
// which only a question about each of them reveals.
func Values() iter.Seq2[error, NotDone] { return maps.All(values) }

// Label is an error that only describes the one beside it, as in "%w: %w". It says nothing about the
// outcome, unlike a foreign error, which may stand for an attempt.
type Label string

func (l Label) Error() string { return string(l) }
