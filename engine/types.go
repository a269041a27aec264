package engine

import (
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/fault"
	"github.com/millrace/millrace/pipeline"
)

// Interfaces that a program implements, and the values that pass through them. Package
// engine/storagetest tests implementations of state machines and logs.
type (
	// StateMachine is the program's replicated state, and the one interface that every program
	// implements:
	//
	//	type StateMachine interface {
	//		Apply(entries []Entry, results []Result) error
	//	}
	//
	// A node changes the state only through Apply.
	//
	// Apply receives committed entries in log order, a batch at a time, and only those that callers
	// proposed. The results slice has the same length as entries, with the log IDs already set.
	// Apply sets Data to the result for the proposer, or leaves it nil.
	//
	//   - Apply must be deterministic: the same entries must produce the same state on every node.
	//     It must not depend on time, random numbers, map order, or anything else outside the
	//     entries and the state. [Config].Compare can check this while a cluster runs. Instead of a
	//     clock, use the Time of an [Entry].
	//   - Apply runs on a goroutine of the node, one call at a time. The program reads its state on
	//     other goroutines, so the state needs a lock.
	//   - Apply must not call its node. Writes, reads and Close wait for Apply, and so would wait
	//     forever. Hand such work to another goroutine, and don't wait for it.
	//   - The entries' data is a copy, which Apply may change. Data that it keeps holds on to the
	//     memory of the whole batch, so copy what stays in the state. The node reuses both slices,
	//     and copies the results' data when Apply returns.
	//   - An error or a panic stops the node with a [StateMachineError], as it does every other
	//     node that applies the same entry. Report invalid input in a result, and return an error
	//     only if the state is no longer usable.
	//   - A node never skips an entry, nor applies one twice. After a restart it replays the log
	//     from the newest snapshot. Only a snapshot can take the place of entries; see
	//     [Snapshotter].
	//
	// Implement [Snapshotter] too, unless the program is a test: without it the log is never
	// purged, grows forever, and is replayed in full at each start.
	StateMachine = pipeline.StateMachine

	// Snapshotter is a [StateMachine] that can save and load its state. Nodes use it to purge the
	// log, to start quickly, and to catch up a peer whose missing entries have been purged.
	//
	//	type Snapshotter interface {
	//		StateMachine
	//		Snapshot() (SnapshotSource, error)
	//		Restore(r io.Reader) error
	//	}
	//
	// The methods must keep these rules:
	//
	//   - Snapshot captures the state after the last Apply and must return quickly, since no entry
	//     is applied meanwhile. It can copy a map, or take a database snapshot that does not block
	//     writers. The node writes the source later, while Apply continues. A long read transaction
	//     is not suitable for every database: in bbolt, it stalls Apply when the file has to grow.
	//     If Snapshot fails, the node tries again later.
	//   - Restore replaces the whole state with one that WriteTo wrote, perhaps on another node. It
	//     may leave padding and a trailer of 64 bytes unread, as decoders do. Damage is reported at
	//     the end of r, so an [OnDisk] state machine must read r to its end before it stores the
	//     state. After an error the node stops, except while [Raft.Restore] validates a state:
	//     Restore is then called again with the previous one.
	//
	// Both are called on the same goroutine as Apply, never at the same time. A panic in either
	// stops the node.
	//
	// A wrong signature would silently disable this or another optional interface, so [Open] warns
	// about a method that nearly matches. It returns a [ConfigError] that lists the signatures if
	// the state would be wrong: if the type is meant to be [OnDisk] or a [Ticker], or wraps one and
	// hides its methods.
	//
	// A follower that applies more slowly than the cluster writes gets a snapshot instead of its
	// backlog, but only if its log needs the space. This happens when the log exceeds
	// [HostConfig].LogBytesMax, when the disk is nearly full, or when the backlog has taken half of
	// the disk space available to it, or four fifths while it is within [LogKeep]. If the free
	// space is unknown, as for a custom Log, it also happens when the backlog exceeds both LogKeep
	// and 256 MiB. On a [Host], the backlogs of all groups count together. The follower never asks
	// for a snapshot during Restore, or if applying the backlog is faster than its last Restore
	// was.
	Snapshotter = pipeline.Snapshotter

	// SnapshotSource is the state that [Snapshotter].Snapshot captured.
	//
	//	type SnapshotSource interface {
	//		WriteTo(w io.Writer) (int64, error)
	//		Close() error
	//	}
	//
	// The methods must keep these rules:
	//
	//   - WriteTo writes the state as it was captured, whatever has been applied or restored since,
	//     and returns the number of bytes. It runs on its own goroutine, at the same time as Apply
	//     and as other sources. It must return errors from w unchanged, and close a compressor or
	//     an encoder before it returns. w is a *bufio.Writer, which the node flushes. The snapshot
	//     fails if the count exceeds what w received, since the rest is then in some other buffer.
	//   - Close releases the captured state. It is called once, on any goroutine, after WriteTo or
	//     without it.
	//
	// If there is nothing to release, use a [SnapshotFunc].
	SnapshotSource = pipeline.SnapshotSource

	// OnDisk is a [Snapshotter] that stores its state on disk, such as a database. A node applies
	// an entry to it only once its own log holds that entry durably, and copies the state into a
	// snapshot only for other nodes and for exports.
	//
	// Package pebblestate, in examples/events, implements OnDisk for pebble. For any other
	// database, follow "Another database" in docs/guide.md, and store log IDs with [AppendLogID].
	//
	//	type OnDisk interface {
	//		Snapshotter
	//		Applied() (LogID, error)
	//		Sync() (LogID, error)
	//	}
	//
	// The methods must keep these rules:
	//
	//   - Applied returns the last entry that the stored state includes, or zero if there is none.
	//     The state and this log ID must change in the same atomic write. It is called once, when
	//     the node starts; Apply then continues after that entry.
	//   - Sync makes all applied entries durable, and returns the log ID of the last of those
	//     entries. After an error the node stops. It is called on the same goroutine as Apply,
	//     never at the same time. [Raft.Close] may call it, so close the database after the node.
	//     Apply may skip its own syncs only if the database stays consistent after a power failure
	//     without them, losing at most its newest writes. Pebble does; bbolt with NoSync does not,
	//     and can be corrupted.
	//   - Restore stores the log ID of the state that it loads, in the same atomic write. Otherwise
	//     the node stops with a [StateMachineError].
	//
	// State machines with the following settings passed package storagetest, without power cuts;
	// the statements on those are from each database's documentation. With both, use one
	// transaction for each Apply or Restore. Every commit is durable, so Sync only returns the
	// stored log ID.
	//
	// bbolt 1.4.3: use a read transaction for each snapshot, and leave NoSync off. Set
	// InitialMmapSize above the size that the file will ever reach, such as 64 GiB; on Linux the
	// file still grows only as needed. Otherwise bbolt has to remap the file, and Apply stalls
	// until all snapshots are closed. Pages that an open snapshot reads can't be reused. In
	// Restore, insert the keys in ascending order, since random inserts into a new bucket are slow.
	//
	// SQLite 3.54.1, with mattn/go-sqlite3 1.14.53: open it with _journal_mode=WAL and
	// _synchronous=FULL. Without WAL mode, an open snapshot makes writes fail with "database is
	// locked". The driver's default, NORMAL, can lose commits in a power cut, and a checkpoint in
	// Sync can't complete while a snapshot holds an older state. OFF can corrupt the file. In
	// Snapshot, begin a transaction and read the log ID in it: SQLite captures the state at the
	// first read, not at BEGIN.
	OnDisk = pipeline.OnDisk

	// BackgroundSyncer is an [OnDisk] state machine that can make its state durable while it
	// applies further entries. Without it, no write is answered while a periodic snapshot calls
	// Sync.
	//
	//	type BackgroundSyncer interface {
	//		OnDisk
	//		StartSync() (wait func() (LogID, error), err error)
	//	}
	//
	// The method must keep these rules:
	//
	//   - StartSync begins what Sync does, and returns quickly. It is called on the same goroutine
	//     as Apply, never at the same time.
	//   - wait returns once all entries that were applied before StartSync are durable. It returns
	//     the log ID of the last of them, or of a later entry that is durable too. Only then does
	//     the node purge its log, and no further than the entries before StartSync.
	//   - wait is called once, on any goroutine, and must return even if no further entry is
	//     applied. For up to 10 s meanwhile, the node calls Apply, Tick, Snapshot and Digest; after
	//     that they wait, as they do for Sync. Sync, StartSync, Restore, Adopt and the end of
	//     [Raft.Close] always wait for it.
	//   - An error or a panic in either function stops the node with a [StateMachineError].
	//
	// The node still calls Sync after Restore and Adopt, and when it closes with open sessions. A
	// type that wraps a BackgroundSyncer must forward StartSync; [Open] warns if it hides the
	// method. If the wrapper has a Sync of its own, its StartSync must make the same data durable.
	BackgroundSyncer = pipeline.BackgroundSyncer

	// SizeEstimator is an [OnDisk] state machine that knows about how large its state is. A leader
	// keeps up to that much of its log for a member that reboots; see [LogKeep].
	//
	//	type SizeEstimator interface {
	//		OnDisk
	//		EstimateStateBytes() int64
	//	}
	//
	// EstimateStateBytes returns the approximate size of a snapshot, such as that of the database's
	// files, or 0 if that is unknown. It is called after each snapshot, on any goroutine, and even
	// during Apply or Restore. It may read the disk, but the log is purged only after it has
	// returned. A type that wraps a SizeEstimator should forward the method.
	SizeEstimator = pipeline.SizeEstimator

	// Adopter is an [OnDisk] state machine that can load the state of another cluster, which
	// [Import], [ImportState] and [Raft.Restore] require.
	//
	//	type Adopter interface {
	//		OnDisk
	//		Adopt(r io.Reader, at LogID) error
	//	}
	//
	// Adopt works like Restore, except that the log ID stored in r belongs to another log. Adopt
	// must store its parameter at as the log ID instead, in the same atomic write as the state, and
	// Applied must return it from then on.
	Adopter = pipeline.Adopter

	// StateChecker is a [Snapshotter] that can check whether it could load a state; see
	// [Raft.Restore].
	//
	//	type StateChecker interface {
	//		Snapshotter
	//		CheckState(r io.Reader) error
	//	}
	//
	// CheckState reads r as Restore or Adopt would, returns the error that they would return, and
	// changes nothing. It runs on its own goroutine, at the same time as Apply. Most state machines
	// can create a new instance of themselves and call its Restore.
	StateChecker = pipeline.StateChecker

	// Digester is a [StateMachine] whose state can be compared between nodes; see [Config].Compare.
	//
	//	type Digester interface {
	//		StateMachine
	//		Digest() uint64
	//	}
	//
	// Digest returns a number that depends only on the state: nodes that have applied the same
	// entries must return the same number, also after Restore or Adopt. It is called a few times
	// a second on the same goroutine as Apply, and delays it, so update the number incrementally in
	// Apply instead of reading the whole state.
	Digester = pipeline.Digester

	// Ticker is a [StateMachine] that receives the time once per [Config].EntryTime interval,
	// regardless of other writes, so that deadlines also expire in an idle cluster.
	//
	//	type Ticker interface {
	//		StateMachine
	//		Tick(Entry) error
	//	}
	//
	// Tick works like Apply for an entry that nobody proposed: it has an ID and a Time, and no
	// data. An [OnDisk] state machine stores that ID, too. [Open] and [Host.Open] refuse a Ticker
	// if EntryTime is not set. Tick runs only once per interval, so Apply must still check
	// deadlines.
	Ticker = pipeline.Ticker

	// Comparison selects what nodes compare to detect state machines that differ; see
	// [Config].Compare.
	Comparison = pipeline.Comparison

	// Entry is a committed entry:
	//
	//	type Entry struct {
	//		ID          LogID
	//		Kind        EntryKind   // EntryNormal for a proposal
	//		RuleVersion RuleVersion // under which to apply it; see [Versioned]
	//		Data        []byte      // the proposal
	//		Time        time.Time   // when the leader proposed it; see below
	//	}
	//
	// Time is zero unless [Config].EntryTime is set. Every node gets the same value, in UTC and
	// whole milliseconds, even after a restart. It never decreases from one entry to the next.
	// Compare it only with times of other entries: the clocks of callers and readers differ from
	// the leader's. [Raft.ReadLog] doesn't return it.
	Entry = codec.Entry

	// Result is the result of a proposal:
	//
	//	type Result struct {
	//		LogID LogID  // the proposal's entry
	//		Data  []byte // set by the state machine; may be nil
	//	}
	Result = pipeline.Result

	// Log is a durable log that replaces the write-ahead log; see [Config]. Its methods may be
	// called from any goroutine, concurrently with each other and with those of its groups. Package
	// engine/storagetest tests an implementation.
	//
	//	type Log interface {
	//		Incarnation() Incarnation
	//		Peers() map[NodeID]Incarnation
	//		RememberPeer(id NodeID, incarnation Incarnation, done func(error))
	//		Group(group GroupID, flushed func(seq uint64, err error)) (GroupLog, codec.LogState, error)
	//		Close() error
	//	}
	//
	// The methods must keep these rules:
	//
	//   - Incarnation returns the random identity that was created together with the log.
	//   - Peers returns the latest value that RememberPeer stored for each ID.
	//   - RememberPeer stores a peer's incarnation durably, and calls done once, on any goroutine,
	//     possibly before it returns. See below for what else the node stores this way.
	//   - Group opens one group's part and returns the state found in it. The log calls
	//     flushed(seq, nil), on any goroutine, once every write up to seq is durable. A call with
	//     an error is the last one, and means that no further write will become durable. A repeated
	//     seq means that the disk is working on other groups' writes first: without such calls, a
	//     leader mistakes a long wait for a stalled disk and steps down.
	//   - Close makes everything submitted durable, seals the log and frees its resources. It
	//     returns the error that made the log unusable, if any.
	//
	// The node also uses RememberPeer as a small key-value store, for its cluster fingerprint,
	// epochs, floor and peer addresses (docs/design.md defines these terms). It stores these
	// records under synthetic node IDs: 0, and IDs with bit 63 set. Their values are 16 arbitrary
	// bytes, possibly all zero, and are overwritten over time. A Log must store every ID and value
	// unchanged and return them from Peers. It must not validate them, or drop IDs that are not in
	// the membership.
	//
	// # Optional methods
	//
	// A custom Log may have the methods below. Each must behave like the method of the same name on
	// [wal.Log]. The engine uses methods that are listed together only if the type has all of them.
	// The indented line says what happens without them.
	//
	//	Groups() []codec.GroupID
	//	GroupsRemoved() []codec.GroupID
	//	    groups that are not open are unknown, and a removal is not finished at the next start
	//	HasGroup(codec.GroupID) (bool, bool)
	//	    a host searches the list of all groups to find one
	//	AskSnapshots(int64, func(codec.GroupID, bool) bool)
	//	FreeSpares() bool
	//	OnFullDisk(func() bool)
	//	    log and snapshots make no room for each other, and LogBytesMax has no effect
	//	AwaitReclaim(context.Context)
	//	OnDamage(func(codec.GroupID, codec.Index, error))
	//	    damaged entries are not purged, nor are kept entries when a snapshot needs room
	//	OffersReports()
	//	Purged(codec.GroupID) codec.Index
	//	    on a host's full disk, groups that are not open give up fewer snapshots
	//	Damage() []wal.Damage
	//	OffersReports()
	//	    a host's health does not show damage that no group is going to purge
	//	Stats() wal.Stats
	//	    the metrics have no counters of the log
	//
	// The engine does not know where a custom Log has its files, whatever methods it has. It
	// therefore takes no early snapshot when that disk is nearly full, deletes none of the log's
	// damaged files, and does not record in SnapshotDir which log the snapshots belong to.
	//
	// OffersReports is a marker, and is never called. It allows the engine to call the method that
	// is listed with it, since a type may have one of that name for its own purposes. Embedding
	// does not provide it.
	//
	// A wrapper that embeds the interface has none of these methods, whatever it wraps. It must
	// forward them, or embed the concrete type. [Open] and [OpenHost] log a warning if a type hides
	// the methods of a value in one of its fields, has only some of the methods that are listed
	// together, or has one with a different signature or a pointer receiver.
	Log = pipeline.Log

	// GroupLog is one group's part of a [Log]. Its methods are called by one goroutine,
	// concurrently with those of other groups.
	//
	//	type GroupLog interface {
	//		Submit(w *codec.LogWrite)
	//		Frame(index Index) (codec.Frame, bool)
	//		ReadFrame(index Index, done func(codec.Frame, error))
	//	}
	//
	// The methods must keep these rules:
	//
	//   - Submit queues a write and returns at once. Writes become durable in order. The log may
	//     keep the frame and the bases in w, which never change, but not w itself.
	//   - Frame returns the frame that contains index, if it is in memory. Frames that are not yet
	//     durable must be in memory.
	//   - ReadFrame reads the frame that contains index, from memory or disk, and calls done on any
	//     goroutine, possibly before it returns. An index outside the log is an error. A read may
	//     also fail if its entry is truncated meanwhile; the node then retries.
	//
	// A GroupLog may also have these methods of [wal.Group]; see "Optional methods" at [Log].
	//
	//	Close() error
	//	    a host can't tell the log that a group is closed, so it may fail to open it again
	//	Trim()
	//	    the frames of a burst stay in memory until the next write
	//	Release(codec.Index)
	//	    frames that won't be read again stay in memory longer
	GroupLog = pipeline.GroupLog

	// Transport carries packets between nodes in place of TCP; see [Config]. Its methods may be
	// called from any goroutine. Example_ownLogAndTransport has a minimal one.
	//
	//	type Transport interface {
	//		Start(link codec.Link) error
	//		SetPeers(peers []Node)
	//		Send(lane codec.Lane, packets []codec.Packet)
	//		Addr() string
	//		Close() error
	//	}
	//
	// The methods must keep these rules:
	//
	//   - Start starts listening, and reports to the callbacks in link. To peers, the transport
	//     identifies itself with the incarnation in link.
	//   - SetPeers replaces the list of nodes to keep connections to, with their addresses, without
	//     this node.
	//   - Send queues packets, each for the node that it names, and never blocks. The caller may
	//     reuse the slice; frames are shared and must not change. A lane is one of three
	//     independent streams to a peer. The packets of a stream arrive in order, unchanged and at
	//     most once. The transport reports packets that it can't queue, or that may be lost, by
	//     calling Link.Down, and drops all later packets on that stream until it has done so.
	//   - Addr returns the address at which peers reach this node, once Start has returned.
	//   - Close ends all connections, and returns when all goroutines of the transport have ended.
	//
	// Nodes exchange control messages in addition to Raft's; engine/internal/control lists them.
	// Most have bit 63 of [codec.Message].Group set, and use the other fields for their own
	// purposes. A Transport must deliver every packet unchanged, including all 64 bits of the
	// group, on the stream that it was sent on. It must not filter packets by group or kind.
	// [codec.AppendMessage] and [codec.ReadMessage] encode and decode all of them.
	//
	// A Transport may also have these methods of [netio.TCP]; see "Optional methods" at [Log]. An
	// unwrapped TCP does not need the marker OffersReports.
	//
	//	Connected(codec.NodeID, codec.Lane) bool
	//	    writes are forwarded to a leader that is down, which leaves their outcome unknown
	//	CheckAddress(string) error
	//	    addresses in a membership are not checked, and a node's missing one is not filled in
	//	Where(codec.Node, string) (string, string)
	//	    the addresses of members that have moved are neither stored nor passed on
	//	CheckCertificate(*tls.ConnectionState) error
	//	    engine/admin accepts no certificate as a credential
	//	Alive() error
	//	OffersReports()
	//	    a node counts as alive although its listener has failed
	//	Stats() netio.Stats
	//	    the metrics have no counters of the transport
	Transport = pipeline.Transport
)

// Aliases for types in package codec, so that a program needs no other import.
type (
	// Node is a member of a cluster. Most programs set only its ID and Address; [codec.Node]
	// describes the other fields.
	//
	//	type Node struct {
	//		ID          NodeID
	//		Address     string // host:port at which other nodes reach it
	//		Priority    uint8  // voters with a higher priority are preferred as leaders
	//		Witness     bool   // votes, but has no state; see Config
	//		Promote     bool   // a learner that becomes a voter once it has caught up
	//		Leaving     bool   // set by the engine, as is Incarnation
	//		Incarnation Incarnation
	//		Data        string // up to 255 bytes for the program; see Config.MemberData
	//	}
	Node = codec.Node

	// NodeID permanently identifies a node and its data directory: a node that lost its disk needs
	// a new ID. 0 means no node.
	NodeID = codec.NodeID

	// Incarnation is the random identity of a node's log. Peers use it to detect a node ID that is
	// reused with a different data directory.
	Incarnation = codec.Incarnation

	// Membership lists the nodes of a cluster and says which of them vote. [NewMembership] makes
	// one; see [codec.Membership].
	//
	//	type Membership struct {
	//		Mode      VoteMode
	//		Transient bool          // a joint membership, which the leader will replace
	//		Configs   []VoterConfig // one, or several during a change
	//		Nodes     []Node        // voters and learners, sorted by ID
	//		Level     Level         // protocol level that every member must support; 0 means 1
	//		RuleVersion RuleVersion // of the next commands; 0 means 1. Only the leader sets it.
	//	}
	//
	// Its method Node(id NodeID) (Node, bool) finds a member, IsVoter(id NodeID) bool tells whether
	// it votes, and Clone() Membership returns a deep copy.
	Membership = codec.Membership

	// VoterConfig is a set of voters and their quorum system.
	//
	//	type VoterConfig struct {
	//		Voters []NodeID // sorted
	//		Quorum QuorumSystem
	//	}
	VoterConfig = codec.VoterConfig

	// QuorumSystem is the rule that says which sets of voters can elect a leader or commit an
	// entry, for [SetQuorum]. [codec.QuorumSystem] describes the fields.
	//
	//	type QuorumSystem struct {
	//		Kind            QuorumKind
	//		Election, Write uint32        // thresholds, 0 for a majority
	//		Weights         []uint32      // of the voters, if weighted
	//		Groups          []QuorumGroup // if hierarchical
	//	}
	QuorumSystem = codec.QuorumSystem

	// QuorumGroup is a failure domain in a [QuorumSystem] of the kind [QuorumHierarchical].
	//
	//	type QuorumGroup struct {
	//		Voters          []NodeID // sorted
	//		Election, Write uint32   // numbers of voters
	//	}
	QuorumGroup = codec.QuorumGroup

	// QuorumKind is the kind of a [QuorumSystem].
	QuorumKind = codec.QuorumKind

	// Term is a Raft term. The first is 1.
	Term = codec.Term

	// Index is the position of an entry in the log. The first is 1.
	Index = codec.Index

	// LogID identifies an entry by the leader that proposed it, and its index.
	//
	//	type LogID struct {
	//		Leader LeaderID
	//		Index  Index
	//	}
	//
	// Its methods are Compare(LogID) int, IsZero() bool and String() string.
	LogID = codec.LogID

	// LeaderID identifies a leadership by its term and node.
	//
	//	type LeaderID struct {
	//		Term Term
	//		Node NodeID
	//	}
	LeaderID = codec.LeaderID

	// Vote is the newest leadership that a node has voted for or followed.
	//
	//	type Vote struct {
	//		Leader    LeaderID
	//		Committed bool // a quorum has granted it
	//	}
	Vote = codec.Vote

	// EntryKind distinguishes proposals from the entries that the engine itself appends.
	EntryKind = codec.EntryKind

	// Compression is a compression algorithm for entries or snapshots; see [Config].
	Compression = codec.Compression
)

// Quorum systems.
const (
	// QuorumMajority: more than half of the voters elect a leader or commit an entry.
	QuorumMajority = codec.QuorumMajority
	// QuorumFlexible: QuorumSystem.Election voters elect a leader, QuorumSystem.Write voters commit
	// an entry.
	QuorumFlexible = codec.QuorumFlexible
	// QuorumWeighted: like QuorumFlexible, but each voter counts with its weight.
	QuorumWeighted = codec.QuorumWeighted
	// QuorumHierarchical: a quorum of groups decides, and in each of them a quorum of its voters.
	QuorumHierarchical = codec.QuorumHierarchical
)

// Kinds of entries. [Raft.ReadLog] returns all of them; a state machine receives proposals only,
// always as EntryNormal.
const (
	// EntryNormal is a proposal.
	EntryNormal = codec.EntryNormal
	// EntryBlank is an empty entry, such as the first one of each leader.
	EntryBlank = codec.EntryBlank
	// EntryMembership is a membership.
	EntryMembership = codec.EntryMembership
	// EntrySession is a command of a [Session], or the opening or closing of one.
	EntrySession = codec.EntrySession
	// EntryRestore is a part of a state that [Raft.Restore] loads.
	EntryRestore = codec.EntryRestore
)

// What nodes compare; see [Config].Compare.
const (
	// CompareOff: nothing.
	CompareOff = pipeline.CompareOff
	// CompareResults: the results of their state machines for the same entries. Every node must
	// return the same bytes for an entry. States that differ but give the same results are not
	// detected. That includes whatever Tick does, and a Restore that loses a part of the state, until a
	// result depends on it.
	CompareResults = pipeline.CompareResults
	// CompareDigests: the digests that a [Digester] returns.
	CompareDigests = pipeline.CompareDigests
)

// Compression algorithms.
const (
	CompressionNone = codec.CompressionNone
	CompressionS2   = codec.CompressionS2 // fast; for entries only
	CompressionZstd = codec.CompressionZstd
)

// NewMembership returns the membership in which each of the nodes has one vote and a majority
// decides, for [Raft.Initialize].
//
// In such a cluster a term can have several leaders, one after the other, which resolves a split
// vote without a new term. This can't be changed later. For one leader per term, as in the Raft
// paper, use [codec.NewMembership] with [codec.OneLeaderPerTerm].
//
// It omits nodes that are Leaving, which [Raft.Membership] lists during a change.
func NewMembership(nodes ...Node) Membership {
	staying := slices.DeleteFunc(slices.Clone(nodes), func(n Node) bool { return n.Leaving })
	return codec.NewMembership(codec.SeveralLeadersPerTerm, staying...)
}

// ParseNodes parses a user-supplied list of nodes, such as 1=10.0.0.1:7001,2=10.0.0.2:7001, for
// [NewMembership]. The calls that take the nodes also check whether others can reach such
// addresses.
//
// Errors: an [ArgumentError] that names the item that lacks a positive ID or a port, or the
// duplicate ID or address.
func ParseNodes(list string) ([]Node, error) {
	const what = "a list of nodes"
	var nodes []Node
	taken := map[string]bool{}
	for item := range strings.SplitSeq(list, ",") {
		id, address, _ := strings.Cut(item, "=")
		number, err := strconv.ParseUint(id, 10, 64)
		validID := err == nil && number > 0
		_, port, err := net.SplitHostPort(address)
		validAddress := err == nil && port != ""
		if !validID || !validAddress {
			return nil, fault.Argument(what, item, "ID=HOST:PORT with an ID above 0, such as 1=10.0.0.1:7001")
		}
		id = fmt.Sprint("ID ", number)
		for _, own := range []string{id, address} {
			if taken[own] {
				return nil, fault.Argument(what, own+" twice", "a different one for each node")
			}
			// An unspecified address may be repeated, since each node takes it for its own machine.
			taken[own] = own == id || !isUnspecified(address)
		}
		nodes = append(nodes, Node{ID: NodeID(number), Address: address})
	}
	return nodes, nil
}
