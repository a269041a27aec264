package client

import "errors"

// ErrUnknown is wrapped by the error of transfers that may have been paid, or may still be. Don't
// send them again: only the balances can tell.
var ErrUnknown = errors.New("the outcome is unknown")

// ErrFull is wrapped by the error of [Client.Transfer] if too many transfers wait. Try again later.
var ErrFull = errors.New("the client's queue is full")

// ErrClosed is returned by [Client.Transfer] after [Client.Close].
var ErrClosed = errors.New("the client is closed")

// errNotSent marks an attempt that never left this process.
var errNotSent = errors.New("no node responds")
