package contract

import (
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
)

// EventKind is the kind of an event. Raft.Events filters by it.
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

	EventKindEnd // one more than the last kind; not for programs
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
	if k < EventKindEnd {
		return eventNames[k]
	}
	return fmt.Sprintf("EventKind(%d)", uint8(k))
}

// Event is something that happened on a node, as that node saw it: one of the types named at
// [EventKind]. An event, and the data to which it points, is shared by all receivers and must not
// be changed.
type Event interface{ Kind() EventKind }

// GroupEvent is an event of a group on a Host.
type GroupEvent struct {
	Group codec.GroupID // 0 for a [PeerRefused] that concerns the whole host
	Event
}

// LeaderChanged: this node has learned of a new leader, or no longer knows one.
type LeaderChanged struct {
	Leader codec.Node // the zero Node for none
	Vote   codec.Vote // of the reporting node
}

// RoleChanged: this node has a new role.
type RoleChanged struct {
	Before, Now Role
	Vote        codec.Vote
	// Cause says why a leader stepped down: a [QuorumError], a [DiskStallError] or an
	// [ApplyStallError]. Otherwise nil.
	Cause error
}

// ElectionStarted: this node stands for election.
type ElectionStarted struct {
	Vote codec.Vote
	// LeaderEnded: the process of the last leader has ended, so this node did not wait for the
	// election timeout.
	LeaderEnded bool
}

// ElectionWon: this node was elected.
type ElectionWon struct{ Vote codec.Vote }

// ElectionLost: this node did not get a quorum of votes.
type ElectionLost struct{ Vote codec.Vote }

// MembershipChanged: this node uses a new membership, or learned that it is committed.
type MembershipChanged struct{ Membership EffectiveMembership }

// TransferStarted: this leader began to transfer its leadership.
type TransferStarted struct{ Target codec.NodeID }

// TransferEnded: this leader transferred its leadership, or gave up.
type TransferEnded struct {
	Target  codec.NodeID
	Leading bool // it still leads
}

// PeerConnected: the first message from the peer arrived since this node was opened, or since the
// peer failed.
type PeerConnected struct{ Peer codec.NodeID }

// PeerFailed: packets to the peer may be lost, because its connection ended, could not be
// established, or has a full queue.
type PeerFailed struct{ Peer codec.NodeID }

// PeerRefused: a connection was rejected, for example with an [IncarnationError], or one that wraps
// netio.ErrUntrusted.
type PeerRefused struct {
	Peer  codec.NodeID // 0 if TLS failed before the peer identified itself
	Cause error
}

// Removed: this node learned that it was removed from its cluster, by the membership in that entry
// or an earlier one. LogID is zero if all the members that it knows have also left and deleted the
// group.
type Removed struct{ LogID codec.LogID }

// StatesDiverged: the state machines of nodes differ; see Config.Compare. A node reports its own
// difference, and the leader those of its followers.
type StatesDiverged struct {
	// Alone is the follower that differs from all others, 0 if the event names none.
	Alone codec.NodeID
	// First and Last bound the entries at one of which the states diverged.
	First, Last codec.Index
	// Withheld says that this node differs, and withholds its state.
	Withheld bool
	// Varies says that results vary by design, so no node withholds its state for this difference.
	Varies bool
}

// PeerLost: the peer no longer has entries that it had acknowledged to this leader.
type PeerLost struct {
	Peer  codec.NodeID
	Match codec.Index // last entry that it had acknowledged
}

// DiskStalled: the disk has flushed nothing for an election timeout, although writes are waiting.
type DiskStalled struct{ Waits time.Duration }

// DiskRecovered: a stalled disk has flushed something.
type DiskRecovered struct{ Stalled time.Duration }

// NodeFailed: the node stops because of Cause, which Raft.Err returns from then on.
type NodeFailed struct{ Cause error }

// SnapshotStarted: the node started a snapshot that will include at least the entries up to this
// index. If a newer state replaces the node's own meanwhile, the snapshot may end without an event.
type SnapshotStarted struct{ AtLeast codec.Index }

// SnapshotTaken: a snapshot of this node's state is durable.
type SnapshotTaken struct {
	Snapshot codec.LogID // last entry in it
	Bytes    int64
}

// SnapshotFailed: a snapshot failed. The node will try again.
type SnapshotFailed struct{ Cause error }

// SnapshotSendStarted: this leader began to send its snapshot to a peer. Bytes is 0 if the snapshot
// is still being written.
type SnapshotSendStarted struct {
	Peer     codec.NodeID
	Snapshot codec.LogID
	Bytes    int64
}

// SnapshotSendEnded: the peer no longer needs the snapshot, or sending it failed with Cause. A
// transfer that this node stops itself, such as when it loses the leadership, may have no such
// event.
type SnapshotSendEnded struct {
	Peer     codec.NodeID
	Snapshot codec.LogID
	Cause    error
}

// SnapshotInstalled: a snapshot replaced this node's log, and will be loaded into its state
// machine.
type SnapshotInstalled struct {
	Snapshot codec.LogID
	Bytes    int64
	Peer     codec.NodeID // sender; 0 for an import
}

// StateRestored: the state machine has loaded a snapshot.
type StateRestored struct {
	Snapshot codec.LogID
	Bytes    int64
}

// LogPurged: this node removed the entries up to Purged from its log.
type LogPurged struct{ Purged codec.LogID }

// DiskWentBack: a node, perhaps this one, was opened with an older copy of its data directory.
// Until it has caught up it can't be elected, and it grants no vote while a node that it has not
// heard from may have newer entries.
type DiskWentBack struct {
	Node codec.NodeID
	// Last is the last entry in the node's log. Known is the last committed one that it was known
	// to have; it may have had more.
	Last, Known codec.Index
}

// Rejoined: the log of this node was damaged or lost. It has set its data aside, and is a member
// again under a new ID; see Config.Join. On a Host, each group reports it.
type Rejoined struct {
	// Dir has the old data, unless a full disk needed its space. Other volumes have a directory of
	// the same name.
	Dir   string
	Cause error // wraps [codec.ErrCorrupt] or wal.ErrNoLog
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
