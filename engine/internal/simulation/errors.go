package simulation

import "errors"

// ErrViolation is wrapped by [Result].Err when a run violates a guarantee. That is a bug in the
// tested code or in the simulator; the same seed reproduces it.
var ErrViolation = errors.New("guarantee violated")

// TestedError is [Result].Err if a tested state machine answered differently on two nodes, or
// failed.
type TestedError struct {
	Call    string   // method that failed, or ""
	History string   // the commands that led to it, and what happened then
	Numbers []uint64 // of all commands, for [Tested].Only
	Finding Finding  // what was wrong, if no method failed
}

// Finding is the way in which a tested state machine was wrong.
type Finding uint8

// The findings. All but the first concern a [contract.OnDisk].
const (
	FindingDifference Finding = iota // answers or digests differ between nodes
	FindingSyncedID                  // Sync returned another ID than that of the last entry of Apply
	FindingTickID                    // Sync returned another ID than that of the tick before it
	FindingRestoredID                // Sync returned another ID than that of the state that was just restored
	FindingLostSync                  // after a restart, Applied returned an earlier entry than Sync had
	FindingUnknownID                 // Applied returned an ID that the state machine was never given
)

// Error returns the history.
func (e *TestedError) Error() string { return e.History }

// ErrName is wrapped by the error of [ParseClass] for an unknown class.
var ErrName = errors.New("unknown name")

// errDown: the node is not running, or stopped before it completed the request.
var errDown = errors.New("node is down")

// errLeft: the client stopped waiting for the answer.
var errLeft = errors.New("the client has left")

// errMoved: the membership changed after the administrator had drawn a change for it.
var errMoved = errors.New("the membership has changed")

// errRefused: the proposal was not accepted.
var errRefused = errors.New("not taken")
