package testbed

import "errors"

var (
	// ErrCantTry is returned for a fault that needs another system or more rights, see
	// [Testbed.Missing].
	ErrCantTry = errors.New("can't be tried here")
	// ErrRunning is returned if the node's process must be stopped first.
	ErrRunning = errors.New("the node's process runs")
	// ErrDiskState is returned if the state of a node's disk does not allow an operation: a hanging
	// disk can't be filled, for example.
	ErrDiskState = errors.New("not with the disk as it is")

	errPlain = errors.New("--plain was given")
)
