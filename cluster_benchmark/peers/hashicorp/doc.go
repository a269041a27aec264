// Command hashicorp benchmarks github.com/hashicorp/raft, made durable by
// github.com/hashicorp/raft-wal, driven by the suite's clients. It is a separate module, which
// keeps its dependencies out of the engine's.
//
//	clients -> Raft.Apply, each on its own goroutine -> apply channel -> leader's loop: group commit
//	                                                                        |
//	      StoreLogs (raft-wal: one fsync) -> a replicator per follower -> commit -> BatchingFSM -> futures -> clients
//
// # Configuration
//
// The library is tuned as an expert would tune it:
//
//   - BatchApplyCh is on and MaxAppendEntries is 1024: the leader's loop takes up to about a
//     thousand writes at once, stores them with one call and sends them in one append.
//   - The state machine is a BatchingFSM.
//   - Clients call Apply without a timeout, which saves a timer per write. Callers with a deadline
//     pass the time that they have left, so that ErrEnqueueTimeout refuses a write that found no
//     room. The library has no other limit for its backlog.
//   - TCP uses the library's NetworkTransport with its default pipelining of two calls in flight,
//     which its authors recommend. In-process scenarios use its InmemTransport.
//   - Durable scenarios use raft-wal behind a LogCache of 16,384 entries, so that replicators don't
//     read files. In-memory scenarios use the library's InmemStore.
//   - Snapshots run every 2 to 4 s if there are at least 131,072 new entries, and keep 262,144
//     older entries, which bounds memory. They are empty, because the state machine only checks
//     entries.
//   - Election timeouts are the library's defaults. There is no log output and no metrics sink.
//
// # A state in pebble
//
// Target hashicorp-pebble-state also stores each write in the database of millrace-pebble, with the
// same code and version of pebble: package state in ../events. It needs --store wal.
//
//   - ApplyBatch writes one batch with its last index, without a sync.
//   - A snapshot runs every 262,144 entries and keeps 1,000,000 older ones, about as for
//     millrace-pebble with writes of 128 bytes. Snapshot starts a flush of pebble's memtables and
//     Persist waits for it, since the FSM's documentation puts expensive I/O there.
//   - Snapshots hold only metadata, in a FileSnapshotStore, and NoSnapshotRestoreOnStart is set,
//     the library's option for a state machine that recovers by itself. Copying the database into
//     each snapshot would be work that the other targets don't do.
//
// # Decisions
//
//   - Clients use the library's own Apply instead of the engine's intake, because its apply channel
//     is made for callers that wait.
//   - Each write's data is copied before Apply, which retains its input.
//   - WAL bytes and syncs come from raft-wal's metrics.
//   - The version is 1.7.3, because raft-wal 0.4.2 needs a go-metrics package that raft 1.8.0 no
//     longer requires.
//
// # Reading order
//
// main.go; node.go; cluster.go, all nodes in one process; disk.go, the state in pebble.
package main
