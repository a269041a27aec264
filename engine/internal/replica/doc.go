// Package replica is one member of a Raft group as a passive object. Package engine runs it on real nodes, and
// engine/simulation runs the same code under injected faults.
//
//	             Inbox: packets, flushed writes, requests of callers, results of background work
//	               |
//	now ---> Replica.Round ---> Work: answers, notices, peers to connect to, deadline of the next round
//	           |   |   |
//	      consensus.Core          the protocol; only the replica steps it
//	      pipeline                Intake, CommitStage, StreamStage, Applier: the queues before and after it
//
// The caller owns everything that is not deterministic: the clock, goroutines, locks, contexts, files and callbacks.
// The same rounds therefore always have the same result, and a fault found by the simulator can be replayed.
//
// # Reading order
//
//   - replica.go, step.go: a round and a step; idle.go: what needs no round
//   - inbox.go, work.go: input and output
//   - status.go: what the member knows about its leader, its membership and its removal, and why it can't serve
//   - admitting.go, handover.go, proposals.go, batchdelay.go, entrytime.go, announcing.go, apply.go: the path of a write
//   - uncommitted.go: the backlog that a group shows to the others on its host
//   - reads.go: the path of a read
//   - operations.go: requests that take several steps, in change.go, caughtup.go, transfer.go, barrier.go and closing.go
//   - upstream.go, forwarding*.go, relay.go, serving.go, refusal.go: proposals sent to the leader
//   - members.go, moves.go, memberdata.go, removal.go, bootstrap.go: membership and addresses; package peers decides which nodes belong to it
//   - watch.go, applywatch.go: stalled disks, peers and state machines
//   - control.go, level.go, compare.go: what peers tell each other besides Raft's messages, comparing states with them
//   - write.go: what a step writes to the log
//   - invariants.go: the counts that are checked after each round
package replica
