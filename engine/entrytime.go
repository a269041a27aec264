package engine

import (
	"context"

	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/engine/internal/replica"
)

// TrustClock advances the entry time to this node's clock. It must be called on the leader. Call it
// if nodes warn that their clocks are ahead of the entry time even though the clocks are correct;
// see [Config].EntryTime. Check the clock first: all deadlines in between expire immediately, and
// the time can't be set back while the cluster runs. A clock that is behind changes nothing.
//
// It returns the ID of the committed entry with the new time, or a zero ID if entries have no time.
//
// Errors: a [NotLeaderError]; the context's error; one that wraps [ErrStopped]. After an
// [UnknownError] the time may have advanced, and the call can be retried.
func (r *Raft) TrustClock(ctx context.Context) (LogID, error) {
	c := live.NewCaller("the time to be committed")
	id, err := r.live.Request(ctx, c, replica.TrustClock{Caller: c})
	return id, r.live.LogCall("TrustClock", err, "entry", id)
}
