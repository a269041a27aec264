package event

import (
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Notice reports something to the program or the operator. Package engine maps each kind to an
// event and a log message.
type Notice struct {
	Kind               Kind
	Peer               codec.NodeID
	Leader             codec.Node
	Before, Role       consensus.Role
	Vote               codec.Vote
	Entry, Snapshot    codec.LogID
	First, Last, Index codec.Index
	Bytes              int64
	Waited             time.Duration
	Err                error
	Msg                string // log message of a repeating condition, which is logged with backoff
	Ended              bool
	Repeated           bool // it was reported before, and is not logged again
}

// Kind is a kind of [Notice]. An event of the Consensus Module keeps its own, such as [consensus.ElectionWon].
type Kind = consensus.EventKind

// Kinds of all other notices, with the fields that are set. They begin above those of the Consensus Module.
const (
	LeaderChanged      Kind = 128 + iota // Leader: zero for none, Role, Vote
	Leaderless                           // Waited
	LeaderHeard                          // Leader, Waited: since none was
	NodeRemoved                          // Entry, Peer: who said so
	NodePaused                           // Waited
	NodeFailed                           // Err
	NodeCloses                           // Peer: is to take over the leadership; 0: once accepted proposals are answered
	NodeWentBack                         // to an older copy of its data. Peer: who said so, Last: in its log, Index: which was committed there
	DataReplaced                         // by that of a cluster with another history. Entry: last of the old one, Snapshot: the new one
	DiskStalled                          // Waited
	DiskRecovered                        // Waited
	StatesDiverged                       // First, Last, Peer: differs from all others
	ClockBehind                          // Waited: how far this node's clock is behind the time in the log
	ClockAhead                           // Waited: how far it is ahead of that time, which does not follow it
	TimeFarAhead                         // as ClockBehind, but too far for the clock to catch up
	TimeLeapt                            // Waited: by how much this leader has advanced the time at once
	LevelRaised                          // Entry: the membership with the new protocol level
	LevelAwaited                         // Err: names the members that keep entries from getting a time
	LevelRaisedForData                   // Entry: the first membership with data on members
	MemberDataAwaited                    // Err: names the members that keep data out of the membership

	PeerHeard        // Peer
	PeerFailed       // Peer
	PeerWentBack     // as NodeWentBack, of Peer
	PeerSilent       // Peer, Waited
	PeerAnswers      // Peer
	PeerWrongDisk    // Peer
	PeerOtherCluster // Peer, Err
	PeerWrongKind    // Peer, Err: it is a witness here and not there, or the reverse
	PeerTooOld       // Peer, Err: its protocol level is below that of the cluster
	PeerUnreadable   // Peer, Msg, Err

	SnapshotStarted     // Index: the first entry that it may end at
	SnapshotTaken       // Snapshot, Bytes
	SnapshotFailed      // Err
	SnapshotSendStarted // Peer, Snapshot, Bytes
	SnapshotSendEnded   // Peer, Snapshot, Err
	SnapshotInstalled   // Snapshot, Bytes, Peer
	StateRestored       // Snapshot, Bytes
	LogPurged           // Entry, Snapshot: the newest one
)
