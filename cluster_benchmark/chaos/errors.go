package chaos

import (
	"errors"
	"fmt"
)

var (
	// ErrNoProof means that a run is inconclusive: too many outcomes are unknown, or a planned
	// fault did not happen.
	ErrNoProof = errors.New("no proof")
	// ErrBroken says that a guarantee was violated.
	ErrBroken = errors.New("a promise was broken")
	// errNotBack ends a run whose cluster does not recover although all faults have ended.
	errNotBack = errors.New("the cluster did not recover after all faults had ended")
	// errInterrupted ends an interrupted run.
	errInterrupted = fmt.Errorf("%w: the run was interrupted", ErrNoProof)
	// errHostFull ends a run when the real disk that holds the nodes' data is full. The nodes are
	// not to blame.
	errHostFull = errors.New("the disk that has the nodes' data is full")
	// errNoLeader is returned if no node claims to lead.
	errNoLeader = errors.New("no node leads")
	// errEnded is the error of a node whose process has ended by itself.
	errEnded = errors.New("has ended")
	// errLater is returned right after a failed attempt to connect.
	errLater = errors.New("could not be reached a moment ago")
)
