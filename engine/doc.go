// Package engine embeds a Raft node in a program: it replicates the program's state machine over
// several processes, with its own write-ahead log and network.
//
// Implement a [StateMachine], and open a node with the same configuration on each machine. The
// nodes find each other and form a cluster:
//
//	node, err := engine.Open(engine.Config{
//		ClusterID:  "orders",
//		Dir:        "data",
//		Listen:     ":7001",
//		Join:       []string{"node-1:7001", "node-2:7001", "node-3:7001"},
//		JoinExpect: 3,
//		TLS:        certificates, // or Insecure: true
//		Logger:     slog.Default(),
//	}, stateMachine)
//
// Then write and read on any node:
//
//	pool := engine.NewSessionPool(node)
//	result, err := pool.Do(ctx, command)
//	_, err = node.EnsureLinearizable(ctx) // the state machine now has every earlier write
//
// Most programs need only these names:
//
//   - [StateMachine] is the program's state. It applies each committed [Entry] and returns a
//     [Result].
//   - [Config] has the cluster's name, the data directory and the addresses.
//   - [Open] starts a node and returns its handle, a [Raft]. The state loads in the background.
//   - [Raft.WaitLeader] waits until the cluster has a leader.
//   - [SessionPool.Do] writes on any node, and returns the state machine's result. It retries
//     across leader changes, and no write takes effect twice.
//   - [Raft.EnsureLinearizable] makes the next read on this node see every earlier write.
//   - [FateOf] says whether a failed write may still take effect, and [ClassOf] what to do about an
//     error: retry, ask the leader, or give up.
//   - [Snapshotter] is a state machine that can be saved. Without it, the log grows forever.
//   - [Raft.Close] stops the node. Stop your server first, and then close the pool.
//
// Package engine/storagetest tests a state machine against its rules. The events and most errors are
// declared in package [contract], which is codec/contract in this module. Read their fields there; this
// package has the same names for them.
//
// A server usually needs three more. [Config].CallsMax limits the calls that wait in an overloaded
// node, [Raft.WaitApplied] lets a client read its own writes on any node, and [SnapshotFunc] turns
// a function into a snapshot.
//
// To run a single node, or to manage the members yourself, leave Join unset and see
// [Raft.Initialize].
//
// The repository has a complete program in examples/embed, and a manual:
//
//   - docs/guide.md builds a first program.
//   - docs/writes.md covers writes, reads and errors, and docs/state.md the state machine.
//   - docs/overload.md shows how to protect a server from overload.
//   - docs/deployment.md says which fields of [Config] matter, and covers disks, memory and networks.
//   - docs/security.md covers certificates and tokens.
//   - docs/operations.md explains how to operate a cluster with the command engine/millrace.
//   - docs/backup.md covers backups and restores.
//   - docs/groups.md shows how to run several groups on a [Host].
//   - docs/compatibility.md covers upgrades.
//   - docs/design.md explains how the protocol differs from the Raft paper.
//
// Most functions have an example among the tests, such as ExampleRaft_ProposeOnce in
// example_session_test.go.
//
// # Choosing a write call
//
// [SessionPool.Do] is the usual choice. It works on any node, retries across leader changes, and no
// write takes effect twice. It manages each [Session] for you.
//
// These calls work on any node, with [Proposal].Forward or a session opened with [Forwarding]:
//
//   - [Raft.Submit] makes one attempt, and waits until the entry is applied. Use it for the options
//     of a [Proposal], or for writes that may safely take effect twice.
//   - [Raft.SubmitAsync] calls a function instead. Use it with hundreds of writes in flight, as in
//     a pipelining server or an import. A leader's failure can leave all their outcomes
//     unknown.
//
// [Raft.ProposeOnce] always forwards. Use it if remote clients number and retry their own commands.
//
// The other calls work only on the leader:
//
//   - [Raft.Propose] is Submit without options.
//   - Submit and SubmitAsync with [Proposal].Bulk let other writes go first.
//   - [Raft.ProposeBatch] writes several entries and waits for all. It is not atomic.
//
// The fastest way to write is to put several commands in one entry, which Apply splits.
// "Writing a lot" in docs/writes.md compares the ways.
//
// With any call, a write whose context has ended may still take effect later. "After a timeout" in
// docs/writes.md shows how to go on without writing twice.
//
// # Guarantees
//
//   - A write returns a result only after a quorum has flushed its entry to disk, and this node has
//     applied it. For a forwarded write, the leader has applied it.
//   - Votes and acknowledgements are sent only after they are durable. A leader sends entries while
//     it is still writing them to its own disk (Raft thesis 10.2.1), and a quorum of other nodes
//     can commit them before that disk has finished.
//   - Every accepted write gets exactly one response. If its outcome is unknown, the response is an
//     [UnknownError].
//   - The writes of one goroutine keep their order, whichever calls it uses, except that later
//     writes may overtake one with [Proposal].Bulk.
//   - A command of a [Session] takes effect at most once, whichever nodes it is sent to, including
//     after restarts and snapshots. A retried command gets the original result, or an error that
//     says what is known.
//   - If its log or state machine fails, a node stops and acknowledges nothing that may not be on
//     disk.
//   - Every queue is bounded in bytes, by a field of [Config].
//   - [Raft.ChangeMembership] returns once the new membership is committed and applied here. A new
//     voter's backlog can't delay commits: it remains a learner until that takes about a heartbeat
//     interval, or no longer shrinks. A quorum that needs a slow voter still commits at its pace.
//   - A leadership transfer loses no accepted write: the next leader commits what is in the log,
//     and a write that was still waiting is rejected with an error that names that leader.
//
// # Goroutine leak checks
//
// Importing this package starts four idle goroutines, in the global pools of gnet and ants. They
// are left running, since the program may use those pools too. Pass these options to goleak:
//
//	goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).purgeStaleWorkers")
//	goleak.IgnoreAnyFunction("github.com/panjf2000/ants/v2.(*poolCommon).ticktock")
package engine
