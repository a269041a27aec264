package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/pipeline"
)

// common is what all parts of a [Replica] share: the core, the queues around it, and the current
// round. It knows no part. A part that needs others has a field for each; see [Replica.connect].
type common struct {
	cfg       Config
	core      *consensus.Core
	log       Log
	intake    *pipeline.Intake
	applier   *pipeline.Applier
	commits   *pipeline.CommitStage
	streams   *pipeline.StreamStage
	table     *peers.Table
	metadata  *identity.Metadata
	snapshots Snapshots
	post      func(func(*Inbox)) bool
	publish   func(*PublishedStatus)
	observer  Observer

	now     consensus.Instant
	started bool // the first round has begun
	// expected is the latest time at which this round was due. A much later round means that the
	// process was paused.
	expected consensus.Instant
	// deadline is when the core wants its next tick.
	deadline consensus.Instant
	// tickNotBefore postpones that tick after a pause; see [Replica.wake].
	tickNotBefore consensus.Instant
	// deferred is the [Work].Idle of the last round.
	deferred consensus.Idle
	// status is the core's status after the newest step.
	status consensus.Status
	// publishedStatus is the newest status that was published.
	publishedStatus *PublishedStatus
	wrongNode       string // see [PublishedStatus]
	again           bool   // see [common.requestRound]
	// failure is why the member stopped. Once it is set, the core takes no further steps.
	failure error
	// replayed is set once the state machine has applied the entries from before this start. withheld
	// says why its state must not be used. See [withholding].
	replayed bool
	withheld *contract.DivergedError
	// work is the output of the current round. The methods in work.go add to it.
	work *Work

	// malformed counts the messages that were dropped as undecodable or meant for another group.
	malformed uint64

	// Scratch space, reused by each step.
	in       consensus.Input
	out      consensus.Output
	logWrite codec.LogWrite // the write of the newest step
	packet   codec.Packet   // without a frame or data
	lost     []codec.NodeID
	peers    []consensus.PeerStatus

	parts allParts
}

// allParts has the two changes that concern every part. A step of the core can cause them, and any part
// may take one.
type allParts interface {
	handleOutput(input codec.Frame)
	updatePublishedStatus()
}
