package client

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/fate"
)

// errPoolClosed is returned by [Pool.Do] after [Pool.Close]. Nothing was written.
var errPoolClosed = fmt.Errorf("the session pool is closed: %w", contract.ErrStopped)

// errUnusedSession is the cause of an error of [Pool.Close] that no write depends on.
var errUnusedSession = errors.New("an unused session was not closed within ForwardTimeout; call Close again, or leave it to be evicted")

// errPoolTooLate is the cause of a [contract.ContextError] of a call that waited too long for room
// in a pool.
var errPoolTooLate = fmt.Errorf("too little time is left for a write: %w", contract.ErrBusy)

// ErrInFlight is documented in package engine.
var ErrInFlight = fate.New(fate.Retry, "another call is waiting for its answer")
