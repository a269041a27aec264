// Package join decides how nodes with empty directories form a cluster, exactly one, given only
// their addresses.
//
// # The rule
//
// A new node begins a cluster only with evidence that none exists. Its list, Config.Join, has an
// entry for each node, at least two and at least JoinExpect. The evidence is that a different new
// node answers at each entry. A node that is down, a member of a cluster and a name without a
// record are not evidence. Nor is an answer from this node alone, which may have lost its disk. A
// node with JoinExpect 0, such as a witness, answers, but joins later.
//
// The first membership, all nodes in the list, is decided as in single-decree Paxos ("Paxos Made
// Simple", L. Lamport, 2001), with new nodes as acceptors. Each node sends its whole [State] with
// every request and every answer, and adopts newer ballots and proposals by these rules:
//
//  1. A node with that evidence begins a ballot, if it is in its list, or in that of a node that
//     has asked it.
//  2. A node that hears of a higher ballot no longer takes part in any lower one.
//  3. Once all nodes in the list take part in its ballot, the node proposes a first membership to
//     them: the newest that any of them has accepted, or else themselves.
//  4. A node that hears of a proposal accepts it, unless it takes part in a higher ballot.
//  5. Once all these acceptors have accepted a proposal in the same ballot, it is decided. Each
//     node in it that sees this creates the cluster.
//
// A node sends only state that is on its disk; see [Formation.State].
//
// # Why there is only one cluster
//
// The first members are in the list. So while one of them has its data, whether it runs or not, an
// entry of the same list lacks the answer of a new node.
//
// Before a cluster exists, and while nodes have different lists, Paxos protects: two lists that
// share a node have an acceptor in common. Let a membership be decided in one ballot, and another
// one proposed in a higher ballot, the first such. The common node had accepted before it took part
// in the higher ballot, and said so when it did. So the proposer saw that membership, or a newer
// one, which is the same by the choice of the higher ballot: a contradiction.
//
// # Later groups of a host
//
// Each group follows the same rule, even if the hosts already share another group. A quorum of that
// group's members is no evidence: let A and B form a group while C is down, and let a new host
// replace A in the older group. While B is down, that host and C are a quorum that has never heard
// of the new group, and would form it again.
//
// Only a record that outlives such a replacement can prevent that, and the program can keep one in
// the older group's state. It names the first members there, and passes them to
// [Formation.SetFounders] on each host. Every founder then creates the same first membership. That
// names the founders' disks, so a later disk can't vote in it, and Raft's elections allow only one
// history. A founder that is named without its disk has no such proof; see [Formation.AsksFirst].
//
// A host from which a group was removed keeps a record of that in its log. It counts as a member
// without a leader, never as a new node.
//
// # Reading order
//
// state.go: what nodes tell each other and keep; formation.go: the rule; sim_test.go checks it
// under faults, and later_test.go searches the states of later groups.
package join
