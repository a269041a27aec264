// Command etcd benchmarks etcd's raft library (go.etcd.io/raft/v3) with etcd's write-ahead log
// (go.etcd.io/etcd/server/v3/storage/wal), driven by the suite's clients. It is a separate module,
// which keeps its dependencies out of the engine's.
//
// There are two builds. Target etcd (go.mod) uses version 3.6 of the library, the faster one.
// Target etcd-new (etcd-new.mod, tag etcd_new) uses the newest version:
//
//	go test . && go test -modfile=etcd-new.mod -tags=etcd_new .
//
//	clients -> pipeline.Intake -> leader's driver -> one MsgProp with all waiting writes
//	                                 |
//	              one Ready: messages, apply, answer; appender: WAL Save, one fdatasync -> acknowledgements
//	                                 |
//	   memory, inproc: messages go to the other driver's inbox
//	   tcp:            one connection per direction between each pair; length-prefixed protobuf, one flush per batch
//
// # Configuration
//
// The library is tuned as an expert would tune it:
//
//   - One goroutine per node drives a RawNode. It yields before it drains its inbox and the intake,
//     so that clients about to write do so first and one Ready carries hundreds of entries.
//   - All waiting writes are stepped as one MsgProp, with one entry per write.
//   - The leader sends appends before its own write to disk, as the library allows and etcd does.
//   - With a WAL, AsyncStorageWrites is on: another goroutine saves all waiting appends with one
//     sync. With 256 clients that writes 1.6 times as much as a Save for each Ready, and with one
//     client the same (3.6, six alternating runs).
//   - Up to 512 appends of 1 MiB each are in flight, and a Ready has up to 64 MiB of committed
//     entries. The library's limit on uncommitted bytes is off; above 64 MiB, the driver leaves
//     writes in the intake.
//   - All waiting reads share one ReadIndex request, by index (ReadOnlySafe) or by lease
//     (ReadOnlyLeaseBased), depending on the scenario. They are answered together. At most one
//     request is outstanding in memory, and eight with a WAL.
//   - PreVote and CheckQuorum are on. Heartbeats every 100 ms and elections after 1 s are etcd's
//     defaults. Forwarding is off: clients find the leader.
//   - With writes at any node, forwarding is on. A follower sends its waiting writes as one
//     MsgProp, and answers them when it has applied them, as etcd's server does.
//   - The in-memory log is raft's MemoryStorage. Entries that all nodes have applied are compacted
//     and released in the WAL, which keeps its last five files, as in etcd.
//   - With a capacity or a stall, the driver does what etcd's server does about a slow state
//     machine: it applies on another goroutine, and refuses writes with a deadline while more than
//     5,000 committed entries are not applied.
//
// # Promises
//
//   - A write is answered once a majority has it (synced, if there is a WAL) and this node has
//     applied it.
//   - The leader answers a read once it has applied the read index, so the result includes every
//     write acknowledged before the read began. Followers refuse reads.
//     Lease reads lose this guarantee if the leader is partitioned: its lease lasts up to two
//     election timeouts, and another node can lead and accept writes before it ends. No scenario
//     here partitions a node.
//   - WAL bytes and syncs come from the library's metrics.
//
// # Decisions
//
//   - Raft's own blank entries have nil data. Empty writes have empty, non-nil data, and protobuf
//     preserves the difference.
//
//   - The cluster starts from a snapshot at index 1 that lists the members. No node is ever sent a
//     snapshot, because only entries applied by all nodes are compacted. In a process of its own, a
//     leader goes by what its followers have acknowledged, and a follower by what it has applied.
//
//   - Raft 3.7 clones every proposed entry. The measurements include that cost.
//
// # Reading order
//
// main.go; cluster.go, the target; lifecycle.go; node.go, the driver; forward.go; appender.go;
// applier.go; reads.go; storage.go; network.go. words_3_6.go and words_3_7.go hold the differences
// between the versions.
package main
