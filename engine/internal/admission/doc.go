// Package admission decides how much a leader may append to its log, and how much a follower may
// forward to it. The package is pure: time comes in as an argument.
//
// An entry in the log must be applied even if its caller has given up. A long backlog there makes
// every write late, and retries keep it long. So a leader keeps only about [QueueTime] of work in
// its log. Other calls wait in the proposal queue, where giving up costs nothing, until the
// admission [Window] has free space. A window of a fixed size would not do: the same bytes are a
// millisecond of work for one state machine, and a minute for another.
//
// # The path of a write
//
//	caller --> (1) pool
//	             |
//	  .----------'
//	  |        the proposal queue
//	  |--- no wait, no shedding, an open window ----.
//	  |--> main wait list, (2) memory --------------+--> (3) admission window
//	  |      '--> postponed (under overload only) --|      |       |
//	  '--> bulk wait list, (2) memory --------------'      |       '--> on a follower: (4) leader,
//	                                                       |            then the leader's queue
//	  .--- (10) compression <-- (6) batch delay <-- (5) holds
//	  v
//	append --+--> (7) shared sync --> disk ----+--> commit --+--> Apply --> answer
//	         '--> (8) peer's window --> peers -'             '--> (9) followers apply
//
// A call first takes one of the permits of Config.CallsMax. In a wait list, it holds a
// [pipeline.Ticket]. The event loop passes the window's free space to the queue as a
// [pipeline.Allowance], by which the queue admits, postpones or refuses the call. If the caller
// gives up between admission and answer, the ticket leaves a [pipeline.Departure].
//
// # Where a write waits
//
// The code of each wait explains its rules and bounds, and the tests named here fail without it.
// estimates.md, in this folder, lists the estimates that steer the waits.
//
//  1. For earlier calls of its pool: engine/internal/client/pool_limit.go.
//     writes.TestBusyPoolLeavesRoomForOtherWriters, writes.TestPoolFillsALongPath,
//     writes.TestFullPoolRefusesEarly, client.TestLargeResultsLowerTheCallLimit.
//  2. For memory, since the queue copies its data: pipeline/memory.go. A blocking call waits
//     without a copy. An asynchronous call is refused unless it fits, and those that fit may pass a
//     waiting call by that call's own size.
//     pipeline.TestFullIntakeBlocksOrIsBusy, pipeline.TestCoverMakesSpace.
//  3. For an admission window. Each [Role] has a test, in the order of their constants:
//     writes.TestOverloadIsRefusedAndTheRestAnswered, writes.TestBulkWritesStartSmall,
//     replica.TestNoBatchesWhileTheFollowerShedsLoad, sites.TestAboveCapacityWithAsyncFollower,
//     writes.TestNoAdaptiveAdmission. For the share of bulk writes: pipeline.TestBulkGetsASixteenth.
//  4. For a leader: engine/internal/replica/upstream.go. A follower would otherwise fail its writes
//     during each election, and keep sending to a leader that is full. It pauses for half a
//     heartbeat interval after a leader's BusyError, but not after an OverloadError.
//     replica.TestProposalWaitsForTheConnectionToTheLeader, writes.TestPipelineIsBounded,
//     replica.TestFollowerKeepsToTheLimitOfAFullLeader.
//  5. For a hold on the leader, which stops even admitted writes: the wait reasons in
//     engine/internal/replica/admitting.go. The window bounds time, so two of them bound memory.
//     replica.TestWritesWaitForATransfer, replica.TestLeaderReadsItsLogBeforeItProposes,
//     replica.TestNoCommandPrecedesTheLevel, snapshots.TestEveryCallWithholdsTheState,
//     replica.TestAppendsStopAtTheLimitForMemory.
//  6. For other callers, to share a sync: engine/internal/replica/batchdelay.go.
//     replica.TestProposalsJoinTheCallersInFlight, replica.TestWaitsWithLateTimers,
//     replica.TestIndependentWritesDoNotWait.
//  7. For other groups, to share a sync: wal/gather.go. wal.TestGatheringBacksOff.
//  8. For a peer's window, or a slow link would hold a long queue: engine/consensus/window.go.
//     consensus.TestWindow, consensus.TestLateAcknowledgements.
//  9. On a follower, for the news of its commit: engine/internal/replica/announcing.go.
//     replica.TestCommitsAreAnnounced.
//  10. For the next round, with compression: engine/internal/replica/proposals.go.
//     replica.TestRoundCompressesABoundedAmount,
//     replica.TestSlowCompressionFailsNoWriteWhenTheLeaderLeaves.
//
// # Promises
//
//   - A window never stops all writes: an empty one admits a call of any size.
//   - Its target is at least 1.5 times the baseline latency. Unless a frame is late or a probe
//     runs, it holds enough to keep the pipeline full for that latency.
//   - The wait behind other groups on the host adds to the target, but is not multiplied as a round
//     trip is (admission.TestSharedWindowDoesNotTakeOthersForDistance).
//   - A full window shrinks once a frame takes 1.5 targets longer than the baseline latency, and
//     starts anew after a rest (admission.TestWindowFollowsChanges, which also covers the probes).
//   - It refuses nothing itself. Only load shedding does.
//
// # Load shedding
//
// A backlog alone is no overload, since its callers may have the time. The only evidence is wasted
// work: departures during lasting congestion (admission.TestOnlyWastedWorkIsOverload). A refusal is
// never evidence, or refusals would sustain themselves. Bulk writes leave no departure, nor does a
// call that bypassed the wait list, unless it set Proposal.Committed. The relay makes one for each
// sent write that misses its deadline.
//
// While load is shed, no blocking or cancelable call bypasses the wait list, even an empty one, and
// a forecast of each call's latency decides:
//
//   - A call whose deadline comes before its forecast answer is refused, on arrival or at
//     admission. A bulk write, a restore and a call that meets no backlog never are
//     (pipeline.TestForecastRefusesOnlyLateCalls).
//   - A caller may cancel long before its deadline, as when a server's client disconnects. A call
//     that would reach the age at which others canceled is postponed, and younger calls pass it. It
//     goes first once it outlasts that age, or if the pipeline would be idle. The age is only a
//     guess, so no blocking call is refused for it. An asynchronous call is, since it must keep its
//     order. For a forwarded call only its own node does this, because the leader doesn't know its
//     age (pipeline.TestLikelyHangUpsArePostponed).
//
// From the first waste until no call waits, a write with Proposal.Committed counts in the window
// until it is applied (admission.TestUnappliedWritesAreNoRest).
//
// CoDel refuses every call that has waited for a fixed time. After one pause, that would refuse
// workers whose normal wait is longer than that time, but shorter than their deadline.
//
// # Changing a rule
//
// The diff of the traces in testdata shows what a change does to each role. The modeled sites show
// whether that is better.
//
//	go test ./engine/internal/admission -run Traces -rewrite
//	go test ./engine/tests/sites -sites.dense
//
// # Reading order
//
//   - role.go: the parameters of each role.
//   - limits.go: the limits that no rule can cross.
//   - window.go: the frames in flight, and the size of the window.
//   - latency.go: the baseline latency, which is that of a write without a backlog.
//   - probe.go: how a window that stays full measures the baseline latency.
//   - meter.go and usual.go: the capacity, and the smoothed times of a commit.
//   - congestion.go and overload.go: the evidence of overload, and load shedding.
//   - sharing.go: bulk writes beside other groups on the same host.
package admission
