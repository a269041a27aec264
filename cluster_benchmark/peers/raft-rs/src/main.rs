//! Measures raft-rs, TiKV's library (crate `raft`), under the suite's load. The crate `harness`
//! documents what all Rust programs share.
//!
//! ```text
//! clients, tasks -> leader's channel -> its loop: one MsgPropose with all waiting writes
//!                                          |
//!         one Ready: appends to followers | in parallel: record with CRC32C, fdatasync -> followers' answers, commit
//!                                          |
//!         apply, answer the completed calls
//! ```
//!
//! ```text
//! memory: nothing is written            inproc: messages go to the other loop's channel
//! wal:    a thread per node writes      tcp:    a connection per pair of nodes and direction, length and protobuf
//! ```
//!
//! The nodes share this process, or have one each (`raft-rs-peer node-process`). Remote clients
//! then reach the leader's channel through the harness's front end, and its loop puts their answers
//! straight into the connections' buffers.
//!
//! # Configuration
//!
//! As an experienced user of the library would choose:
//!
//!   - Version 0.7.0 with rust-protobuf messages, as in TiKV: copies of an entry share its bytes.
//!     The prost features would need protoc to build.
//!   - Each node's loop, connections and clients are tasks on one thread. On two cores this is
//!     faster than one thread for clients and one for nodes, or a worker per core: a wakeup across
//!     cores costs more than the work it hands off. Logs are written on other threads.
//!   - In a node's own process, the first 8 connections of remote clients share that thread, and a
//!     worker per core serves further ones, so that a larger machine is used as Millrace uses it.
//!     On two cores, workers made no measurable difference with 256 connections.
//!   - A single loop that steps all nodes was also measured, in memory, in six interleaved rounds:
//!     1.1 times the writes with 1 client, the same with 256, 0.9 times with 64 and 1024.
//!   - A loop drains its channel, proposes all writes in one message and handles one Ready; each
//!     write is an entry.
//!   - Appends leave before the leader's own write; followers answer after their sync. The loop
//!     continues while a log is written, and everything that becomes ready meanwhile shares the
//!     next sync (advance_append_async).
//!   - Commits travel with the next append or heartbeat (skip_bcast_commit). No byte limit per
//!     message; 512 appends in flight.
//!   - PreVote and CheckQuorum on; heartbeats every 100 ms, elections after 1 s, as for etcd.
//!   - The log is a deque in memory, from which raft reads. Applied entries are dropped once all
//!     nodes have them, which the leader tells the others with its messages.
//!   - The log files are our own: 32 MiB segments, zero-filled before use and reused, so a sync
//!     changes neither size nor blocks. TiKV's raft-engine 0.4, also with preallocated files,
//!     reached 0.5 to 0.7 times the rate for appends of 256 entries to three logs at once, and the
//!     same rate for appends of one.
//!   - Messages that wait for a connection leave in one write. Peers are dialled until they answer,
//!     and again when a connection ends, so nodes start in any order.
//!   - The system's allocator.
//!
//! # Differences from the other targets
//!
//!   - Frames are the proposals.
//!   - It takes no snapshots, and its messages have no checksums.
//!
//! # Promises
//!
//!   - A write is answered once a majority has it (synced, if there are files) and the leader has
//!     applied it.
//!   - A leader that steps down answers the writes that still wait, with an unknown outcome.
//!   - Reading a segment back stops before the first incomplete record.
//!   - A node that can't write its log stops and reports the error.
//!
//! # Decisions
//!
//!   - raft-rs does not distinguish its own entries from empty writes. The first entry of a term is
//!     the leader's; all others are writes.
//!   - Snapshots are never sent: entries are dropped only after all nodes have them. While a node
//!     is down, the logs of the others grow.
//!   - A node can't be restarted, because it never reads its log back. It refuses a directory that
//!     is not empty, and stops with the reason if its peers knew it with a longer log.
//!
//! # Reading order
//!
//! cluster.rs, nodes in one process; member.rs, one running node; call.rs, client calls; driver.rs,
//! a node's loop; node.rs; log.rs, writer.rs and wal.rs, storage; network.rs.

mod call;
mod cluster;
mod driver;
mod log;
mod member;
mod network;
mod node;
mod wal;
mod writer;

use std::process::ExitCode;

fn main() -> ExitCode {
    harness::serve_with_processes::<member::Member>()
}
