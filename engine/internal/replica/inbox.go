package replica

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/internal/blocks"
	"github.com/millrace/millrace/pipeline"
)

// Inbox is the input of a round: all events since the previous one. The caller may reuse it after
// the round; see [Inbox.Reset].
type Inbox struct {
	Failure error // stops the member
	Packets []codec.Packet
	Downs   []codec.NodeID       // peers whose append stream may have lost packets
	Ended   []codec.NodeID       // peers whose process has ended
	Broken  []codec.NodeID       // peers whose snapshot stream may have lost packets
	Trusted []codec.NodeID       // peers whose incarnation is now durable
	Refused []RefusedPeer        // connections that were refused for a lasting reason
	Cold    []pipeline.ColdFrame // frames read back for peers
	Apply   *ColdFrame           // a frame read back for the state machine
	Results []Submitted          // outcomes of forwarded proposals in this member's queue
	Relayed int                  // bytes of relayed batches whose callbacks have run
	// RelayedAt is when the newest of those batches was answered.
	RelayedAt consensus.Instant
	Records   []Recorded
	Reads     []Read
	Requests  []Request
}

// Reset empties the inbox but keeps its memory.
func (in *Inbox) Reset() {
	empty(&in.Packets)
	in.Packets = blocks.Trim(in.Packets)
	empty(&in.Refused)
	empty(&in.Cold)
	empty(&in.Results)
	empty(&in.Reads)
	empty(&in.Requests)
	in.Downs = in.Downs[:0]
	in.Ended = in.Ended[:0]
	in.Broken = in.Broken[:0]
	in.Trusted = in.Trusted[:0]
	in.Records = in.Records[:0]
	in.Failure = nil
	in.Apply = nil
	in.Relayed = 0
	in.RelayedAt = 0
}

// empty clears the elements too, since they would keep payloads and callers in memory.
func empty[T any](s *[]T) {
	if len(*s) > 0 {
		clear(*s)
		*s = (*s)[:0]
	}
}

// Deliver adds packets until the inbox holds bytesMax bytes of them, and returns how many it
// dropped. The last one may exceed that: if a packet larger than bytesMax had to find the inbox
// empty, heartbeats could keep it out forever.
func (in *Inbox) Deliver(packets []codec.Packet, bytes *int, bytesMax int) (dropped int) {
	for i := range packets {
		if *bytes >= bytesMax {
			return len(packets) - i
		}
		*bytes += codec.MessageHeaderSize + len(packets[i].Body())
		blocks.Add(&in.Packets, &packets[i])
	}
	return 0
}

// RefusedPeer is a peer to which no connection was made, and the reason.
type RefusedPeer struct {
	Peer codec.NodeID
	// Cause is an IncarnationError about this node if the peer knows it by another data directory.
	Cause error
	// Other is the node that answers at the peer's address instead, 0 for none.
	Other codec.NodeID
}

// ColdFrame is the result of reading a frame that was no longer in memory.
type ColdFrame struct {
	Frame codec.Frame
	Err   error
}

// Caller waits for an answer.
type Caller interface {
	// Answer is called at the end of a round or by the applier. Only the first call counts. It must
	// not block.
	Answer(contract.Result, error)
}

// Read asks for an index: a node that has applied everything up to it sees everything committed
// before the request. [Work].Reads has the answer.
type Read struct {
	Caller any
	Lease  bool // the leader's lease is enough
}

// Reader is a [Read].Caller that may stop waiting. Its read may then fail with [ErrReadAbandoned].
type Reader interface {
	// Waits reports whether anyone still waits for the index to be applied.
	Waits() bool
}

// Request is something that a caller wants of the replica: one of the types below.
type Request interface{ begin(*Replica) }

// Command is one step of the core.
type Command struct {
	Caller Caller
	Input  consensus.Input
}

// Initialize writes a membership as the first entry of an empty log. It is answered once that is
// durable.
type Initialize struct {
	Caller     Caller
	Membership *codec.Membership
	// CampaignAfter is the time until the member first campaigns.
	CampaignAfter time.Duration
}

// Purge removes the entries up to an index from the log. It is answered once that is durable.
type Purge struct {
	Caller Caller
	Index  codec.Index
	// KeptAfter is [consensus.Input].KeptAfter.
	KeptAfter codec.Index
}

// Change changes the membership. New voters are added as learners first.
type Change struct {
	Caller Caller
	Edit   Edit
	// Timeout is how long the caller will wait, 0 if unknown.
	Timeout time.Duration
}

// Edit returns the wanted membership, given the current one.
type Edit func(now *codec.Membership) (Wanted, error)

// Wanted is the membership that a [Change] aims for.
type Wanted struct {
	Membership codec.Membership
	Expected   *codec.LogID   // entry that it must replace; nil for any
	Added      []codec.NodeID // nodes to add, even if they are members already
}

// CaughtUp is answered when all these members have caught up with this leader.
type CaughtUp struct {
	Caller Caller
	Nodes  []codec.NodeID
}

// Transfer transfers the leadership, and is answered when the new leader is known.
type Transfer struct {
	Caller Caller
	Target codec.NodeID // 0 for one of [consensus.Core.NextLeaders]
	Choose Choice       // nil for the first of them
	// Timeout is how long the caller will wait, 0 if unknown.
	Timeout time.Duration
	// NoLeader is the cause for a caller without a Timeout if no leader is known long after the
	// transfer.
	NoLeader error
}

// Choice chooses one of several equally good next leaders, or 0 to keep the leadership.
type Choice func(equal []codec.NodeID) codec.NodeID

func (c Choice) of(equal []codec.NodeID) codec.NodeID {
	switch {
	case len(equal) == 0:
		return 0
	case c == nil:
		return equal[0]
	}
	return c(equal)
}

// Barrier appends a blank entry, and is answered when that is applied here.
type Barrier struct{ Caller Caller }

// Forward proposes an entry through the leader, wherever that is. The replica owns it once it is
// posted. The caller may reuse it after a successful result, but not after an error.
//
// cost and deadline are set on arrival. The other unexported fields depend on the call's state in
// [forwarding]:
//
//	waits for asynchronous writes   after; links, in forwarding.behind
//	waits for the window            permit
//	gathered for this round         no further field
//	waits for a leader              message, entry and dispatch.number; dispatch.under is zero
//	in flight                       message, entry and all of dispatch
//	rejected, waits for a retry     wasRefused; links, in forwarding.refused
//	in this node's proposal queue   queuedCall, if the queue returned one; permit is nil
//
// Only links and message are cleared when their state ends. leaderWait starts when a known leader
// first proves unusable, and abandoned may be set in any state.
type Forward struct {
	Caller   Caller
	Proposal pipeline.Proposal
	// Claim, if not nil, is called before the proposal is sent or goes to this node's own queue.
	// False means that the caller has stopped waiting and was told that the proposal did not
	// happen. Release is called when a peer or that queue has refused it.
	Claim   func() bool
	Release func()
	Parent  contract.TraceParent // the caller's span, if the leader should trace the proposal too; else zero
	// TraceState is the tracestate of that span.
	TraceState string
	// Timeout is how long the caller will wait, 0 if unknown.
	Timeout time.Duration

	// cost is the proposal's [ForwardCost].
	cost int
	// after marks the asynchronous writes that must go first.
	after pipeline.Mark
	// deadline is the caller's deadline.
	deadline timer
	// permit is the call's handle in forwarding.permits, if it had to wait for the window.
	permit *pipeline.Ticket
	// queuedCall is its handle in this node's proposal queue, if that returned one.
	queuedCall *pipeline.Ticket
	links      queueLinks
	dispatch
	// message is the call's item in forwarding.sent, and entry is its position in that message.
	message *sentCalls
	entry   uint64
	// wasRefused is set for a retry, which is never batched.
	wasRefused bool
	// leaderWait limits the wait for a usable leader; see [upstream.route].
	leaderWait timer
	// abandoned is the error for a caller that has given up. It is nil while the caller waits.
	abandoned error
}

// Abandon says that a [Forward]'s caller no longer waits. If the replica has not received it yet,
// it is taken back.
func (in *Inbox) Abandon(f *Forward, cause error) {
	if i := slices.Index(in.Requests, Request(f)); i >= 0 {
		in.Requests = slices.Delete(in.Requests, i, i+1)
	} else {
		in.Requests = append(in.Requests, abandonForward{f, cause})
	}
}

// EachForward visits the callers of the proposals in an inbox that no round will read. None of
// those proposals is in any log.
func (in *Inbox) EachForward(visit func(Caller)) {
	for _, request := range in.Requests {
		if f, is := request.(*Forward); is {
			visit(f.Caller)
		}
	}
	for i := range in.Results {
		if f := in.Results[i].own; f != nil {
			visit(f.Caller)
		}
	}
}

// abandonForward is the request to cancel a [Forward] that the replica has received.
type abandonForward struct {
	forward *Forward
	cause   error
}

// Cancel ends the wait of another caller, which is answered with the cause and the outcome as far
// as it is known.
type Cancel struct {
	Caller Caller
	Cause  error
}

// Close ends the member: a leader transfers its leadership first, and earlier requests may finish
// within the timeout.
type Close struct {
	Timeout time.Duration
	Choose  Choice
}
