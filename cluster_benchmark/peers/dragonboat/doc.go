// Command dragonboat benchmarks github.com/lni/dragonboat/v4, driven by the suite's clients. Target
// dragonboat-tan uses the log engine tan, and dragonboat-pebble the default one, pebble. Target
// dragonboat-pebble-state is dragonboat-tan with its state in a database. It is a separate module,
// which keeps its dependencies out of the engine's.
//
//	clients -> NodeHost.Propose, each on its own goroutine -> the shard's queue
//	               |
//	leader's step worker: append, send, save (tan or pebble: one sync a round)
//	               |            \-- TCP or channels --> followers' step workers: the same
//	             commit
//	               |
//	apply worker: the state machine, in batches -> RequestState -> clients
//
// # Configuration
//
// The library is tuned as an expert would tune it:
//
//   - Each group has three replicas, each in its own NodeHost. Clients propose on the leader's host
//     with the stateless NoOP session, and release each RequestState once they have its result.
//     With several groups, each NodeHost has a replica of every group, and the nodes take turns in
//     leading them.
//   - With writes at any node, clients propose on their own host. The library forwards the write,
//     and answers when that host has applied it. The soft settings ReceiveQueueLength and
//     SendQueueLength are then 8,192, with up to 16 groups. With thousands of clients, the leader's
//     default receive queue of 1,024 messages overflows. The library drops the excess and never
//     forwards a write again, so its client would wait for the whole timeout.
//   - The state machine is a concurrent one, which receives committed writes in batches.
//   - Each engine stage has one worker and the log has one shard. With one group, more workers
//     would only wake up and find nothing. With 16 groups on two processors, two or sixteen workers
//     took as much processor time for a write or more. With 256 groups, the default of sixteen
//     reached two thirds of the throughput.
//   - A full queue (ErrSystemBusy, at 2,048 writes not yet taken by the step worker) is back
//     pressure: the caller retries once another write's answer makes room.
//   - Callers with a deadline pass the time that they have left as the timeout, as SyncPropose
//     does, and ErrSystemBusy refuses their write. MaxInMemLogSize is off, its default: it is meant
//     to bound memory, and these backlogs are small.
//   - TCP uses the library's transport without TLS. In-process scenarios use its plugin that sends
//     encoded messages through channels; it has no transport that avoids encoding.
//   - Durable scenarios sync the log engine's files once per step worker round; messages to
//     followers leave before the leader's own sync. The library has no log without files, so
//     in-memory scenarios run the same log engine on its MemFS and still pay for encoding and
//     indexing.
//   - pebble has its default settings. tan's buffers are 4 MiB instead of 128 MiB; see storage.go.
//   - Snapshots run every 131,072 entries and keep 262,144 older entries, which bounds memory and
//     files. They are empty, because the state machine only checks entries.
//   - Ticks are 10 ms (RTTMillisecond), heartbeats 100 ms and election timeouts 1 to 2 s, with
//     CheckQuorum and PreVote: three nodes on two busy cores can meet these times. Quiescing, log
//     output and metrics are off.
//
// # Many groups
//
// tan keeps a log for each replica and syncs each separately, while pebble, the library's default,
// syncs once for all groups of a worker. With hundreds of groups, dragonboat-pebble is therefore
// the faster target, and the one to compare with. Above 16 groups, two settings change:
//
//   - Ticks are 100 ms, as in the examples of the library's Config, unless callers have a deadline.
//     Heartbeats and election timeouts stay the same.
//   - tan does not preallocate its files, which would take 64 MiB for each replica; see storage.go.
//
// # A state in pebble
//
// dragonboat-pebble-state stores each write in the database of millrace-pebble, with the same code
// and version of pebble: package state in ../events. It needs --store wal and one group.
//
//   - The state machine is an IOnDiskStateMachine. Update writes one batch with its last index and
//     leaves the sync to Sync, which the interface's documentation names as the way to higher
//     throughput.
//   - A snapshot runs every 262,144 entries and keeps 1,000,000 older ones, about as for
//     millrace-pebble with writes of 128 bytes. It holds only metadata. The library calls Sync for
//     it, and applies nothing until pebble has flushed its memtables.
//
// # Promises
//
//   - The library does not report an entry's term, so log IDs carry only its index, which
//     identifies one entry on all replicas.
//   - Log bytes and syncs are reported as 0: the library has no counters for them.
//
// # Decisions
//
//   - Clients use the library's own Propose instead of the engine's intake, because its queue is
//     made for callers that wait.
//   - One goroutine per node answers asynchronous writes, in the order in which they arrived.
//   - The length of the proposal queue and the number of connections are the library's defaults.
//   - Before each measurement, a linearizable read confirms that the leader is ready.
//
// # Reading order
//
// main.go; cluster.go, the nodes and their groups; node.go, a group's replica on a node;
// storage.go, the log; disk.go, the state in pebble; queues.go, the message queues.
package main
