// Package peers is a part of the benchmark suite and not for programs: it has what the programs
// around Raft libraries in Go share. Its tests build the programs in Rust and ask each for
// measurements.
//
//	openraft, raft-rs              in Rust, on the crate harness, in one Cargo workspace
//	dragonboat, etcd, hashicorp    in Go, each a module of its own with its own tests, so that the engine's module carries none of them
//	events                         a module like those, with this engine and a state on disk: the target millrace-pebble
//	events/large                   a benchmark of its own, with millions of keys in memory and in pebble
//	events/state                   its database, which the targets dragonboat-pebble-state and hashicorp-pebble-state share
//
// ./bench.sh builds them on demand into bin/peers, those in Rust only where cargo is present; the
// suite leaves out a target that was not built and says why. Each program answers one request, as
// package measure defines it, or runs one node behind the front end of package node. How a library
// is configured, and why, stands at the top of its program's doc.go or src/main.rs. program.go has
// the main function, cluster.go the target of nodes in one process, standalone.go a node on its
// own, and futures.go the writes of libraries that return a future for each.
//
// # Logs
//
//	Millrace        prepared files of 4 MiB with checksums; one fdatasync per batch
//	raft-rs         has none; the suite writes prepared files of 32 MiB in the same way, and never reads them
//	etcd/raft       etcd's WAL; one fdatasync for all waiting appends
//	hashicorp/raft  raft-wal; one fsync per StoreLogs
//	dragonboat      tan; one sync per round of a worker
//
// # Differences that remain
//
//   - raft-rs and etcd/raft are only the protocol. The suite supplies their loops and transports,
//     which have no checksums on the wire. They drop old entries without writing snapshots.
//     Millrace verifies the checksum of each frame, and writes a snapshot after every 32 MiB of
//     log.
//   - raft-rs runs with skip_bcast_commit, so its followers learn of a commit only with the next
//     append or heartbeat. Millrace tells them at once after an isolated write, which costs
//     messages and lets them apply it sooner.
//   - The nodes of raft-rs can't restart, and don't limit the writes that wait. Its clients are
//     tasks on the node's thread.
//   - hashicorp/raft and dragonboat use their own transports, and take snapshots after 131,072
//     entries or more.
//   - openraft is measured only in memory and in one process.
//   - The programs in Rust have their own load generator, with the same rules as that in Go.
//   - A busy log of Millrace syncs through io_uring, except on simulated disks.
//
// # What holds for the programs in Go
//
//   - All targets have the same clients and the same state machine. A result carries the log ID of
//     its entry, which the safety check compares on all replicas.
//   - Errors distinguish writes that were certainly not proposed from those with an unknown
//     outcome.
//   - A caller with a deadline leaves when it has passed. Each library gets that deadline where its
//     API takes one, and keeps its usual limits: none is fitted to the capacity or the deadline of
//     a scenario, and neither is any of this engine's.
//   - Frames are the batches passed to the leader's state machine.
//   - Close refuses new requests, answers all others and leaves no goroutine.
package peers
