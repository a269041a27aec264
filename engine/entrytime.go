package engine

import (
	"context"

	"github.com/millrace/millrace/engine/internal/replica"
)

// TrustClock advances the time of entries to the clock of this node, which must be the leader. Call
// it if nodes warn that their clocks are ahead of that time although the clocks are right; see
// [Config].EntryTime. Check the clock first: deadlines in between pass at once, and the time can't
// be set back while the cluster runs. A clock that is behind changes nothing.
//
// It returns the ID of the committed entry with the new time, or a zero ID if entries have no time.
//
// Errors: a [NotLeaderError]; the context's; one that wraps [ErrStopped]. After an [UnknownError] the
// time may have advanced, and the call can be repeated.
func (r *Raft) TrustClock(ctx context.Context) (LogID, error) {
	c := newCaller("the time to be committed")
	id, err := r.ask(ctx, c, replica.TrustClock{Caller: c})
	return id, r.logCall("TrustClock", err, "entry", id)
}
