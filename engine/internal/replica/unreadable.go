package replica

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

const (
	// readRetryInterval is how often a leader reads a frame again that the log has failed to
	// return, while no snapshot contains it. The error may be transient, and a snapshot may need
	// the very peer that waits, such as during a restore.
	readRetryInterval = 10 * time.Second
	// transferInterval is how often it may transfer its leadership for that reason. The next leader
	// may have the same damage, and would transfer it back at once.
	transferInterval = time.Minute
)

// unreadable handles frames that a leader can't read back for a peer. The state machine does not
// need them any more, or will report its own error, so the member goes on. The peer gets a snapshot
// instead, and the damaged frame is purged.
//
// Without snapshots, or with a verdict that forbids them, only another leader can bring the peer up
// to date. This one then offers its leadership.
type unreadable struct {
	r          *common
	last       codec.Index       // the highest entry that could not be read
	retryAt    timer             // when the log is tried again
	transferAt consensus.Instant // earliest time for the next transfer
}

func (u *unreadable) handle(cold *pipeline.ColdFrame, err error) {
	r := u.r
	err = fmt.Errorf("reading the log for node %d: %w", cold.Peer, err)
	// No snapshot can contain an uncommitted entry, and the peer may be needed to commit it.
	if cold.Last > r.out.Commit {
		r.Fail(err)
		return
	}
	r.streams.Reset(cold.Peer)
	r.Step(consensus.Input{Kind: consensus.InputUnreadable, Index: cold.Last})
	r.Step(consensus.Input{Kind: consensus.InputPeerDown, Peer: cold.Peer})
	u.last = max(u.last, cold.Last)
	u.retryAt = timerAt(r.now.Add(readRetryInterval))
	if heals := r.snapshots.Heal(cold.Last, err); heals && r.applier.Verdict() == nil {
		return
	}
	if r.now < u.transferAt || !r.core.Leads() {
		return
	}
	// Only a successor that has the entries can send them to the peer.
	for _, next := range r.core.NextLeaders() {
		if p := r.peer(next); p != nil && p.Match >= cold.Last {
			u.transferAt = r.now.Add(transferInterval)
			r.Step(consensus.Input{Kind: consensus.InputTransfer, Peer: next})
			return
		}
	}
}

func (u *unreadable) deadline() consensus.Instant { return u.retryAt.deadline() }

// retry is called once retryAt has expired.
func (u *unreadable) retry() {
	u.retryAt = timer{}
	// No snapshot contains the frame yet, so let the core try the log again.
	if u.last > u.r.status.Snapshot.Index {
		u.r.Step(consensus.Input{Kind: consensus.InputUnreadable})
	}
}
