package engine

import (
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine/consensus"
)

// SinceLeaderHeard returns how long ago this node last heard from a leader, or was one. It is 0 on
// a leader. ok is false if neither has happened since [Open], or the node has stopped. It takes no
// lock and sends nothing, so it may be called for each read.
//
// This does not bound the age of the state: the node may be far behind, or its leader deposed.
// [Raft.ReadStale] gives that guarantee.
func (r *Raft) SinceLeaderHeard() (age time.Duration, ok bool) {
	select {
	case <-r.stopped:
		return 0, false
	default:
	}
	switch at := consensus.Instant(r.contact.at.Load()); at {
	case 0:
		return 0, false
	case consensus.Never:
		return 0, true
	default:
		return max(0, time.Duration(r.loop.clock()-at)), true
	}
}

// leaderContact is when a node last heard from a leader: 0 for never, and [consensus.Never] while
// it leads.
//
// Owner: the loop; any goroutine may read it.
type leaderContact struct{ at atomic.Int64 }

func (c *leaderContact) publish(leads bool, heardAt, now consensus.Instant) {
	before := consensus.Instant(c.at.Load())
	at := max(before, heardAt)
	if leads {
		at = consensus.Never
	} else if before == consensus.Never {
		// The node has led until this round, which counts as contact with a leader.
		at = now
	}
	if at != before {
		c.at.Store(int64(at))
	}
}
