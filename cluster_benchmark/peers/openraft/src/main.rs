//! Measures the published crate openraft under the suite's load. The crate `harness` documents what
//! all Rust programs share.
//!
//! ```text
//! clients, tasks of a tokio runtime -> Raft::client_write -> the core's channel -> leader's core: append to the log
//!                                                                                     |            \-- streams of
//!       the state machine's task, in batches <-- commit <-- quorum <------------------+                appends --> followers
//!                   |
//!                   \-> oneshot channels -> clients
//! ```
//!
//! # Configuration
//!
//! The workload is that of openraft's own benchmark, benchmarks/minimal in its repository, with the
//! suite's clients, histograms and safety check. Where that benchmark leaves a choice, we use the
//! fastest option on two cores:
//!
//!   - Version 0.10.2, the newest release.
//!   - The log is in memory: a deque under a mutex, where the benchmark has a BTreeMap under an
//!     asynchronous lock.
//!   - With net inproc, messages are calls to the other node's Raft. Appends are streamed
//!     (stream_append), so several are in flight.
//!   - The crate has no transport, so that of net tcp is our own, like the one for raft-rs:
//!     messages are encoded with postcard, 512 appends are in flight, and those that wait for a
//!     connection leave in one write. With a delay above 16 ms, heartbeats come every three round
//!     trips, and election timeouts grow with them.
//!   - Config as in the benchmark: elections after 200 to 2000 ms, 1024 entries per append, purges
//!     of 1024 entries; by default snapshots every 5000 entries, with 1000 kept behind. A snapshot
//!     holds the safety check's state, so a node that falls behind can install it.
//!   - Several leaders per term are allowed (leader_id_adv), and a batch of one needs no allocation
//!     (InlineBatch).
//!   - Two tokio runtimes, one for nodes and one for clients, each with a worker per core. The
//!     benchmark's 1 worker for clients and 16 for nodes are meant for ten cores.
//!   - The system's allocator.
//!
//! # Differences from the other targets
//!
//!   - Store memory only: the crate has no log in files, and with our own we would measure that
//!     instead.
//!   - All nodes share one process.
//!   - Frames are the batches applied by the first node's state machine.
//!   - openraft gives the same answer for a write it rejected as for one it appended before losing
//!     leadership.
//!
//! # Reading order
//!
//! cluster.rs; the parts that openraft requires from its user: log.rs, machine.rs, types.rs, and
//! the networks direct.rs and tcp.rs.

mod cluster;
mod direct;
mod log;
mod machine;
mod tcp;
mod types;

use std::process::ExitCode;

fn main() -> ExitCode {
    harness::serve::<cluster::Nodes>()
}
