// Package consensus implements the Raft protocol for one group on one node as a pure function.
// [Core.Step] takes the time and one event. It returns what to write, what to send, what is
// committed, and when to call it again. The package uses no goroutine, lock, clock, disk or
// network, so a run is a function of its seed and inputs. It never sees the bytes of log frames,
// only their descriptions ([codec.FrameMeta]).
//
//	          Input                                    Output
//	proposal ------.                              .---> Write       one write to the log, numbered Seq
//	message --------|      .----------------.     |---> Now         messages that may leave at once
//	flushed(Seq) ---+----> |   Core.Step    | ----+---> AfterFlush  messages that wait until Seq is durable
//	peer down ------|      '----------------'     |---> Commit      entries that may be applied
//	snapshot -------|     vote, log descriptions,  |---> Reads, Snapshots, Install   confirmed; to send; to restore
//	other requests -'      membership, commit,     |---> Refused     with the reason
//	                       peers' progress         |---> Events      elections, roles, transfers, memberships
//	                                               '---> Deadline   call Step again by then
//
// # Use
//
//	core, err := consensus.New(config, logState, now)
//	for {
//		core.Step(now, &input, &output) // input: the next event, or InputTick at output.Deadline
//		if output.Fatal != nil {
//			return output.Fatal
//		}
//		send(output.Now)
//		if output.Write.Seq != 0 {
//			save(output.Write)       // make it durable
//			send(output.AfterFlush)  // only then; the next input is InputFlushed with this Seq
//		}
//		apply(output.Commit)
//	}
//
// example_test.go is a complete program with three nodes.
//
// The caller must carry out writes in the order of Seq, each as a unit, and report them with
// [InputFlushed], one by one or several at once. [Core.Flush] does so without a step where nothing
// follows from it. The log state passed to [New] must be durable, and so must a snapshot before
// [InputSnapshot] or [InputInstall] reports it. A [Send] with a frame refers to the log as of that
// step. The state machine starts from [codec.LogState].Snapshot, and applies nothing while
// [Status].WantsSnapshot is set. The caller creates and transfers snapshot files itself.
//
// # Guarantees
//
// Messages may be lost, delayed, repeated and reordered, nodes may pause, and a crash may lose
// every write that was not reported as flushed. Then:
//
//   - At most one node leads under a leader id (term, node), and only in one of its lives. With one
//     leader per term, at most one node leads in a term.
//   - Two logs with the same log id are identical up to it.
//   - A committed entry is in the log of every later leader, at the same index, and is never
//     truncated.
//   - No message depends on state that is not durable: requested and granted votes, followed
//     leaders, acknowledged entries.
//   - Commit never decreases within a life. After a restart it is between the log's base and its
//     end.
//   - Installing a snapshot never takes the state back, and the log continues after it without a
//     gap.
//   - A confirmed read sees every entry that was committed before the read was requested. For reads
//     by lease this requires that clocks stay within [Config].ClockDriftMax.
//   - No message makes Step panic. Messages that no correct peer sends are dropped and counted
//     ([Status].Malformed). A message that proves a violation of these guarantees ends in
//     [Output].Fatal.
//
// A panic that starts with "BUG:" is a fault of this package or its caller. Raft trusts its voters:
// a malicious one can stop or fork a group.
//
// # Order of reading
//
//	types.go                 inputs and outputs
//	core.go, dispatch.go     New, Step, and the tables that map role and input or message to a handler
//	election.go, prevote.go  timeouts, campaigns, votes, pre-votes (thesis 3.4, 3.6, 9.6)
//	early_campaign.go        campaigns without a timeout: of a former leader, and in a new cluster
//	turn.go                  how long one node may hold up the others
//	slow_election.go         elections while syncs take longer than the timeouts
//	lease.go                 leases, check-quorum, leaders with a hanging disk (4.2.3, 6.2)
//	replication_leader.go, replication_follower.go   streams and answers; consistency check, truncation, acks (3.5)
//	base.go, start.go, purge.go                      where a log begins, loading it, removing entries (5.1)
//	snapshot_leader.go, snapshot_follower.go         snapshots for peers that lack purged entries (5.1, 5.3)
//	read.go, read_asked.go, lease_read.go            reads by read index, forwarded to the leader, by lease (6.4)
//	heartbeat.go, probe.go, progress.go, window.go   heartbeats, finding the match, a peer's progress and window
//	commit.go, quorum.go, quorum_proof.go            counting (3.6.2), quorum systems, checking that quorums intersect
//	initialize.go, change.go, witness.go             the first membership, changes (4), members without entries
//	transfer.go, restore.go, switches.go             transferring leadership (3.10), returning after a start, runtime switches
//	apply.go                 leaders whose state machine is behind
//	floor.go, superseded.go                          disks restored from an older copy, members that return, clusters recovered twice
//	log.go, frames.go        the log without its bytes; ring.go: a queue
//	invariants.go            checked after every step (all of them with the build tag "invariants")
//	status.go, refuse.go, errors.go                  inspection, refused requests, errors
//
// testdata contains traces of whole scenarios. paper_test.go follows the sections of the
// dissertation. Package engine/internal/simulation runs whole clusters under faults.
//
// Votes are openraft's (term, node, committed), compared by [codec.Vote.Covers] in the vote mode of
// the membership.
package consensus
