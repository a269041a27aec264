package engine

import (
	"io"

	"github.com/millrace/millrace/codec/contract"
)

// OnDisk is a [Snapshotter] that stores its state on disk, such as a database. A node applies an
// entry to it only once its own log holds that entry durably, and copies the state into a snapshot
// only for other nodes and for exports.
//
// Restore must store the log ID of the state that it loads, in the same atomic write. Otherwise the
// node stops with a [StateMachineError].
//
// Package pebblestate, in examples/events, implements OnDisk for pebble. For any other database,
// follow "Another database" in docs/state.md, and store log IDs with [AppendLogID].
//
// State machines with the following settings passed package storagetest, without power cuts; the
// statements on those are from each database's documentation. With both, use one transaction for
// each Apply or Restore. Every commit is durable, so Sync only returns the stored log ID.
//
// bbolt 1.4.3: use a read transaction for each snapshot, and leave NoSync off. Set InitialMmapSize
// above the size that the file will ever reach, such as 64 GiB; on Linux the file still grows only
// as needed. Otherwise bbolt has to remap the file, and Apply stalls until all snapshots are
// closed. Pages that an open snapshot reads can't be reused. In Restore, insert the keys in
// ascending order, since random inserts into a new bucket are slow.
//
// SQLite 3.54.1, with mattn/go-sqlite3 1.14.53: open it with _journal_mode=WAL and
// _synchronous=FULL. Without WAL mode, an open snapshot makes writes fail with "database is
// locked". The driver's default, NORMAL, can lose commits in a power cut, and a checkpoint in Sync
// can't complete while a snapshot holds an older state. OFF can corrupt the file. In Snapshot,
// begin a transaction and read the log ID in it: SQLite captures the state at the first read, not
// at BEGIN.
type OnDisk = interface {
	Snapshotter

	// Applied returns the last entry that the stored state includes, or zero if there is none. The
	// state and this log ID must change in the same atomic write. It is called once, when the node
	// starts; Apply then continues after that entry.
	Applied() (LogID, error)

	// Sync makes all applied entries durable, and returns the log ID of the last of those entries.
	// After an error the node stops. It is called on the same goroutine as Apply, never at the same
	// time. [Raft.Close] may call it, so close the database after the node. Apply may skip its own
	// syncs only if the database stays consistent after a power failure without them, losing at
	// most its newest writes. Pebble does; bbolt with NoSync does not, and can be corrupted.
	Sync() (LogID, error)
}

// BackgroundSyncer is an [OnDisk] state machine that can make its state durable while it applies
// further entries. Without it, no write is answered while a periodic snapshot calls Sync.
//
// The node still calls Sync after Restore and Adopt, and when it closes with open sessions. A type
// that wraps a BackgroundSyncer must forward StartSync; Open warns if it hides the method. If the
// wrapper has a Sync of its own, its StartSync must make the same data durable.
type BackgroundSyncer = interface {
	OnDisk

	// StartSync begins what Sync does, and returns quickly. It is called on the same goroutine as
	// Apply, never at the same time.
	//
	// wait returns once all entries that were applied before StartSync are durable. It returns the
	// log ID of the last of them, or of a later entry that is durable too. Only then does the node
	// purge its log, and no further than the entries before StartSync.
	//
	// wait is called once, on any goroutine, and must return even if no further entry is applied.
	// For up to 10 s meanwhile, the node calls Apply, Tick, Snapshot and Digest; after that they
	// wait, as they do for Sync. Sync, StartSync, Restore, Adopt and the end of [Raft.Close] always
	// wait for it.
	//
	// An error or a panic in either function stops the node with a [StateMachineError].
	StartSync() (wait func() (LogID, error), err error)
}

// SizeEstimator is an [OnDisk] state machine that knows about how large its state is. A leader
// keeps up to that much of its log for a member that reboots; see [LogKeep].
type SizeEstimator = interface {
	OnDisk

	// EstimateStateBytes returns the approximate size of a snapshot, such as that of the database's
	// files, or 0 if that is unknown. It is called after each snapshot, on any goroutine, and even
	// during Apply or Restore. It may read the disk, but the log is purged only after it has
	// returned. A type that wraps a SizeEstimator should forward the method.
	EstimateStateBytes() int64
}

// Adopter is an [OnDisk] state machine that can load the state of another cluster, which Import,
// [ImportState] and [Raft.Restore] require.
type Adopter = interface {
	OnDisk

	// Adopt works like Restore, except that the log ID stored in r belongs to another log. Adopt
	// must store its parameter at as the log ID instead, in the same atomic write as the state, and
	// Applied must return it from then on.
	Adopt(r io.Reader, at LogID) error
}

// The lower layers know these interfaces from package contract. This compiles only while both
// declarations are identical.
var (
	_ *OnDisk           = (*contract.OnDisk)(nil)
	_ *BackgroundSyncer = (*contract.BackgroundSyncer)(nil)
	_ *SizeEstimator    = (*contract.SizeEstimator)(nil)
	_ *Adopter          = (*contract.Adopter)(nil)
)
