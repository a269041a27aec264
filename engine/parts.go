package engine

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Log is a durable log that replaces the write-ahead log; see [Config]. Its methods may be called
// from any goroutine, concurrently with each other and with those of its groups. Package
// engine/storagetest tests an implementation.
//
// Besides entries, a Log has one small table, from 8-byte keys to 16-byte values. RememberPeer
// writes a row, and Peers reads all rows. The node keeps what it knows about its peers and its
// cluster there. Any key and any value may occur, zero included, so a Log must not interpret them.
//
// # Optional methods
//
// A custom Log may have the methods below. Each must behave like the method of the same name on
// wal.Log. The engine uses methods that are listed together only if the type has all of them. The
// indented line says what happens without them.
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
// The engine does not know where a custom Log has its files, whatever methods it has. It therefore
// takes no early snapshot when that disk is nearly full, deletes none of the log's damaged files,
// and does not record in SnapshotDir which log the snapshots belong to.
//
// OffersReports is a marker, and is never called. It allows the engine to call the method that is
// listed with it, since a type may have one of that name for its own purposes. Embedding does not
// provide it.
//
// A wrapper that embeds the interface has none of these methods, whatever it wraps. It must forward
// them, or embed the concrete type. Open and [OpenHost] log a warning if a type hides the methods
// of a value in one of its fields, has only some of the methods that are listed together, or has
// one with a different signature or a pointer receiver.
type Log = interface {
	// Incarnation returns the random identity that was created together with the log.
	Incarnation() Incarnation

	// Peers returns the table: the latest value that RememberPeer stored under each key.
	Peers() map[NodeID]Incarnation

	// RememberPeer stores a row of the table durably, and calls done once, on any goroutine,
	// possibly before it returns. done doesn't block.
	RememberPeer(key NodeID, value Incarnation, done func(error))

	// Group opens one group's part and returns the state found in it. The log calls flushed(seq,
	// nil), on any goroutine, once every write up to seq is durable. A call with an error is the
	// last one, and means that no further write will become durable. A repeated seq means that the
	// disk is working on other groups' writes first: without such calls, a leader mistakes a long
	// wait for a stalled disk and steps down. flushed doesn't block, so Submit may call it.
	Group(group GroupID, flushed func(seq uint64, err error)) (GroupLog, codec.LogState, error)

	// Close makes everything submitted durable, seals the log and frees its resources. It returns
	// the error that made the log unusable, if any.
	Close() error
}

// GroupLog is one group's part of a [Log]. Its methods are called by one goroutine, concurrently
// with those of other groups.
//
// A GroupLog may also have these methods of wal.Group; see "Optional methods" at [Log].
//
//	Close() error
//	    a host can't tell the log that a group is closed, so it may fail to open it again
//	Trim()
//	    the frames of a burst stay in memory until the next write
//	Release(codec.Index)
//	    frames that won't be read again stay in memory longer
type GroupLog = interface {
	// Submit queues a write and returns at once. Writes become durable in order. The log may keep
	// the frame and the bases in w, which never change, but not w itself.
	Submit(w *codec.LogWrite)

	// Frame returns the frame that contains index, if it is in memory. Frames that are not yet
	// durable must be in memory.
	Frame(index Index) (codec.Frame, bool)

	// ReadFrame reads the frame that contains index, from memory or disk, and calls done on any
	// goroutine, possibly before it returns. An index outside the log is an error. A read may also
	// fail if its entry is truncated meanwhile; the node then retries.
	ReadFrame(index Index, done func(codec.Frame, error))
}

// Transport carries packets between nodes in place of TCP; see [Config]. Its methods may be called
// from any goroutine. Example_ownLogAndTransport has a minimal one.
//
// Nodes exchange control messages in addition to Raft's; engine/internal/control lists them. Most
// have bit 63 of [codec.Message].Group set, and use the other fields for their own purposes. A
// Transport must deliver every packet unchanged, including all 64 bits of the group, on the stream
// that it was sent on. It must not filter packets by group or kind. [codec.AppendMessage] and
// [codec.ReadMessage] encode and decode all of them.
//
// A Transport may also have these methods of netio.TCP; see "Optional methods" at [Log]. An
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
type Transport = interface {
	// Start starts listening, and reports to the callbacks in link. To peers, the transport
	// identifies itself with the incarnation in link.
	Start(link codec.Link) error

	// SetPeers replaces the list of nodes to keep connections to, with their addresses, without
	// this node.
	SetPeers(peers []Node)

	// Send queues packets, each for the node that it names, and never blocks. The caller may reuse
	// the slice; frames are shared and must not change. A lane is one of three independent streams
	// to a peer. The packets of a stream arrive in order, unchanged and at most once. The transport
	// reports packets that it can't queue, or that may be lost, by calling Link.Down, and drops all
	// later packets on that stream until it has done so.
	//
	// That order holds across connections and restarts: once a newer connection has delivered a
	// packet, an older one of that stream must deliver no more. Otherwise a node could take a
	// peer's former protocol level for its current one.
	Send(lane codec.Lane, packets []codec.Packet)

	// Addr returns the address at which peers reach this node, once Start has returned.
	Addr() string

	// Close ends all connections, and returns when all goroutines of the transport have ended.
	Close() error
}

// The lower layers know these interfaces from package contract. This compiles only while both
// declarations are identical.
var (
	_ *Log       = (*contract.Log)(nil)
	_ *GroupLog  = (*contract.GroupLog)(nil)
	_ *Transport = (*contract.Transport)(nil)
)
