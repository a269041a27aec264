package simulation

// Count is something that a run counts, to show how much it has exercised. It indexes
// [Result].Counts.
type Count uint8

const (
	// Leaders and memberships.

	CountLeaders       Count = iota // leaderships
	CountRestores                   // elections won by a node that had led before its start
	CountOutrun                     // terms led twice, although another node had entries of the first time
	CountTransfers                  // campaigns requested by a leader
	CountMeanwhile                  // proposals accepted while the target of a transfer caught up
	CountRises                      // campaigns of leaders above a learner's vote
	CountChanges                    // committed memberships, including the initial one
	CountRequests                   // administrative requests that take more than a step
	CountRemovals                   // nodes that learned of their removal
	CountSucceeded                  // lost members that a leader replaced by a new one at their address
	CountSlowElections              // leaders that were elected while syncs took longer than the election timeout
	CountRaises                     // memberships that raised the level of a cluster

	// The second ending.

	CountEndured         // groups whose core kept committing
	CountCoreTooSmall    // groups whose core needed another node, as the manual says
	CountFlappingLeaders // groups that were slow under a leader that needed links which came and went
	CountLastingDeaths   // lives that a crash loop has ended
	CountLastingHangs    // hosts that were frozen, or whose disk or state machines hung
	CountLastingLinks    // hosts with faulty links

	// Clients.

	CountEntries    // committed entries
	CountAcked      // successful proposals
	CountRetried    // proposals repeated because their outcome was unknown
	CountTwice      // repeated entries that were applied both times
	CountForwards   // forwarded proposals
	CountReads      // successful reads
	CountLeaseReads // those of them confirmed by a lease
	CountSessions   // opened sessions
	CountRepeats    // commands repeated in them
	CountExpired    // commands whose session was evicted
	CountOverloads  // checked overloads
	CountWithdrawn  // calls that left the queue for admission
	CountCrowded    // packets dropped by a node without room for them

	// Snapshots.

	CountSnapshots // snapshots taken by all nodes
	CountShipped   // started transfers
	CountPieces    // parts sent
	CountDrafted   // parts received of snapshots that were sent while they were written
	CountInstalls  // snapshots loaded into a running state machine
	CountSkips     // snapshots by which a node skipped committed entries
	CountReplaced  // imported states replaced by the cluster's

	// Logs.

	CountPurges         // purges of all nodes
	CountJumps          // logs replaced by snapshots
	CountCuts           // truncations
	CountMoved          // records rewritten to release an old file
	CountReclaimed      // released files
	CountBufferedStarts // starts of hosts whose logs write through the page cache
	CountDirectStarts   // the same, past the page cache
	CountTidwallStarts  // the same, with tidwall/wal

	// Damaged, full and restored disks.

	CountRefusals   // damaged logs that were not opened
	CountHealed     // damaged logs that a leader repaired while it ran
	CountRepairCuts // repairs that a crash interrupted
	CountRejoined   // repaired nodes that became members
	CountGaveWay    // older snapshots and damaged data that were deleted on a full disk
	CountPurgeWaits // purges for which a snapshot waited
	CountStrangers  // messages of nodes with another disk than before
	CountForeign    // times that a node considered another one part of another cluster
	CountToldBack   // nodes that were told that their disk is an older copy
	CountOutlasted  // acknowledged entries that restored disks of a quorum lost
	CountLifts      // floors that an operator lifted, because their nodes waited for lost ones

	// Groups on a host.

	CountReopened  // groups closed and opened again on a running host
	CountForgotten // groups removed from its log
	CountReturned  // groups that came back to it later

	// State machines.

	CountWithheld        // nodes that withheld their state because their results differed
	CountVaried          // reports of results that vary by design
	CountAccepted        // acceptances of differences
	CountUnsynced        // changes that state machines on disk lost at a restart
	CountAdopted         // states of other logs that they loaded
	CountSavedSessions   // closes after which all answers of sessions were in a snapshot
	CountOverlappedSyncs // syncs in the background during which entries were applied

	// Transports.

	CountStalls // leaders that were replaced because they could not replicate

	CountEnd // the number of counts
)
