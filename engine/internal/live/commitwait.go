package live

import (
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// commitWait measures GroupMetrics.CommitWait, so that Host.Metrics needn't wake the group.
//
// Owner: the group's loop. Any goroutine may read waited.
type commitWait struct {
	// waiting is set if the previous round left this leader with uncommitted entries.
	waiting bool
	// commit is the commit index at which the leader waits, and since is when that wait began.
	commit codec.Index
	since  consensus.Instant
	// waited is the duration as of the newest round. Heartbeats keep it up to date.
	waited atomic.Int64
}

func (w *commitWait) noteRound(s *consensus.Status, now consensus.Instant) {
	waiting := s.Role == consensus.Leader && s.LastLog.Index > s.Commit
	sameWait := waiting && w.waiting && s.Commit == w.commit
	if !sameWait {
		w.commit, w.since = s.Commit, now
	}
	w.waiting = waiting
	if waited := int64(now - w.since); waited != w.waited.Load() {
		w.waited.Store(waited)
	}
}
