// Package replica is one member of a Raft group as a passive object. Package engine runs it on real
// nodes, and engine/internal/simulation runs the same code under injected faults.
//
//	             Inbox: packets, requests of callers, results of background work
//	               |
//	now ---> Replica.Round ---> Work: answers, notices, peers to connect to, next deadline
//	           |   |   |
//	      consensus.Core          the protocol; only the replica steps it
//	      pipeline                Intake, CommitStage, StreamStage, Applier: the queues around it
//
// The caller owns everything that is not deterministic: the clock, goroutines, locks, contexts,
// files and callbacks. The same rounds therefore always have the same result, and a fault found by
// the simulator can be replayed.
//
// # Reading order
//
// The event loop:
//
//   - config.go: the settings, and the components that the caller supplies
//   - inbox.go, work.go: the input and output of a round
//   - common.go, connect.go: what all parts share, and which others each one uses
//   - replica.go, step.go, write.go: a round, a step of the core, and the step's write to the log
//   - timer.go, idle.go: deadlines, and the events that need no round
//   - status.go: the published leader and membership, and why the member can't serve
//   - state.go, errors.go: the getters for use between rounds, and the errors
//
// A write on the leader (package admission has the overview of queues and control loops):
//
//   - admitting.go, batchdelay.go: when writes are taken from the proposal queue
//   - uncommitted.go: the backlog that a group shows to the others on its host
//   - proposals.go, announcing.go, apply.go: from the log to the commit and the state machine
//   - handover.go: the writes that a leader serves before it gives up its leadership
//   - entrytime.go, entrytime_clock.go, entrytime_poll.go: when a leader writes the time, which
//     time it writes, and how it polls the voters' clocks
//
// A write on another member:
//
//   - upstream.go: the rules for all writes that are sent to the leader
//   - forwarding.go, forwarding_batch.go, forwarding_queue.go: blocking writes
//   - relay.go: asynchronous writes
//   - serving.go, refusal.go: the leader's side, and how it encodes the outcome
//   - queries.go: how a member learns that a write or its answer was lost
//   - traced.go: traces that continue on the leader
//
// Reads and other requests:
//
//   - reads.go: linearizable reads
//   - operations.go: a [Request] that takes several rounds is an operation
//   - barrier.go, bootstrap.go, change.go, caughtup.go, transfer.go, closing.go: one operation each
//
// Background work:
//
//   - members.go, moves.go, memberdata.go, removal.go: the membership, the members' addresses and
//     data, and this member's removal; package peers decides which nodes belong to the cluster
//   - control.go: the messages between peers that are not part of Raft
//   - level.go, versions.go: the protocol level, and the version of the state machine's rules
//   - records.go: recording results in the log
//   - withhold.go, compare.go, accept.go: what follows if they differ
//   - watch.go, applywatch.go: stalled disks, peers and state machines
//   - unreadable.go: frames that a leader can't read back for a peer
//   - invariants.go, invariants_on.go, invariants_off.go: the checks after each round
//
// # Paths that cross packages
//
//   - A write: engine/internal/live/write.go adds it to the proposal queue. In a later round,
//     proposals.go takes it from there, engine/consensus/replication_leader.go assigns its log ID,
//     and engine/consensus/commit.go commits it. apply.go gives it to the pipeline.Applier, which
//     also passes on the log's time.
//   - A read: engine/internal/live/read.go collects reads, reads.go makes one request for many, and
//     engine/consensus/read.go asks the quorum.
//   - A change of members: engine/membership.go has the edits, change.go waits for new voters, and
//     engine/consensus/change.go proposes it.
//   - An unreadable entry: unreadable.go sends the peer a snapshot instead,
//     engine/internal/snapshots/heal.go purges the entry, and wal/salvage.go deletes the damaged
//     file.
//
// # When results differ
//
// docs/design.md, "Records of results", says why nodes compare their results. The rules are:
//
//   - A member that differs withholds its state, and keeps voting. It offers no new version, since
//     a raised version would bar the previous program.
//   - The verdict is stored, because a state on disk is not replayed. It ends with a peer's state,
//     if the same record agrees after a restart, or with an acceptance in the log. That one entry
//     serves all nodes, their restarts and their replacements.
//   - Results count as varying by design only if two members with the leader's executable also
//     differ from each other, in entries that are new to them. Followers that agree with each other
//     may share a new rule, and nodes that begin a new rule at different entries differ anyway.
//   - gob is summed without its numbers for types, which depend on what else the process has
//     encoded.
//   - An empty member gets the snapshot, unless Keep is set and no version was retired. Today's
//     program may be unable to repeat what the first entries did.
package replica
