package engine

import (
	"fmt"
	"net"
	"strconv"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/fault"
	"github.com/millrace/millrace/pipeline"
)

// Interfaces that a program implements, and the values that pass through them. Package engine/storagetest tests an implementation of
// a state machine or a log.
type (
	// StateMachine is the program's replicated state, and the one interface that every program implements:
	//
	//	type StateMachine interface {
	//		Apply(entries []Entry, results []Result) error
	//	}
	//
	// A node changes the state only through Apply.
	//
	// Apply receives committed entries in log order, a batch at a time, and only those that callers proposed. results has the
	// same length as entries; its log IDs are set, and Apply sets Data to the answer for the proposer, or leaves it nil.
	//
	//   - Apply must be deterministic: the same entries must produce the same state on every node. It must not depend on time,
	//     random numbers, map order, or anything else outside the entries and the state. [Config].Compare can check this while
	//     a cluster runs. Instead of a clock, use the Time of an [Entry].
	//   - Apply runs on a goroutine of the node, one call at a time. The program reads its state on other goroutines, so the
	//     state needs a lock.
	//   - Both slices and the entries' data belong to the node. Apply must not modify the data, and must copy what it keeps after it
	//     returns. A result's data belongs to the node from then on and must not change.
	//   - An error or a panic stops the node with a [StateMachineError], and every other node that applies the same entry.
	//     Answer invalid input with a result, and return an error only if the state can't be used any more.
	//   - A node never skips an entry, nor applies one twice. After a restart it applies the log again, from the newest snapshot on.
	//
	// Implement [Snapshotter] too, unless the program is a test: without it the log is never purged, grows for ever, and is
	// applied from its beginning at each start.
	StateMachine = pipeline.StateMachine

	// Snapshotter is a [StateMachine] that can save and load its state. Nodes use it to purge the log, to start quickly, and to bring
	// a node up to date whose missing entries are purged.
	//
	//	type Snapshotter interface {
	//		StateMachine
	//		Snapshot() (SnapshotSource, error)
	//		Restore(r io.Reader) error
	//	}
	//
	//   - Snapshot captures the state after the last Apply and returns at once: no entry is applied meanwhile. A copy of a map,
	//     or a read transaction, will do. The node writes the source later, while Apply continues. After an error the node tries
	//     again later.
	//   - Restore replaces the whole state by one that WriteTo wrote, perhaps on another node. It must read r to its end. After
	//     an error the node stops, except while [Raft.Restore] tries out a state: Restore is then called again with the previous
	//     one.
	//
	// Both are called on the same goroutine as Apply, never at the same time. A panic in either stops the node.
	Snapshotter = pipeline.Snapshotter

	// SnapshotSource is the state that [Snapshotter].Snapshot captured.
	//
	//	type SnapshotSource interface {
	//		WriteTo(w io.Writer) (int64, error)
	//		Close() error
	//	}
	//
	//   - WriteTo writes the state as it was captured, whatever has been applied or restored since, and returns the number of
	//     bytes. It runs on its own goroutine, at the same time as Apply and as other sources. It must return an error of w
	//     unchanged.
	//   - Close releases the captured state. It is called once, on any goroutine, after WriteTo or without it.
	SnapshotSource = pipeline.SnapshotSource

	// OnDisk is a [Snapshotter] that stores its state on disk, such as a database. A node applies an entry to it only once its own
	// log holds that entry durably, and takes snapshots of it only for other nodes and for exports.
	//
	//   - Applied() (LogID, error) returns the last entry that the stored state includes, or zero if there is none. The state
	//     and this log ID must change in the same atomic write. It is called once, when the node starts; Apply then continues
	//     after that entry.
	//   - Sync() (LogID, error) makes everything durable that Apply received, and returns the log ID of the last of those
	//     entries. After an error the node stops. It is called on the same goroutine as Apply, never at the same time.
	OnDisk = pipeline.OnDisk

	// Adopter is an [OnDisk] state machine that can load the state of another cluster, which [Import] and [Raft.Restore] require.
	//
	// Its method Adopt(r io.Reader, at LogID) error works as Restore, except that the log ID stored within r belongs to another
	// log. Applied must return at instead from then on, and must store it in the same atomic write as the state.
	Adopter = pipeline.Adopter

	// StateChecker is a [Snapshotter] that can check whether it could load a state; see [Raft.Restore].
	//
	// Its method CheckState(r io.Reader) error reads r as Restore or Adopt would, returns the error that they would return, and
	// changes nothing. It runs on its own goroutine, at the same time as Apply. Most state machines can create a new instance
	// of themselves and call its Restore.
	StateChecker = pipeline.StateChecker

	// Digester is a [StateMachine] whose state can be compared between nodes; see [Config].Compare.
	//
	// Its method Digest() uint64 returns a number that depends on the state alone: nodes that have applied the same entries
	// must return the same number, also after Restore or Adopt. It is called every few seconds on the same goroutine as Apply,
	// and delays it. So update the number in Apply instead of reading the whole state.
	Digester = pipeline.Digester

	// Ticker is a [StateMachine] that is told the time once in every [Config].EntryTime, whatever else
	// is written, so that deadlines pass in a quiet cluster, too.
	//
	// Its method Tick(entry Entry) error works as Apply does for an entry that nobody proposed: it has an ID and a Time, and no data.
	// An [OnDisk] state machine stores that ID, too. [Open] and [Host.Open] refuse a Ticker if EntryTime is not set.
	Ticker = pipeline.Ticker

	// Comparison selects what nodes compare to detect state machines that differ; see [Config].Compare.
	Comparison = pipeline.Comparison

	// Entry is a committed entry:
	//
	//	type Entry struct {
	//		ID   LogID
	//		Kind EntryKind // EntryNormal for a proposal
	//		Data []byte    // the proposal; must not be modified
	//		Time time.Time // when the leader proposed it; see below
	//	}
	//
	// Time is zero unless [Config].EntryTime is set. Every node gets the same value, in UTC and whole milliseconds, after a restart
	// too. It is never before that of an earlier entry. Compare it only with times of other entries: the clocks of callers and readers
	// differ from the leader's. [Raft.ReadLog] doesn't return it.
	Entry = codec.Entry

	// Result is the answer to a proposal:
	//
	//	type Result struct {
	//		LogID LogID  // of its entry
	//		Data  []byte // the state machine's answer, nil if it gave none
	//	}
	Result = pipeline.Result

	// Log is a durable log that replaces the write-ahead log; see [Config]. Its methods may be called from any goroutine, at
	// the same time as each other and as those of its groups. Package engine/storagetest tests an implementation.
	//
	//   - Incarnation() Incarnation returns the random identity that was created together with the log.
	//   - Peers() map[NodeID]Incarnation returns the stored incarnation of each peer.
	//   - RememberPeer(id NodeID, incarnation Incarnation, done func(error)) stores a peer's incarnation durably, and calls
	//     done once, on any goroutine, even before it returns. The node uses ID 0 for the cluster's own identity.
	//   - Group(group codec.GroupID, flushed func(seq uint64, err error)) (GroupLog, codec.LogState, error) opens one group's
	//     part and returns the state found in it. The log calls flushed(seq, nil), on any goroutine, once every write up to seq
	//     is durable. A call with an error is the last one, and means that no further write will become durable. A repeated seq
	//     means that the disk is working on other groups' writes first: without such calls, a leader takes a long wait for a
	//     hanging disk and steps down.
	//   - Close() error makes everything submitted durable, seals the log and frees its resources. It returns the error that
	//     made the log unusable, if any.
	Log = pipeline.Log

	// GroupLog is one group's part of a [Log]. Its methods are called by one goroutine, at the same time as those of other groups.
	//
	//   - Submit(w *codec.LogWrite) queues a write and returns at once. Writes become durable in order. The log may keep the
	//     frame and the bases in w, which never change, but not w itself.
	//   - Frame(index Index) (codec.Frame, bool) returns the frame that contains index, if it is in memory. Frames that are not
	//     yet durable must be.
	//   - ReadFrame(index Index, done func(codec.Frame, error)) reads the frame that contains index, from memory or disk, and
	//     calls done on any goroutine, even before it returns. An index outside the log is an error. So may be one that is
	//     truncated during the read; the node then asks again.
	GroupLog = pipeline.GroupLog

	// Transport replaces TCP as the way in which nodes exchange packets; see [Config]. Its methods may be called from any
	// goroutine. Example_ownLogAndTransport has a minimal one.
	//
	//   - Start(link codec.Link) error begins to listen, and to report to the functions in link. To peers, the transport
	//     identifies itself with the incarnation in link.
	//   - SetPeers(peers []Node) replaces the list of nodes to keep connections to, with their addresses, without this node.
	//   - Send(lane codec.Lane, packets []codec.Packet) queues packets, each for the node that it names, and never blocks. The
	//     caller may reuse the slice; frames are shared and must not change. Packets of one lane arrive in order, unchanged and
	//     at most once. The transport reports packets that it can't queue, or that may be lost, by Link.Down, and drops
	//     everything behind them on that lane until it has done so.
	//   - Addr() string returns the address at which peers reach this node, once Start has returned.
	//   - Close() error ends all connections, and returns when all goroutines of the transport have ended.
	Transport = pipeline.Transport
)

// Types of package codec under names of this package, so that a program needs no other import.
type (
	// Node is a member of a cluster. Most programs set only its ID and Address; [codec.Node] describes the other fields.
	//
	//	type Node struct {
	//		ID          NodeID
	//		Address     string // host:port at which other nodes reach it
	//		Priority    uint8  // voters with a higher priority are preferred as leaders
	//		Witness     bool   // votes, but has no state; see Config
	//		Promote     bool   // a learner that becomes a voter once it has caught up
	//		Leaving     bool   // set by the engine, as is Incarnation
	//		Incarnation Incarnation
	//	}
	Node = codec.Node

	// NodeID identifies a node, together with its data directory, for ever: a node that lost its disk needs a new ID. 0 is no node.
	NodeID = codec.NodeID

	// Incarnation is the random identity of a node's log. By it, peers notice that a node ID came back with another disk.
	Incarnation = codec.Incarnation

	// Membership lists the nodes of a cluster and says which of them vote. [NewMembership] makes one; see [codec.Membership].
	//
	//	type Membership struct {
	//		Mode      VoteMode
	//		Transient bool          // a joint membership, which the leader will replace
	//		Configs   []VoterConfig // one, or several during a change
	//		Nodes     []Node        // voters and learners, sorted by ID
	//	}
	Membership = codec.Membership

	// VoterConfig is a set of voters and their quorum system.
	//
	//	type VoterConfig struct {
	//		Voters []NodeID // sorted
	//		Quorum QuorumSystem
	//	}
	VoterConfig = codec.VoterConfig

	// QuorumSystem is the rule that says which sets of voters can elect a leader or commit an entry, for [SetQuorum].
	// [codec.QuorumSystem] describes the fields.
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
	//		Committed bool // it was won
	//	}
	Vote = codec.Vote

	// EntryKind tells proposals from the entries that the engine itself appends.
	EntryKind = codec.EntryKind

	// Compression is a compression algorithm for entries or snapshots; see [Config].
	Compression = codec.Compression
)

// Quorum systems.
const (
	// QuorumMajority: more than half of the voters elect a leader or commit an entry.
	QuorumMajority = codec.QuorumMajority
	// QuorumFlexible: QuorumSystem.Election voters elect a leader, QuorumSystem.Write voters commit an entry.
	QuorumFlexible = codec.QuorumFlexible
	// QuorumWeighted: as flexible, but each voter counts with its weight.
	QuorumWeighted = codec.QuorumWeighted
	// QuorumHierarchical: a quorum of groups decides, and in each of them a quorum of its voters.
	QuorumHierarchical = codec.QuorumHierarchical
)

// Kinds of entries. [Raft.ReadLog] returns all of them; a state machine receives proposals only, always as EntryNormal.
const (
	EntryNormal     = codec.EntryNormal     // a proposal
	EntryBlank      = codec.EntryBlank      // an empty entry, such as the first one of each leader
	EntryMembership = codec.EntryMembership // a membership
	EntrySession    = codec.EntrySession    // a command of a [Session], or the opening or closing of one
	EntryRestore    = codec.EntryRestore    // a part of a state that [Raft.Restore] loads
)

// What nodes compare; see [Config].Compare.
const (
	// CompareOff: nothing.
	CompareOff = pipeline.CompareOff
	// CompareResults: the results of their state machines for the same entries. Every node must answer an entry with the same
	// bytes. States that differ without different results are not detected. Results count from the entry at which the last of
	// the nodes loaded its state: a node that starts from a new snapshot hides older differences between the others.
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

// NewMembership returns the membership in which each of the nodes has one vote and a majority decides, for [Raft.Initialize].
//
// In such a cluster a term can have several leaders, one after the other, which settles a split vote without a new term. This
// can't be changed later. For one leader per term, as in the Raft paper, use [codec.NewMembership] with
// [codec.OneLeaderPerTerm].
func NewMembership(nodes ...Node) Membership {
	return codec.NewMembership(codec.SeveralLeadersPerTerm, nodes...)
}

// ParseNodes parses a list of nodes that a user gave, such as 1=10.0.0.1:7001,2=10.0.0.2:7001, for [NewMembership]. The calls that
// take the nodes also check whether others can reach such addresses.
//
// Errors: an [ArgumentError] that names the item without an ID above 0 or a port, or the ID or address that two nodes have.
func ParseNodes(list string) ([]Node, error) {
	const what = "a list of nodes"
	var nodes []Node
	taken := map[string]bool{}
	for item := range strings.SplitSeq(list, ",") {
		id, address, _ := strings.Cut(item, "=")
		number, err := strconv.ParseUint(id, 10, 64)
		if _, port, invalid := net.SplitHostPort(address); err != nil || number == 0 || invalid != nil || port == "" {
			return nil, fault.Argument(what, item, "ID=HOST:PORT with an ID above 0, such as 1=10.0.0.1:7001")
		}
		id = fmt.Sprint("ID ", number)
		for _, own := range []string{id, address} {
			if taken[own] {
				return nil, fault.Argument(what, own+" twice", "another one for each node")
			}
			taken[own] = own == id || !isUnspecified(address) // which means another machine on each
		}
		nodes = append(nodes, Node{ID: NodeID(number), Address: address})
	}
	return nodes, nil
}
