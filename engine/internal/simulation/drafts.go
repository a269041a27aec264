package simulation

import (
	"errors"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/shipment"
	"github.com/millrace/millrace/engine/internal/snapshots"
)

// A leader sends a snapshot while it writes it only if it has none that the peer can use. That is
// the rule for state machines that keep their state on disk, and rare for the one here. So in half
// of the runs, a peer asks for a snapshot of everything that its leader has applied, and writing it
// takes several round trips.

// drafts is a node's part in that.
type drafts struct {
	asked map[codec.NodeID]freshAsk // in this life
}

// freshAsk is a request of the core for a snapshot up to atLeast, and the index that replaces it.
type freshAsk struct {
	vote             codec.Vote
	atLeast, instead codec.Index
}

func (s *run) sendsDrafts() bool { return s.trial == nil && mix(s.seed, 0xd4af7)%2 == 0 }

// fresh returns the index that a peer's snapshot must reach. It stays the same while the core
// repeats its request.
func (k *snapshotFiles) fresh(q *consensus.SnapshotSend) codec.Index {
	n := k.n
	// A state machine on disk needs no help. No snapshot can be taken during a restore or with a
	// verdict, and the end of either may need this peer for its quorum.
	if q.MetadataOnly || n.s.opts.OnDisk || !n.s.sendsDrafts() || k.State().Collecting || hasVerdict(n) {
		return q.AtLeast
	}
	ask, vote := k.drafts.asked[q.To], n.member.Status().Vote
	if ask.vote != vote || ask.atLeast != q.AtLeast {
		ask = freshAsk{vote, q.AtLeast, max(q.AtLeast, n.member.Given())}
		k.drafts.asked[q.To] = ask
	}
	return ask.instead
}

// chunkTime returns how long the state machine needs for the next chunk of a snapshot.
func (k *snapshotFiles) chunkTime() time.Duration {
	n := k.n
	if !n.s.sendsDrafts() || len(k.State().Sending) == 0 {
		return 0
	}
	return time.Duration(n.rng.Int64N(int64(n.s.shape.timeout / 3)))
}

// failsDraft reports whether the disk fails the snapshot that is being written, which other faults
// rarely do while it is sent. It fails only the first one in a life, because the wait after each
// failure grows.
func (k *snapshotFiles) failsDraft() bool {
	s, state := k.n.s, k.State()
	sent := slices.ContainsFunc(state.Sending, func(out snapshots.SendState) bool { return out.Draft })
	return sent && state.Failed == 0 && !s.healing && s.faults.on[ClassNoSpace] && k.n.rng.IntN(4) == 0
}

// Chunk implements [replica.Snapshots].
func (k *snapshotFiles) Chunk(p *codec.Packet) {
	if payload := p.Data.Payload(); len(payload) > 0 && payload[0] == codec.SnapshotChunkVersion2 {
		k.n.s.counts[CountDrafted]++
	}
	k.Group.Chunk(p)
}

// checkSendEnded checks that a peer calls a snapshot damaged only if a disk may have damaged it.
func (k *snapshotFiles) checkSendEnded(e contract.SnapshotSendEnded) {
	n := k.n
	if errors.Is(e.Cause, shipment.ErrDamaged) && !k.rotten[e.Snapshot] && !n.disk.damaged && !n.disk.flipped && !n.fromEarlierCluster {
		n.s.violate("node %d refuses the intact snapshot %v of node %d: %v", e.Peer, e.Snapshot, n.id, e.Cause)
	}
}

// checkDrafts checks that no peer waits for the rest of a snapshot that has failed.
func (k *snapshotFiles) checkDrafts() {
	if !k.failed {
		return
	}
	k.failed = false
	state := k.State()
	for _, out := range state.Sending {
		if out.Draft && !state.Taking {
			k.n.s.violate("node %d still sends node %d the snapshot %v, which has failed", k.n.id, out.Peer, out.Snapshot)
		}
	}
}
