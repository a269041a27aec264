// Package peers decides which nodes a member may work with: whose packets it processes, whom it follows and votes for, and whose answers
// it counts. Node IDs and log IDs alone don't tell. Disks are lost, restored from older copies and mixed up, and clusters are created
// again under their old names.
//
//	           Registry                  which data directory belongs to a node ID; one for each process
//	               |
//	packet --> Table.Admit --> member    the rules for one group, and a row with all that is known of each peer
//	               |
//	           Member                    what follows: answers, errors for callers, steps of the protocol
//
// A member is a node in the membership of a group; only voters elect leaders and commit entries. A peer is any other node that connects.
//
// # Facts
//
// Nodes tell each other what they know about themselves, and what they remember of each other's runs. Each draws its own conclusions:
//
//	data directory   its incarnation, a random number             in the handshake of each connection
//	beginning        fingerprint of the cluster's first entry     with each request for a vote and its answer
//	history          digest of the log up to an entry             before each stream of entries, and when a comparison fails
//	run              its number, and how far it got               in greetings, after a start, a broken connection or a replaced log
//
// # Rules
//
// The code, and the bugs that the simulator must find, refer to these numbers. Rules 1 to 3, 5 and 6 refuse packets: see [Table.Admit]. "Disk" means data
// directory. A run begins when a node starts, or when a leader replaces entries in its log.
//
//  1. One ID, one disk. A node ID is bound to the data directory whose incarnation the membership has for it, or else to the first one that connected
//     with it. That is durable before anything from the node counts. A node that lost its disk returns under a new ID.
//  2. A group's only voter ignores nodes that it has never met as members, since no leader of its cluster can come from outside. If such a node has this
//     log with later entries, or remembers a later run of this disk, the disk is an old copy from when the voter was alone, so the voter stops.
//  3. One beginning. Clusters that began with different memberships or imported states ignore each other, even if their names are the same. If both began
//     with the same membership and one node holds only the first entry, that node takes the other's state.
//  4. A leader sends a member no entries or heartbeats until that member has reported its beginning.
//  5. Equal log IDs mean equal logs. Two nodes that hold the same entry with different digests have diverged. They ignore each other until one of the logs
//     is replaced. A node that ignores a packet for this reason answers with its digest. The sender then finds the difference, or replies with a digest
//     that shows that the logs match again. If a snapshot ends after a node's log, there is no digest to compare. Then each node ID that is in both
//     memberships must have the same disk (1), except in recovered clusters.
//  6. Committed entries stay. A node ignores a leader whose log contradicts an entry committed here.
//  7. A disk restored from an older copy is detected if a node that remembers more is running. Each run has a number. A leader knows what its members
//     have acknowledged. It stores how many committed entries each one holds when a connection ends, when its leadership ends, and every ten
//     seconds. So a copy that was made while its node ran goes unnoticed only if the node was not restarted between the copy and the restore, and
//     the leader crashed before it stored the later entries.
//  8. A node that lost entries has a floor: the last entry that it may once have acknowledged. Until its log reaches the floor, it can't lead, and it votes
//     only for candidates whose logs do. While a node that it has not heard may have later entries, it votes for nobody. The floor is stored, so all
//     that holds after a restart. See floor.go, and engine/consensus/floor.go.
//  9. The later recovery wins. If a cluster that lost its quorum was recovered twice, from different copies, nodes of the first recovery take the state of
//     the second. See engine/consensus/superseded.go.
//  10. A node is told that it was removed only by one that knows it as a former member, or whose log has just proved to be the same (5). It also concludes
//     that if so many hosts have left the group that the others can't elect a leader.
//
// # Situations
//
// One of three disks is restored from an older copy. A peer that remembers more tells the node (7). The node votes for nobody until a leader, or both other
// nodes, have told it where their logs end. The latest end is its floor (8). A leader then fills its log. No acknowledged write is lost if a node that
// remembers more is running.
//
// Two of three disks are restored, and the third node runs. The two set their floor to the end of the longest log, usually the third node's. They elect that
// node, and it fills their logs. Only writes that those two alone had acknowledged are lost.
//
// Two of three disks are restored, and the third node is down. If both copies are from one moment, nobody can tell, and the two go on from there. If one
// copy remembers a later run of the other node, that node votes for nobody until the third returns. Once the two have elected a leader, their log differs
// from the third node's, because every leader first writes an entry. The third node stays apart if it knows that its own later entries were committed (6), or
// if log IDs were used twice (5). Otherwise its later entries are overwritten, so copy its directory before you start it.
//
// All disks are restored to one moment. Nobody can tell. The cluster continues from there.
//
// A node of an earlier cluster with the same name appears. Members know its ID with another disk, and refuse the connection (1). Under an unknown ID, it is
// ignored if its cluster began differently (3). If it began with the same members, a voter may still vote for it, but refuses its entries and snapshots (5, 6).
// A witness can't compare entries. With its vote it sends the digest that it got from its leader, and a candidate with another digest ignores the vote.
// If it is the first to connect under the ID of a member that no other has met yet, that ID is bound to its disk (1). It still refuses the members, whose
// IDs it knows with other disks, so the machine needs an empty disk and a new ID.
//
// A node returns with an empty disk. It is refused under its old ID (1). If it was removed, a leader that has never met the old disk may add it again
// under that ID. Members that were down then refuse it, even as their leader, until another leader has sent them the new membership.
//
// A host removes a group and later joins it again. It votes as if it still had its old log (8), because entries may have been committed with its
// acknowledgement. Peers don't mistake the new, shorter log for an older copy, since greetings name the first run after the removal (7).
//
// # Reading order
//
//   - table.go: what is known of a peer; admit.go: the rules for packets
//   - registry.go, book.go: rule 1; beginning.go: 3 and 4; history.go: 5; greeting.go, run.go, floor.go: 7 and 8
//   - records.go: how all that is saved; locations.go: where peers are
package peers
