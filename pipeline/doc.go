// Package pipeline is a part of the engine and not for programs. It implements the
// stages that a proposal passes through in a node, and the hand-offs between them.
//
//	callers                the group's loop (package engine)               applier's goroutine
//	   |  Propose             |                                                    |
//	   v                      |                                                    |
//	[Intake] -- batches ----->| Step -> log ids                                    |
//	   each entry is encoded  |  |                                                 |
//	   once, on its way in    |  +--> [CommitStage] --> Log: append, one sync      |
//	                          |  |      holds packets until the disk is synced     |
//	                          |  +--> [StreamStage] --> Transport: peers' streams  |
//	                          |         waits for frames that are no longer cached |
//	                          | commit                                             |
//	                          +-- frames, batches ---------------------------> [Applier]
//	callers <---------------- results, one wake-up each --------------------- StateMachine
//
// [Intake] is the proposal queue. Package engine/internal/admission lists where writes wait.
//
// # Promises
//
//   - Stages pass batches: a stage that becomes free takes everything that is waiting. Only a
//     leader may let the proposal queue collect more before it takes from it ([Intake.Await]).
//   - [Intake.Propose] copies an entry's bytes once, into the buffer that becomes the frame. After
//     that nothing is encoded or allocated per entry. The state machine gets a copy of the frame's
//     body, and callers get copies of its results.
//   - The writes of a goroutine keep their order, unless [Proposal].Bulk lets later ones overtake
//     them.
//   - A call that is withdrawn or refused before its admission is never appended.
//   - Every accepted proposal is answered exactly once: with a result, with an error that
//     guarantees it had no effect, or with an [contract.UnknownError].
//   - A command of a client session is applied once, however often it appears in the log; see
//     package session. The session table is part of the state: snapshots contain it.
//   - [Applier.Capture] captures the state as of exactly one entry, with its membership and
//     sessions.
//   - Every queue is bounded in bytes. A full proposal queue blocks the caller until its context
//     ends, or returns [contract.ErrBusy].
//
// # Order in the proposal queue
//
// Calls wait in order of arrival, whether they block, take a callback or come from a peer. There
// are two exceptions:
//
//   - A write with [Proposal].Bulk has its own wait list and a smaller window. It passes no earlier
//     call, and gets the capacity that later calls don't use, but at least a sixteenth.
//   - A blocking call may be passed, since its goroutine makes no later call meanwhile. Calls of
//     another kind pass it, so that entries of one kind share a frame. Any call passes it while it
//     is postponed or waits for memory.
//
// If blocking calls could pass asynchronous ones, a goroutine's last write would land before its
// earlier ones, and old writes would land on top of a restored state. If the newest call went first
// under overload, old calls would starve even if they had the time.
//
// A call may give up while it is in a wait list, but not after its admission. [Intake.End] fails
// all calls that still wait. A request that must follow earlier writes, such as a leadership
// transfer, takes a [Mark].
//
// # Hand-offs
//
// A write on the leader passes between goroutines nine times. All writes of a batch share these
// hand-offs except the last, which a proposal with a callback does not need.
//
//	leader   caller -1-> loop                              reader -7-> loop -8-> applier -9-> caller
//	                      |                                   ^
//	                      2 network                   network 6
//	                      v                                   |
//	follower           reader -3-> loop -4-> log writer -5-> loop
//
// The leader's own sync runs meanwhile, and takes up to two more. A loop writes to the socket
// itself, unless it has much to send or the connection is busy; that adds one.
//
// Most hand-offs are cheap, since Go runs a woken goroutine next on the processor that woke it.
// While all processors compute, these can each wait for a time slice: the two hand-offs through the
// network, a sync through io_uring or one that lost its processor, and the leader's yield to
// callers that are about to propose. Waking hundreds of callers takes several slices, because Go
// resumes a preempted goroutine after at most 61 others.
//
// # With many cores
//
// The lock of the proposal queue, the loop, the log's writer and the applier each run on one core
// at a time, so the slowest of them bounds a group's rate. For small writes that is the
// applier, which also wakes the callers or runs their callbacks. For forwarded writes it is each
// follower's loop. A host has one log writer, and one stream to each peer, for all its groups.
// Compression is spread over the cores; see helpers.go.
//
// "Sizing" in docs/deployment.md projects a group's limit from each part's share of a CPU profile:
//
//	./bench.sh run one-in-flight --processes --connections 0 --gomaxprocs 1 --stages off \
//		--out /dev/shm/millrace --cpuprofile DIR --clients 2048
//
// Add --sessions or --write-at follower for the other blocking calls. For callbacks, use --clients
// 256 --inflight 16, and for batches --clients 64 --batch 256.
//
// # Ownership
//
// All callers and the loop share an [Intake], under a lock that is held while one entry is copied.
// [CommitStage] and [StreamStage] belong to the loop. The [Applier] has a goroutine, started by
// [NewApplier] and ended by [Applier.Close]; only that goroutine calls the state machine and the
// callers' functions. [Batch.Seal] may start short-lived goroutines that compress the batches taken
// with it. The receiver of a capture writes its source, or waits for its sync, on a goroutine of
// its own.
//
// # Reading order
//
//   - collector.go and errors.go: an interface for the engine, and errors
//   - call.go, batch.go, buffers.go and filling.go: proposals and batches
//   - intake.go: the proposal queue; enter.go: how calls enter it; queue.go: its wait lists;
//     admit.go: how calls are admitted; memory.go: its memory limit; forward.go: forwarded batches
//   - helpers.go: compression on several cores; stage.go: tracing
//   - commit.go and stream.go: the stages before the log and the transport
//   - applier.go with unpacked.go: the queue of committed entries; apply.go, copies.go and
//     pace.go: applying them; cell.go and progress.go: publishing the applied index
//   - capture.go with sessions.go, statewriter.go, sync.go and try.go: snapshots; compare.go,
//     record.go and gob.go: comparing states; verdict.go: what follows from a difference
//   - versions.go: versions of a state machine's rules
package pipeline
