// Package target is a part of the benchmark suite and not for programs: it has the targets of a
// measurement: a cluster of this engine, and the ceilings, which show what the machine allows
// without Raft.
//
//	millrace          clients -> Intake -> leader's loop -> WALs and networks of all nodes -> quorum -> answers
//	ceiling-handoff   clients -> Intake -> one goroutine ---------------------------------------------> answers
//	ceiling-wake      clients -> a list -> one goroutine ---------------------------------------------> answers
//	ceiling-disk      clients -> Intake -> one goroutine -> a file per node, write + fdatasync -> quorum -> answers
//	ceiling-net       clients -> Intake -> one goroutine -> loopback TCP -> another goroutine -> back ---> answers
//
// # Promises
//
//   - All targets have the same clients, and all but ceiling-wake the same [pipeline.Intake], with
//     the same wake-up of each client and the same runtime.Gosched before the intake is drained.
//     They differ only in between.
//   - Close answers all clients and leaves no goroutine and no file.
//   - An event ([Eventful]) restores the cluster at the end of the measured time. One that did not
//     happen is an error. Events are the same wherever nodes run: [Play] directs a [Cast], and an
//     [Actor] performs the steps beside its node.
//   - With several groups each node is an [engine.Host], and the leaders are spread over the nodes
//     before [Open] returns.
//
// # Decisions
//
//   - ceiling-disk takes the next batch when a majority has the one before, and a file that lags
//     writes everything that waits at once. Passing on smaller batches is slower, since clients are
//     then woken in small groups.
//   - ceiling-wake is the best of many variants: a channel that each client keeps, and a list under
//     a lock. Coroutines and polling clients can be faster, but no engine that waits for a disk or
//     a quorum can work like that.
//   - A leader in this process is killed by closing its node without time to answer or to transfer
//     its leadership.
//   - A slow follower has a slow disk: each sync takes 100 ms longer. A log in memory has no
//     goroutine of its own, so there the whole node waits.
//   - Logs are in the state that they reach after a while in use: 64 MiB of files exist before the
//     first write, and regular snapshots let purged files be reused. Otherwise the first seconds
//     would measure how fast the file system creates files.
//   - For the snapshot event, snapshots have 64 MiB beside the benchmark's own small state. All
//     logs are purged up to them before a learner joins, so that it receives the snapshot and not
//     the entries.
//
// # Reading order
//
// target.go, the interfaces; ceiling.go, wake.go; node.go; cluster.go, with log.go, stages.go and
// follower.go; groups.go; event.go; actor.go, which performs the steps of events; stall.go;
// busy.go; errors.go.
package target
