package engine

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/internal/fault"
)

// Role is a node's current role.
type Role = consensus.Role

// Roles.
const (
	RoleLearner   = consensus.Learner   // receives entries but doesn't vote, or knows no membership
	RoleFollower  = consensus.Follower  // a voter that is not standing for election
	RoleCandidate = consensus.Candidate // a voter that is standing for election
	RoleLeader    = consensus.Leader
)

// EventKind is the kind of an event. [Raft.Events] filters by it.
type EventKind uint8

// Kinds of events, with the types of their values.
const (
	EventLeaderChanged       EventKind = iota // [LeaderChanged]
	EventRoleChanged                          // [RoleChanged]
	EventElectionStarted                      // [ElectionStarted]
	EventElectionWon                          // [ElectionWon]
	EventElectionLost                         // [ElectionLost]
	EventMembershipChanged                    // [MembershipChanged]
	EventTransferStarted                      // [TransferStarted]
	EventTransferEnded                        // [TransferEnded]
	EventPeerConnected                        // [PeerConnected]
	EventPeerFailed                           // [PeerFailed]
	EventPeerRefused                          // [PeerRefused]
	EventPeerLost                             // [PeerLost]
	EventDiskStalled                          // [DiskStalled]
	EventDiskRecovered                        // [DiskRecovered]
	EventNodeFailed                           // [NodeFailed]
	EventSnapshotStarted                      // [SnapshotStarted]
	EventSnapshotTaken                        // [SnapshotTaken]
	EventSnapshotFailed                       // [SnapshotFailed]
	EventSnapshotSendStarted                  // [SnapshotSendStarted]
	EventSnapshotSendEnded                    // [SnapshotSendEnded]
	EventSnapshotInstalled                    // [SnapshotInstalled]
	EventStateRestored                        // [StateRestored]
	EventLogPurged                            // [LogPurged]
	EventRemoved                              // [Removed]
	EventDiskWentBack                         // [DiskWentBack]
	EventStatesDiverged                       // [StatesDiverged]
	EventRejoined                             // [Rejoined]

	eventKindEnd
)

var eventNames = [...]string{
	"leader-changed", "role-changed", "election-started", "election-won", "election-lost", "membership-changed",
	"transfer-started", "transfer-ended", "peer-connected", "peer-failed", "peer-refused", "peer-lost",
	"disk-stalled", "disk-recovered", "node-failed", "snapshot-started", "snapshot-taken", "snapshot-failed",
	"snapshot-send-started", "snapshot-send-ended", "snapshot-installed", "state-restored", "log-purged", "removed",
	"disk-went-back", "states-diverged", "rejoined",
}

// String returns the kind's name, such as "leader-changed".
func (k EventKind) String() string {
	if k < eventKindEnd {
		return eventNames[k]
	}
	return fmt.Sprintf("EventKind(%d)", uint8(k))
}

// Event is something that happened on a node, as that node saw it: one of the types named at
// [EventKind]. An event, and the data to which it points, is shared by all receivers and must not
// be changed.
type Event interface{ Kind() EventKind }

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

// GroupEvent is an event of a group on a [Host].
type GroupEvent struct {
	Group GroupID // 0 for a [PeerRefused] that concerns the whole host
	Event
}

// Events subscribes to future events of these kinds, or of all kinds if none is given. The stream
// buffers up to 4096 events for a slow reader. When it is full, each new event displaces an old
// one, which is counted as dropped: the oldest [PeerRefused], since unknown peers can cause any
// number of those, or else the oldest of all. The node never waits for a reader. Close the stream
// after use. It returns an [ArgumentError] for an unknown kind.
func (r *Raft) Events(kinds ...EventKind) (*EventStream, error) {
	s, err := r.events.subscribe(eventsMax, kinds)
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
	s, err := h.events.subscribe(hostEventsMax, kinds)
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

// eventHub distributes the events of a node, or of all groups on a host.
type eventHub struct {
	event.Hub[GroupEvent]
	group GroupID
	// host is the hub of the group's host, which gets the events too. It is nil without a host.
	host *eventHub
	// counts has the number of events of each kind.
	counts [eventKindEnd]atomic.Uint64
	// latest has the Unix time in nanoseconds of the latest event of each kind, or 0 for none.
	latest [eventKindEnd]atomic.Int64
}

func (h *eventHub) subscribe(queueMax int, kinds []EventKind) (*event.Stream[GroupEvent], error) {
	for _, k := range kinds {
		if k >= eventKindEnd {
			return nil, fault.Argument("Events", k, fmt.Sprintf("a kind below %d", eventKindEnd))
		}
	}
	kinds = slices.Clone(kinds)
	wanted := func(e GroupEvent) bool { return len(kinds) == 0 || slices.Contains(kinds, e.Kind()) }
	refused := func(e GroupEvent) bool { return e.Kind() == EventPeerRefused }
	return h.Subscribe(queueMax, wanted, refused), nil
}

// emit passes an event to all streams that want it, those of the host included. Any goroutine of
// the node may call it.
func (h *eventHub) emit(e Event) {
	now := time.Now().UnixNano()
	for to := h; to != nil; to = to.host {
		to.latest[e.Kind()].Store(now)
		to.counts[e.Kind()].Add(1)
		to.Emit(GroupEvent{h.group, e})
	}
}

// counted returns how many events there were of each kind.
func (h *eventHub) counted() map[EventKind]uint64 {
	all := make(map[EventKind]uint64, eventKindEnd)
	for kind := range eventKindEnd {
		all[kind] = h.counts[kind].Load()
	}
	return all
}

// LeaderChanged: this node has learned of a new leader, or no longer knows one.
type LeaderChanged struct {
	Leader Node // the zero Node for none
	Vote   Vote // of the reporting node
}

// RoleChanged: this node has a new role.
type RoleChanged struct {
	Before, Now Role
	Vote        Vote
	// Cause says why a leader stepped down: a [QuorumError], a [DiskStallError] or an
	// [ApplyStallError]. Otherwise nil.
	Cause error
}

// ElectionStarted: this node stands for election.
type ElectionStarted struct {
	Vote Vote
	// LeaderEnded: the process of the last leader has ended, so this node did not wait for the
	// election timeout.
	LeaderEnded bool
}

// ElectionWon: this node was elected.
type ElectionWon struct{ Vote Vote }

// ElectionLost: this node did not get a quorum of votes.
type ElectionLost struct{ Vote Vote }

// MembershipChanged: this node uses a new membership, or learned that it is committed.
type MembershipChanged struct{ Membership EffectiveMembership }

// TransferStarted: this leader began to transfer its leadership.
type TransferStarted struct{ Target NodeID }

// TransferEnded: this leader transferred its leadership, or gave up.
type TransferEnded struct {
	Target  NodeID
	Leading bool // it still leads
}

// PeerConnected: the first message from the peer arrived since this node was opened, or since the
// peer failed.
type PeerConnected struct{ Peer NodeID }

// PeerFailed: packets to the peer may be lost, because its connection ended, could not be
// established, or has a full queue.
type PeerFailed struct{ Peer NodeID }

// PeerRefused: a connection was rejected, for example with an [IncarnationError], or one that wraps
// [netio.ErrUntrusted].
type PeerRefused struct {
	Peer  NodeID // 0 if TLS failed before the peer identified itself
	Cause error
}

// Removed: this node learned that it was removed from its cluster, by the membership in that entry
// or an earlier one. LogID is zero if all the members that it knows have also left and deleted the
// group.
type Removed struct{ LogID LogID }

// StatesDiverged: the state machines of nodes differ; see [Config].Compare. The leader reports it
// if one node differs from all others, and the nodes that differ report it too if there are
// several, or no others.
type StatesDiverged struct {
	// Alone is the node that differs from all others, 0 if there is no such node.
	Alone NodeID
	// First and Last bound the entries at one of which the states diverged.
	First, Last Index
}

// PeerLost: the peer no longer has entries that it had acknowledged to this leader.
type PeerLost struct {
	Peer  NodeID
	Match Index // last entry that it had acknowledged
}

// DiskStalled: the disk has flushed nothing for an election timeout, although writes are waiting.
type DiskStalled struct{ Waits time.Duration }

// DiskRecovered: a stalled disk has flushed something.
type DiskRecovered struct{ Stalled time.Duration }

// NodeFailed: the node stops because of Cause, which [Raft.Err] returns from then on.
type NodeFailed struct{ Cause error }

// SnapshotStarted: the node started a snapshot that will include at least the entries up to this
// index. If a newer state replaces the node's own meanwhile, the snapshot may end without an event.
type SnapshotStarted struct{ AtLeast Index }

// SnapshotTaken: a snapshot of this node's state is durable.
type SnapshotTaken struct {
	Snapshot LogID // last entry in it
	Bytes    int64
}

// SnapshotFailed: a snapshot failed. The node will try again.
type SnapshotFailed struct{ Cause error }

// SnapshotSendStarted: this leader began to send its snapshot to a peer. Bytes is 0 if the snapshot
// is still being written.
type SnapshotSendStarted struct {
	Peer     NodeID
	Snapshot LogID
	Bytes    int64
}

// SnapshotSendEnded: the peer no longer needs the snapshot, or sending it failed with Cause. A
// transfer that this node stops itself, such as when it loses the leadership, may have no such
// event.
type SnapshotSendEnded struct {
	Peer     NodeID
	Snapshot LogID
	Cause    error
}

// SnapshotInstalled: a snapshot replaced this node's log, and will be loaded into its state
// machine.
type SnapshotInstalled struct {
	Snapshot LogID
	Bytes    int64
	Peer     NodeID // sender; 0 for an import
}

// StateRestored: the state machine has loaded a snapshot.
type StateRestored struct {
	Snapshot LogID
	Bytes    int64
}

// LogPurged: this node removed the entries up to Purged from its log.
type LogPurged struct{ Purged LogID }

// DiskWentBack: a node, perhaps this one, was opened with an older copy of its data directory.
// Until it has caught up it can't be elected, and it grants no vote while a node that it has not
// heard from may have newer entries.
type DiskWentBack struct {
	Node NodeID
	// Last is the last entry in the node's log. Known is the last committed one that it was known
	// to have; it may have had more.
	Last, Known Index
}

// Rejoined: the log of this node was damaged or lost. It has set its data aside, and is a member
// again under a new ID; see [Config].Join. On a [Host], each group reports it.
type Rejoined struct {
	// Dir has the old data, unless a full disk needed its space. Other volumes have a directory of
	// the same name.
	Dir   string
	Cause error // wraps [codec.ErrCorrupt] or [wal.ErrNoLog]
}

func (LeaderChanged) Kind() EventKind       { return EventLeaderChanged }
func (RoleChanged) Kind() EventKind         { return EventRoleChanged }
func (ElectionStarted) Kind() EventKind     { return EventElectionStarted }
func (ElectionWon) Kind() EventKind         { return EventElectionWon }
func (ElectionLost) Kind() EventKind        { return EventElectionLost }
func (MembershipChanged) Kind() EventKind   { return EventMembershipChanged }
func (TransferStarted) Kind() EventKind     { return EventTransferStarted }
func (TransferEnded) Kind() EventKind       { return EventTransferEnded }
func (PeerConnected) Kind() EventKind       { return EventPeerConnected }
func (PeerFailed) Kind() EventKind          { return EventPeerFailed }
func (PeerRefused) Kind() EventKind         { return EventPeerRefused }
func (PeerLost) Kind() EventKind            { return EventPeerLost }
func (DiskStalled) Kind() EventKind         { return EventDiskStalled }
func (DiskRecovered) Kind() EventKind       { return EventDiskRecovered }
func (NodeFailed) Kind() EventKind          { return EventNodeFailed }
func (SnapshotStarted) Kind() EventKind     { return EventSnapshotStarted }
func (SnapshotTaken) Kind() EventKind       { return EventSnapshotTaken }
func (SnapshotFailed) Kind() EventKind      { return EventSnapshotFailed }
func (SnapshotSendStarted) Kind() EventKind { return EventSnapshotSendStarted }
func (SnapshotSendEnded) Kind() EventKind   { return EventSnapshotSendEnded }
func (SnapshotInstalled) Kind() EventKind   { return EventSnapshotInstalled }
func (StateRestored) Kind() EventKind       { return EventStateRestored }
func (LogPurged) Kind() EventKind           { return EventLogPurged }
func (Removed) Kind() EventKind             { return EventRemoved }
func (DiskWentBack) Kind() EventKind        { return EventDiskWentBack }
func (StatesDiverged) Kind() EventKind      { return EventStatesDiverged }
func (Rejoined) Kind() EventKind            { return EventRejoined }
