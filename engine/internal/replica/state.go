package replica

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/share"
)

// The methods in this file may be called between two rounds. They change nothing.

// Refusals counts proposals that were refused in a round.
type Refusals struct{ NotLeader, Leadership, ForwardFull, Overload uint64 }

// Gauges are the sizes of a member's queues, and counters since [New].
type Gauges struct {
	Refusals Refusals
	// OpenBytes are proposed but not yet given to the state machine.
	OpenBytes int
	// UnflushedBytes are submitted to the log but not yet durable.
	UnflushedBytes int
	// ForwardedBytes wait for the leader's answer.
	ForwardedBytes int
	// TakenBytes were forwarded by peers, and wait for this node's answer.
	TakenBytes                        int
	Frames, Entries, Reads, ColdReads uint64
	Untrusted, Malformed, Agreed      uint64
	// Callers counts the operations in progress, and the requests that wait for a durable write.
	Callers int
	// ReadRequests counts the reads that wait for an index.
	ReadRequests int
	// ApplyWaits is how long, at least, the oldest committed entry has been waiting for the state
	// machine.
	ApplyWaits time.Duration
	// DeferredBytes are the part of OpenBytes that still waits in the proposal queue.
	DeferredBytes int
	// ForwardsWaiting counts the calls that wait to be forwarded.
	ForwardsWaiting int
	// WindowBytes and Overloaded describe the admission window of a leader.
	WindowBytes int
	Overloaded  bool
}

// Gauges returns the current gauges. Waiting times are measured up to now.
func (r *Replica) Gauges(now consensus.Instant) Gauges {
	g := Gauges{
		Refusals: Refusals{
			NotLeader: r.proposals.notLeader, Leadership: r.proposals.wrongLeadership,
			ForwardFull: r.serving.full,
		},
		OpenBytes:      r.proposals.bytes,
		UnflushedBytes: r.commits.UnflushedBytes(),
		ForwardedBytes: r.upstream.bytes,
		TakenBytes:     r.serving.bytes,
		Frames:         r.proposals.frames,
		Entries:        r.proposals.entries,
		Reads:          r.reads.confirmed,
		ColdReads:      r.streams.ColdReads(),
		Untrusted:      r.table.Untrusted(),
		Malformed:      r.malformed + r.status.Malformed,
		Agreed:         r.applier.Agreed(),
		Callers:        len(r.operations.open) + len(r.operations.writes),
		ReadRequests:   r.reads.queued(),
	}
	g.ForwardsWaiting, g.Refusals.Overload = r.forwarding.counts()
	g.DeferredBytes = r.admitting.charged
	g.WindowBytes = r.admitting.window.Size()
	g.Overloaded = r.admitting.window.Overloaded()
	if r.applier.Applied() < r.applyWatch.mark {
		g.ApplyWaits = time.Duration(now - r.applyWatch.markedAt)
	}
	return g
}

// Core returns the protocol's state, for reading only.
func (r *Replica) Core() *consensus.Core { return r.core }

// Newest returns the newest step's input and output. The next step overwrites both.
func (r *Replica) Newest() (*consensus.Input, *consensus.Output) { return &r.in, &r.out }

// Status returns the core's status after the newest step.
func (r *Replica) Status() *consensus.Status { return &r.status }

// ApplierParts returns the parts of [Shared] in which the applier counts its memory.
func (r *Replica) ApplierParts() (unapplied, unpacked *share.Part) {
	return r.cfg.Shared.Unapplied, r.cfg.Shared.Unpacked
}

// Now returns the time of the newest round.
func (r *Replica) Now() consensus.Instant { return r.now }

// Commit returns the index up to which entries are committed and in this member's log.
func (r *Replica) Commit() codec.Index { return r.out.Commit }

// Given returns the last index given to the state machine.
func (r *Replica) Given() codec.Index { return r.apply.to }

// Truncations returns how often the log was cut at either end. A read that failed meanwhile may be
// repeated.
func (r *Replica) Truncations() uint64 { return r.streams.Truncations() }

// Flushed returns the Seq up to which the core knows the log to be durable.
func (r *Replica) Flushed() uint64 { return r.disk.flushed }

// DiskWaits returns how long the log has made no progress with waiting writes, 0 if none wait.
func (r *Replica) DiskWaits(now consensus.Instant) time.Duration { return r.disk.waits(now) }

// Hears reports whether a peer was heard since packets to it were last lost, and answers requests
// for its vote. An open connection is not enough, since that to a hanging process stays open. A
// member always hears itself.
func (r *Replica) Hears(peer codec.NodeID) bool {
	return peer == r.cfg.Node || (r.table.Reaches(peer) && !r.core.IgnoresVotes(peer))
}

// StartsAnew reports whether a log belongs to a member whose group was removed from this node
// before, and which has no entries yet. The files that the former member left beside the log must
// then be deleted before the member is opened: the node may have crashed during the removal.
func StartsAnew(state *codec.LogState) bool {
	if state.Removed == nil || !state.Base.ID.IsZero() {
		return false
	}
	for range state.All() {
		return false
	}
	return true
}
