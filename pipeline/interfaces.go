package pipeline

import (
	"io"

	"github.com/millrace/millrace/codec"
)

// StateMachine is the replicated state of a group: the node applies committed entries to it.
//
// Every node must reach the same state from the same entries, so Apply must be deterministic: no
// clock, no random numbers, no map order, no settings that differ between nodes.
//
// The node calls all methods of a state machine from one goroutine at a time, except where a method
// says otherwise. The program reads its state on goroutines of its own, so the state needs a lock
// or another form of synchronization.
//
// A state machine that is not a [Snapshotter] works, but its log grows forever.
type StateMachine interface {
	// Apply applies the next committed entries, in index order. It sees only commands that callers
	// proposed, so there are gaps between the indexes. After a restart it is given the entries
	// since the last snapshot again, or, without snapshots, the whole log; see also [OnDisk].
	//
	// results has the same length as entries, with the log ids filled in. Apply sets
	// results[i].Data where an entry has an answer. The node copies those bytes when Apply returns.
	//
	// The entries' data is a copy, which Apply may change or keep. The node reuses both slices.
	//
	// Apply must not call its node: writes, reads and Close wait for Apply.
	//
	// An error or a panic stops the node with a [StateMachineError]. The node never skips an entry,
	// and never applies one twice in the same run. A command that the application rejects is
	// therefore an answer in results, not an error.
	Apply(entries []Entry, results []Result) error
}

// Snapshotter is a [StateMachine] whose state can be saved and restored. Without it, a node never
// purges its log, and a peer that needs purged entries can't catch up.
type Snapshotter interface {
	StateMachine
	// Snapshot captures the state after the last Apply and returns at once. The node writes the
	// returned source on another goroutine while it goes on calling Apply, Restore, [Adopter].Adopt
	// and Snapshot, so the source must not see later changes. An error leaves the node running
	// without this snapshot; a panic stops it.
	Snapshot() (SnapshotSource, error)
	// Restore replaces the state with one that a SnapshotSource of the same type of state machine
	// has written. The node reads any padding or trailer that a decoder leaves in r, since damage
	// is only reported at the end. An [OnDisk] state machine must read r to its end before it
	// stores the state. After an error the node stops and no longer uses the state, except in
	// [Applier.Try], which then restores the previous one.
	Restore(r io.Reader) error
}

// SnapshotSource is a captured state. Its methods are called on a goroutine of their own.
type SnapshotSource interface {
	// WriteTo writes the state as it was when Snapshot returned, while the state machine applies
	// entries, restores another state, or has other captures written. It returns errors of w
	// unchanged. It is called at most once.
	WriteTo(w io.Writer) (int64, error)
	// Close releases the captured state. It is called exactly once, after WriteTo or instead of it,
	// on any goroutine.
	Close() error
}

// OnDisk is a [Snapshotter] that keeps its state on disk itself. It is given entries only once they
// are durable in this node's own log. The node takes snapshots of it only for other nodes and for
// exports.
type OnDisk interface {
	Snapshotter
	// Applied returns the last entry whose effect is durable, or zero if there is none. The state
	// machine must store this log id together with the state and change both in the same atomic
	// write. The node calls Applied once, at start, and continues with the entry after it.
	Applied() (codec.LogID, error)
	// Sync makes the effect of every entry given to Apply durable, and returns the log id of the
	// last of them. The node purges its log up to there, so an error stops the node. Apply may skip
	// its own syncs only if the database stays consistent after a power failure without them.
	Sync() (codec.LogID, error)
}

// BackgroundSyncer is an [OnDisk] state machine that can make its state durable while it applies
// further entries.
type BackgroundSyncer interface {
	OnDisk
	// StartSync begins what Sync does, and returns at once. The node calls wait exactly once, on
	// any goroutine. wait returns when the effect of every entry given before StartSync is durable,
	// with the log id of the last of them or of a later entry that is durable too. An error of
	// either function stops the node.
	//
	// Until wait has returned, the node goes on calling Apply, Tick, Snapshot and Digest, but not
	// Sync, StartSync, Restore or Adopt. wait must return even if no further entry is applied.
	StartSync() (wait func() (codec.LogID, error), err error)
}

// SizeEstimator is an [OnDisk] state machine that knows about how large its state is.
type SizeEstimator interface {
	OnDisk
	// EstimateStateBytes returns the approximate size of a snapshot of the state, or 0 if that is
	// unknown. The node calls it after each snapshot, on any goroutine, even during other calls.
	EstimateStateBytes() int64
}

// Adopter is an [OnDisk] state machine that accepts a state from another cluster's log. Without it,
// a node with an on-disk state machine can't start from an export, and can't be restored while it
// runs.
type Adopter interface {
	OnDisk
	// Adopt is Restore for a state of another log. It ignores the log id stored in that state: from
	// now on Applied returns at, which Adopt makes durable together with the state.
	Adopt(r io.Reader, at codec.LogID) error
}

// Digester is a [StateMachine] whose state can be compared between nodes without being sent.
type Digester interface {
	StateMachine
	// Digest returns a number computed from the state alone: nodes that have applied the same
	// entries must return the same one, even if one of them got its state by Restore or Adopt. It
	// is called a few times a second and delays Apply, so update the number in Apply rather than
	// reading the whole state here.
	Digest() uint64
}

// Ticker is a [StateMachine] that is told the time at regular intervals, so that a deadline passes
// in a quiet cluster, too.
type Ticker interface {
	StateMachine
	// Tick is Apply for an entry that nobody proposed. It has no data, only its ID and Time. Ticks
	// are in the log: every node gets the same ones between the same other entries, and gets them
	// again after a restart. An error stops the node.
	Tick(Entry) error
}

// Collector takes the entries of kind [codec.EntryRestore], the parts of a state that is restored
// through the log. The [Applier] calls it on its goroutine.
type Collector interface {
	// Collect takes the next of these entries and must not keep it. An error stops the node.
	Collect(e Entry) (Collected, error)
}

// Collected is the effect of one part.
type Collected struct {
	// State, set by the part that completes a state, opens it; the [Applier] closes it. That state
	// replaces the state machine's state at once. The sessions stay as they are.
	State func() (io.ReadCloser, error)
	// Refusal is the error for the caller that proposed the part, where the part has no effect.
	Refusal error
}

// Entry is a committed entry.
type Entry = codec.Entry

// Result is the answer to a proposal.
type Result struct {
	// LogID is the entry's position in the log.
	LogID codec.LogID
	// Data is the state machine's answer, nil if it gave none.
	Data []byte
}

// Log is a node's durable log, shared by all of its groups. All methods are safe for concurrent
// use, also with those of its groups: connections store the incarnations of peers while the groups'
// loops write.
//
// A log that can no longer guarantee durability reports an error through flushed and accepts
// nothing more: the node then stops. Package engine/storagetest tests implementations.
type Log interface {
	// Incarnation returns the random identity that was created together with the log.
	Incarnation() codec.Incarnation
	// Peers returns the stored incarnation of each peer.
	Peers() map[codec.NodeID]codec.Incarnation
	// RememberPeer stores a peer's incarnation durably. It calls done once, on any goroutine and
	// possibly before RememberPeer returns; done must not block. The engine stores the cluster's
	// own identity under node id 0, which no peer has.
	RememberPeer(id codec.NodeID, incarnation codec.Incarnation, done func(error))
	// Group opens one group's part and returns the state found in it. The log calls flushed(seq,
	// nil) when every write up to seq is durable. flushed(seq, err) says that no further write will
	// ever become durable; it is the last call.
	//
	// A repeated call with the same seq means that the disk is working, but on other writes first.
	// Logs in which groups wait for each other must make such calls: without them a leader takes
	// the wait for a hanging disk and steps down.
	//
	// flushed must not block. It may be called on any goroutine, also from within Submit.
	Group(group codec.GroupID, flushed func(seq uint64, err error)) (GroupLog, codec.LogState, error)
	// Close makes everything submitted durable, seals the log and frees its resources. It returns
	// the error that made the log unusable, if any.
	Close() error
}

// GroupLog is one group's part of a [Log]. Only the group's loop calls its methods, concurrently
// with those of other groups.
type GroupLog interface {
	// Submit queues a write and returns at once. Writes become durable in the order of Submit. The
	// log may keep the frame and the bases for as long as it likes; the caller never changes them.
	Submit(w *codec.LogWrite)
	// Frame returns the frame that contains index, if it is in memory. Frames that are not yet
	// durable always are.
	Frame(index codec.Index) (codec.Frame, bool)
	// ReadFrame reads the frame that contains index, from memory or disk, and calls done on any
	// goroutine, possibly before ReadFrame returns. done must not block. An index outside the log
	// is an error. So may be one that is truncated during the read; the caller then asks again.
	ReadFrame(index codec.Index, done func(codec.Frame, error))
}

// Transport moves packets between nodes. All methods are safe for concurrent use.
type Transport interface {
	// Start begins to listen and to report events to link. The transport identifies itself to peers
	// as the node it was created for, with the incarnation from link.
	Start(link codec.Link) error
	// SetPeers replaces the list of nodes to keep connections to, with their addresses. It doesn't
	// contain this node.
	SetPeers(peers []codec.Node)
	// Send queues packets in order, each for the node that it names, and never blocks. The
	// transport reports packets that it can't queue, because a stream is full or not connected, by
	// Link.Down. It then drops everything behind them on that stream until Link.Down has been
	// called.
	//
	// Packets of one stream arrive in order, unchanged and at most once. Packets may be lost if the
	// connection ends: the sender then gets Link.Down, or the peer notices the end of the
	// connection.
	//
	// That order holds across connections and restarts: once a newer connection has delivered a
	// packet, an older one of that stream must deliver no more. Otherwise a node could take a
	// peer's former protocol level for its current one.
	//
	// The caller may reuse the slice after the call. Frames are shared, and must not change until
	// they are sent.
	Send(lane codec.Lane, packets []codec.Packet)
	// Addr returns the address at which peers reach this node. It is known once Start has returned.
	Addr() string
	// Close ends all connections and returns when all goroutines of the transport have ended.
	Close() error
}
