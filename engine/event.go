package engine

import (
	"context"
	"iter"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/event"
)

// Role is a node's current role.
type Role = contract.Role

// Roles.
const (
	RoleLearner   = contract.RoleLearner   // receives entries but doesn't vote, or knows no membership
	RoleFollower  = contract.RoleFollower  // a voter that is not standing for election
	RoleCandidate = contract.RoleCandidate // a voter that is standing for election
	RoleLeader    = contract.RoleLeader
)

// EventKind is the kind of an event. [Raft.Events] filters by it.
type EventKind = contract.EventKind

// Kinds of events, with the types of their values.
const (
	EventLeaderChanged       = contract.EventLeaderChanged       // [LeaderChanged]
	EventRoleChanged         = contract.EventRoleChanged         // [RoleChanged]
	EventElectionStarted     = contract.EventElectionStarted     // [ElectionStarted]
	EventElectionWon         = contract.EventElectionWon         // [ElectionWon]
	EventElectionLost        = contract.EventElectionLost        // [ElectionLost]
	EventMembershipChanged   = contract.EventMembershipChanged   // [MembershipChanged]
	EventTransferStarted     = contract.EventTransferStarted     // [TransferStarted]
	EventTransferEnded       = contract.EventTransferEnded       // [TransferEnded]
	EventPeerConnected       = contract.EventPeerConnected       // [PeerConnected]
	EventPeerFailed          = contract.EventPeerFailed          // [PeerFailed]
	EventPeerRefused         = contract.EventPeerRefused         // [PeerRefused]
	EventPeerLost            = contract.EventPeerLost            // [PeerLost]
	EventDiskStalled         = contract.EventDiskStalled         // [DiskStalled]
	EventDiskRecovered       = contract.EventDiskRecovered       // [DiskRecovered]
	EventNodeFailed          = contract.EventNodeFailed          // [NodeFailed]
	EventSnapshotStarted     = contract.EventSnapshotStarted     // [SnapshotStarted]
	EventSnapshotTaken       = contract.EventSnapshotTaken       // [SnapshotTaken]
	EventSnapshotFailed      = contract.EventSnapshotFailed      // [SnapshotFailed]
	EventSnapshotSendStarted = contract.EventSnapshotSendStarted // [SnapshotSendStarted]
	EventSnapshotSendEnded   = contract.EventSnapshotSendEnded   // [SnapshotSendEnded]
	EventSnapshotInstalled   = contract.EventSnapshotInstalled   // [SnapshotInstalled]
	EventStateRestored       = contract.EventStateRestored       // [StateRestored]
	EventLogPurged           = contract.EventLogPurged           // [LogPurged]
	EventRemoved             = contract.EventRemoved             // [Removed]
	EventDiskWentBack        = contract.EventDiskWentBack        // [DiskWentBack]
	EventStatesDiverged      = contract.EventStatesDiverged      // [StatesDiverged]
	EventRejoined            = contract.EventRejoined            // [Rejoined]
)

// Event is something that happened on a node, as that node saw it: one of the types named at
// [EventKind]. An event is shared by all receivers and must not be changed.
type Event = contract.Event

// GroupEvent is an [Event] with its Group on a [Host].
type GroupEvent = contract.GroupEvent

// The values of events. Package [contract] says when each occurs, and has their fields.
type (
	LeaderChanged       = contract.LeaderChanged
	RoleChanged         = contract.RoleChanged
	ElectionStarted     = contract.ElectionStarted
	ElectionWon         = contract.ElectionWon
	ElectionLost        = contract.ElectionLost
	MembershipChanged   = contract.MembershipChanged
	TransferStarted     = contract.TransferStarted
	TransferEnded       = contract.TransferEnded
	PeerConnected       = contract.PeerConnected
	PeerFailed          = contract.PeerFailed
	PeerRefused         = contract.PeerRefused
	Removed             = contract.Removed
	StatesDiverged      = contract.StatesDiverged
	PeerLost            = contract.PeerLost
	DiskStalled         = contract.DiskStalled
	DiskRecovered       = contract.DiskRecovered
	NodeFailed          = contract.NodeFailed
	SnapshotStarted     = contract.SnapshotStarted
	SnapshotTaken       = contract.SnapshotTaken
	SnapshotFailed      = contract.SnapshotFailed
	SnapshotSendStarted = contract.SnapshotSendStarted
	SnapshotSendEnded   = contract.SnapshotSendEnded
	SnapshotInstalled   = contract.SnapshotInstalled
	StateRestored       = contract.StateRestored
	LogPurged           = contract.LogPurged
	DiskWentBack        = contract.DiskWentBack
	Rejoined            = contract.Rejoined
)

// eventsMax is how many events a stream stores for a slow reader: several for each member of the
// largest cluster, since all of them may fail and return at once.
const eventsMax = 4 * codec.MembershipNodesMax

// hostEventsMax is the same limit for a stream of all groups on a host. It is higher, since the
// loss of another host causes several events in each group.
const hostEventsMax = 16 * eventsMax

// EventStream is a subscription to a node's events, returned by [Raft.Events]. Its methods may be
// called from any goroutine.
type EventStream struct{ stream *event.Stream[GroupEvent] }

// GroupEvents is a subscription to the events of all groups on a host, returned by [Host.Events].
// Its methods may be called from any goroutine.
type GroupEvents struct{ stream *event.Stream[GroupEvent] }

// Events subscribes to future events of these kinds, or of all kinds if none is given. The stream
// buffers up to 4096 events for a slow reader. When it is full, each new event displaces an old
// one, which is counted as dropped: the oldest [PeerRefused], since unknown peers can cause any
// number of those, or else the oldest of all. The node never waits for a reader. Close the stream
// after use. It returns an [ArgumentError] for an unknown kind.
func (r *Raft) Events(kinds ...EventKind) (*EventStream, error) {
	s, err := r.live.Events.Subscribe(eventsMax, kinds)
	if err != nil {
		return nil, err
	}
	return &EventStream{s}, nil
}

// Events subscribes to future events of all groups, as [Raft.Events] does for one. The stream
// buffers up to 65536 events for a slow reader. A group that is opened later is included.
// Connection events are reported for each group that uses the connection, except that a refused
// connection is reported once.
func (h *Host) Events(kinds ...EventKind) (*GroupEvents, error) {
	s, err := h.live.Events.Subscribe(hostEventsMax, kinds)
	if err != nil {
		return nil, err
	}
	return &GroupEvents{s}, nil
}

// Next waits for the next event and returns it. Errors: the context's error; one that wraps
// [ErrStopped] once all events were read and the node has ended, or the stream was closed.
func (s *EventStream) Next(ctx context.Context) (Event, error) {
	e, err := s.stream.Next(ctx)
	return e.Event, err
}

// Next is like [EventStream.Next], for a host.
func (s *GroupEvents) Next(ctx context.Context) (GroupEvent, error) { return s.stream.Next(ctx) }

// All returns the events until ctx, the node or the stream ends.
func (s *EventStream) All(ctx context.Context) iter.Seq[Event] { return event.All(ctx, s.Next) }

// All returns the events until ctx, the host or the stream ends.
func (s *GroupEvents) All(ctx context.Context) iter.Seq[GroupEvent] { return event.All(ctx, s.Next) }

// Dropped returns how many events were dropped because they were not read in time.
func (s *EventStream) Dropped() uint64 { return s.stream.Dropped() }

// Dropped returns how many events were dropped because they were not read in time.
func (s *GroupEvents) Dropped() uint64 { return s.stream.Dropped() }

// Close ends the subscription, and all calls that wait for its next event.
func (s *EventStream) Close() { s.stream.Close() }

// Close ends the subscription, and all calls that wait for its next event.
func (s *GroupEvents) Close() { s.stream.Close() }
