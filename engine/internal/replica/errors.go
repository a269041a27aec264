package replica

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/fate"
)

// ErrLostLeadership is the cause for proposals that a leader accepted but had not committed when it
// lost its leadership.
var ErrLostLeadership error = fate.Label("this node lost its leadership")

// ErrTransferEnded is the cause in a [contract.TransferError] when the leader gave up the transfer.
var ErrTransferEnded = errors.New("the target refused or did not take over in time")

// Causes of an unknown outcome for a forwarded proposal.
var (
	ErrLaneBroke     = errors.New("the connection to the leader broke")
	ErrLeaderChanged = errors.New("the leader changed before it answered")

	// Don't reword these two: peers of every release recognize them by their text.
	errAnswerDropped = errors.New("too many results were waiting to be sent, " +
		"so the one for this proposal was dropped")
	errCallerGaveUp = errors.New("the caller has stopped waiting")
)

// ErrNoAnswer is the cause of an unknown outcome if the leader did not answer a forwarded proposal
// in time.
var ErrNoAnswer = errors.New("the leader did not answer in time")

// ErrReadAbandoned ends a confirmed read whose [Reader] no longer waited. Users never see it: a
// caller that gets it all the same repeats the read.
var ErrReadAbandoned = errors.New("nobody waited for the read")

// SoughtError refuses a [Bootstrap] while members dial another ID at this node's address. Programs
// see only the [consensus.ErrInitialized] that it wraps.
type SoughtError struct {
	By        string // the address of the dialing node
	ClusterID string
}

// Error names the dialing node and what to do.
func (e *SoughtError) Error() string {
	return fmt.Sprintf("%v: the node at %s expects another member of cluster %q at this address, "+
		"which has probably lost its disk; "+
		"add this node to that cluster, or stop that cluster's nodes to form a new one",
		e.Unwrap(), e.By, e.ClusterID)
}

// Unwrap returns [consensus.ErrInitialized].
func (e *SoughtError) Unwrap() error { return consensus.ErrInitialized }

// ErrOtherMode is logged for a peer whose messages have another vote mode.
var ErrOtherMode = errors.New("it was initialized in another cluster of the same name, and must be set up again")
