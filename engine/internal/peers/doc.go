// Package peers decides which nodes a member may work with: whose packets it processes, whom it
// follows and votes for, and whose answers it counts. Node IDs and log IDs alone don't tell. Disks
// are lost, restored from older copies and mixed up, and clusters are created again under their old
// names.
//
//	                   Store                      package identity: what is durable; has the lock
//	                     |
//	packet --> Table.Admit --> Raft's message --> the core
//	                     '---> control message -> Table.HandleControl
//	                     |
//	                  Member                      what follows: messages, errors for callers, steps of the core
//
// The package is pure: time, the disk and the network come in through [Store] and [Member].
//
// A member is a node in the membership of a group; only voters elect leaders and commit entries. A
// peer is any other node that connects. "Disk" means data directory.
//
// # What nodes tell each other
//
// Each node reports facts about itself, and draws its own conclusions from those of others. Package
// control has the messages.
//
//	incarnation   a random number for its disk                    in the handshake of each connection
//	fingerprint   a hash of how its cluster began                 with each vote request and reply
//	digest        a checksum of its log up to an entry            before each stream of entries, and after a mismatch
//	epoch         the number of its boot, and how far it has got  in a Hello, after a start, a broken connection or a replaced log
//	level         the messages and formats that it understands    in an Announce, after a start or a broken connection
//
// # Rules
//
// The code, and the bugs that the simulator must find, refer to these numbers. Rules 1 to 3, 5 and
// 6 refuse packets; see admit.go.
//
//  1. One ID, one disk (trust.go). A node ID is bound to the disk whose incarnation the membership
//     has for it, or else to the first one that connected with it. That is durable before any
//     packet of the node counts. A node that lost its disk returns under a new ID.
//  2. A group's only voter ignores nodes that never were its members (trust.go), since no leader of
//     its cluster can come from outside. If such a node has this log with later entries, or
//     remembers a later epoch of this disk, then the disk is an old copy from when the voter was
//     alone. The voter stops.
//  3. One fingerprint (fingerprint.go). Clusters that began with different memberships or imported
//     states ignore each other, even if their names are the same. If both began with the same
//     membership, a node that holds only the first entry or an import takes the leader's state;
//     origins.go has the table. Different imports may have equal log IDs, so entries follow an
//     import only if their leader has reported the same fingerprint.
//  4. A leader sends a member no entries or heartbeats until that member has reported its
//     fingerprint (fingerprint.go).
//  5. Equal log IDs mean equal logs (digest.go). Two nodes that hold the same entry with different
//     digests have diverged. They ignore each other until one of the logs is replaced. A node
//     answers each packet that it ignores for this reason with its digest. The sender then finds
//     the difference too, or replies with a digest that shows that the logs match again. A peer
//     that only reports a new epoch stays suspect until a digest matches, or turns out to be
//     incomparable (suspect.go).
//  6. Committed entries stay (admit.go). A node ignores a leader whose log contradicts an entry
//     that is committed here.
//  7. A disk that was restored from an older copy is detected if a running node remembers more
//     about it (hello.go): a later epoch, or, as its leader, more entries. While a log changes, its
//     disk's epoch advances, and every member stores it (disk_epoch.go).
//  8. A node that knows it was rolled back counts in no quorum until all voters have reported,
//     also those that only a peer knows of (voters.go). It then follows no leader older than any that they know,
//     and votes only for a log that reaches the highest end, its floor (rollback.go). An entry that
//     a member reports as committed is a floor too (committed.go). Floors are stored, and an
//     operator can lift them. A log that contradicts the node's committed entries sets none
//     (abandoned.go). A host that learns of its loss in one group recovers in all its groups, even
//     those that it opens later (groups.go).
//     Without a membership, it votes only in a group that no other node had before (empty_copy.go).
//     A learner needs only a quorum that has a leader.
//     An only voter recovers only if another member leads or campaigns first (only_voter.go).
//  9. The later recovery wins (engine/consensus/superseded.go). If a cluster that lost its quorum
//     was recovered twice, from different copies, the nodes of the first recovery take the state of
//     the second.
//  10. A node is told that it was removed only by a peer that knows it as a former member, or whose
//     log has just proved to be the same (removal.go). It also concludes that if so many hosts have
//     left the group that the others can't elect a leader.
//  11. A message above [codec.LevelMin] goes only to peers that have announced its level
//     (level.go). A leader sends nothing to a member whose level is below that of the membership.
//  12. A lease counts only followers that have agreed to keep it, and a follower holds an early
//     election only if its leader has said that it has no lease (lease.go).
//  13. Any start may be a restore (start.go). A node counts in no quorum until the other voters have
//     answered its Hello. It then helps only a log as long as theirs. Each voter gets one turn.
//
// # Situations
//
// Rules 7, 8 and 13 promise that a committed entry is replaced only if a restored node reaches nobody
// who remembers more about it, and no voter that has the entry. Package search checks that. Log IDs
// don't repeat, since a term belongs to one process (engine/consensus/restore.go).
//
// Two of three disks are restored, and the third node runs. It tells them, and they elect it, since
// its log sets their floors.
//
// Two of three disks are restored to one moment, and the third node is down. Nobody can tell, so
// they go on. The third node then stays apart if it knows that its own later entries were committed
// (6), or if log IDs were used twice (5). If they restart beside it, they take its word for a new
// rollback until they find that its log contradicts theirs (8). If its log is longer, and it has
// purged the place, that takes its election or an operator.
//
// A node of an earlier cluster with the same name appears. Members know its ID with another disk,
// and refuse the connection (1). Under an unknown ID, it is ignored if its cluster began
// differently (3). If that began with the same members, a voter may still vote for the stray node,
// but refuses its entries and snapshots (5, 6). A witness can't compare entries. With its vote it
// sends the digest that it got from its leader, and a candidate with another digest ignores the
// vote. A new node that knows only the first two entries to be committed can't tell the two
// clusters apart, and takes the snapshot of either leader.
//
// The stray node may also be the first to connect under the ID of a member that nobody has met yet.
// That ID is then bound to the stray node's disk (1). The stray node refuses the members in turn,
// since it knows their IDs with other disks. Its machine needs an empty disk and a new ID.
//
// A node returns with an empty disk. It is refused under its old ID (1). If it was removed, a
// leader that has never met the old disk may add it again under that ID. Members that were down
// then refuse it, even as their leader, until another leader has sent them the new membership.
//
// A host removes a group and later joins it again. It votes as if it still had its old log (8),
// because entries may have been committed with its acknowledgement. Peers don't mistake the new,
// shorter log for an older copy, since its Hello names the first epoch after the removal (7).
//
// # Reading order
//
//   - table.go: the table, and what it knows about a peer; admit.go: the gate for all packets;
//     conflict.go: rejected peers
//   - the file of each rule, as named above
//   - invariants.go: what holds after every round, as the simulator checks it
//   - epoch.go and history.go: the arithmetic of epochs and digests
package peers
