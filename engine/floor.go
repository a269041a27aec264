package engine

import (
	"context"

	"github.com/millrace/millrace/engine/internal/replica"
)

// Floor describes why a node refuses to vote: its data directory was restored from an older copy,
// or a peer has reported a committed entry that it lacks. It votes only for a node that has the
// entries, and can't be elected itself. On a restored [Host], each group has its own floor.
type Floor struct {
	// Entry is the last entry that may be missing. It is zero until all voters have reported
	// where their logs end, and the node then counts in no quorum.
	Entry LogID
	// Last is the last entry that the node has.
	Last LogID
}

// Floor returns the node's [Floor], and reports whether it restricts the node's vote. A node that
// has a leader reports one only while it waits for other voters, since the leader sends the rest.
func (r *Raft) Floor() (floor Floor, below bool) {
	now := r.publishedStatus.Load()
	return Floor(now.Floor), now.BelowFloor
}

// LiftFloor lets this node vote and be elected although it is below its [Floor]. It does nothing
// unless [Raft.Floor] reports one.
//
// Acknowledged writes after the floor's Last may be lost permanently if the new leader lacks them.
// A node that still has them is then refused, or overwritten. So start all nodes that you can
// first, and lift a floor only if those entries are gone or unwanted. If the node restarts before
// the cluster has committed a new entry, its peers may give it a floor again.
//
// Errors: the context's error; one that wraps [ErrStopped].
func (t Trigger) LiftFloor(ctx context.Context) error {
	c := newCaller("the floor to be lifted")
	floor, _ := t.r.Floor()
	err := t.r.requestDurable(ctx, c, replica.LiftFloor{Caller: c})
	return t.r.logCall("Trigger.LiftFloor", err, "entry", floor.Entry)
}
