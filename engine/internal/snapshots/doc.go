// Package snapshots takes, keeps, sends and installs the snapshots of one group on one node, and
// purges the log before them.
//
//	Applier -- Capture --> a job -- file --> snapshot.Store <-- file -- shipment.Receiver <== leader's chunks
//	                                              |    |
//	              Restore (start, install) <------'    '--> shipment.Sender, one per peer ==> a peer that lacks purged entries
//
// [Group] acts in the rounds of its member; see package replica. It starts no goroutine and reads
// no clock. Work that waits for a disk or for time runs in [Env]: on goroutines in package engine,
// as events in the simulator. Its results arrive with the next round.
//
// The group holds what all jobs share, such as the store and the newest snapshot. Each job has a
// struct with its own state and methods: [creating], [loading], [sending], [receiving], [skipping]
// and [keeping].
//
// # Reading order
//
//   - group.go, env.go: the type and what it runs on
//   - start.go: opening the files and choosing the snapshot to start from
//   - load.go: restoring the state machine from a snapshot, at the start and after an install
//   - progress.go: the log records of a long start
//   - policy.go, logtotals.go: when to take a snapshot and what to purge
//   - ratio.go: the log line for a peer that needs a snapshot because of [Keep].Ratio
//   - create.go: taking one; last.go: the one at a close; purge.go: purging, and how much is kept
//     for peers
//   - keep.go: how much is kept for a member that is away
//   - initial.go: the state with which a state machine is opened
//   - space.go: what the group gives up on a full disk, for package space
//   - skip.go: skipping entries before a slow state machine lets them fill the disk
//   - heal.go: purging entries that the log can't read, and replacing unreadable snapshots
//   - limits.go: what the groups of a host share, with package slots
//   - send.go, receive.go: sending and receiving; draft.go: sending a snapshot while it is written
//   - heldback.go: the log line for a transfer that the default rate slows down
//   - unblock.go: sending the log before the state, if no snapshot can be taken without the peer
//   - entry.go, collect.go, restore.go: states that are restored into a running cluster through the
//     log
//   - state.go: progress for status and metrics
//
// The core asks for a transfer (engine/consensus/snapshot_leader.go) if a follower needs purged
// entries, has lost its own snapshot, or applies too slowly. send.go then chooses the newest
// snapshot, and package shipment sends it in pieces.
package snapshots
