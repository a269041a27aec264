package pebblestate

import "errors"

var (
	// ErrClosed is returned by a [Store] and its snapshots after [Store.Close].
	ErrClosed = errors.New("pebblestate: the store is closed")

	// ErrInvalidState is wrapped by the errors of Restore, Adopt and CheckState for a state that is
	// damaged, incomplete or in another format. The stored state is unchanged.
	ErrInvalidState = errors.New("pebblestate: invalid state")

	// ErrApplied is wrapped by the error of [Store.Update] for a log ID at or below that of the
	// state. Call Update once in each Apply, with the ID of the last entry.
	ErrApplied = errors.New("pebblestate: the state already includes this log ID")

	// ErrOrder is wrapped by the error of [Writer.Add] for a key that is not above the one before
	// it. Sort the keys with [bytes.Compare].
	ErrOrder = errors.New("pebblestate: keys are not in ascending order")

	// ErrTooLarge is wrapped by the errors of [Store.Update] and [Writer.Add] for a key and value
	// that exceed [PairBytesMax].
	ErrTooLarge = errors.New("pebblestate: key and value are too large")
)

// errLateBatch is returned by all later updates and syncs once a [Batch] was used after its Update.
var errLateBatch = errors.New("pebblestate: a Batch was used after its Update, want it used only in the function that got it")
