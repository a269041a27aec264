// Package safety is a part of the benchmark suite and not for programs: it checks that no
// acknowledged write was lost, repeated or altered on any replica: after each measurement, after
// fault injection, and in tests of upgrades.
//
//	clients                               replicas
//	[Book]: issued, acknowledged,         [Machine]: the state machine of the benchmark; its entries,
//	unknown and refused writes            their order, and a hash over all of them
//	      \                                   /
//	       +----------- [Check] -------------+
//	                       |
//	                   [Verdict]: ok; or what is wrong; or what could not be proven
//
// # What is checked
//
//   - Every replica applied entries in ascending order, none twice, and all ended at the same index.
//   - acknowledged <= applied <= acknowledged + unknown, on each replica.
//   - Each acknowledged write is found by its identity (client, serial), the first 16 bytes of its payload. No write is applied twice,
//     and none that was refused or never issued.
//   - The answers named the log ids at which the writes were applied: the sum of a strong mix of (log id, client, serial) over all answers
//     equals the sum over all applied entries. Writes of less than 16 bytes have no identity and are checked through that sum alone.
//   - The hash over (log id, payload) of all applied entries is equal on all replicas.
//   - With several Raft groups, all of this holds for each group and its clients, and no group has a write of another's client.
//
// # Histories
//
// During fault injection and upgrades, the state machine is a list, so that clients are told more: [Recorder] has their appends to it and the reads of its
// length, each with its outcome, and [History.Check] compares them with the lists of all nodes at the end.
//
//   - Each acknowledged append is there once, at the position that its client was told. That is the check above, by position in place of log id.
//   - A length or position is never below what any client was told before the call. Each client asks [History.Longest] first, so that the next look at
//     the list exposes a node that answers from an old state. A stale read may ignore what was told during the time that it may be old.
//   - Nodes with the same applied index have the same list. That of a node that is behind is a prefix of the others'.
//
// The first two make the history linearizable: positions order the appends, lengths place the reads between them, and no call comes before one that had
// ended when it began. Tests compare the findings with those of porcupine on small random histories, and make a small cluster commit each kind of violation.
// A history proves nothing if a node lacks something that another has, if nothing was acknowledged, or if more than a tenth of the appends have an unknown
// outcome.
//
// # Decisions
//
//   - "Lost" and "not proven" are different verdicts. If a run did not finish (unanswered writes, a stopped node), a replica that is behind
//     another has lost nothing, but the run is not ok either. An acknowledged write that no replica has is lost. A run without
//     acknowledged writes proves nothing.
//   - The writes of a client are kept as ranges of serials: a few bytes per client for a run of any length, and one comparison per write.
//   - With payloads below 16 bytes, an applied write with an unknown outcome looks like an acknowledged one. The verdict is then "not proven".
//     That happens only if a leader is lost during the run.
//   - The mix and the hash are not cryptographic: they find mistakes, not forgeries. The chance to miss a mistake is 2^-64.
//
// # Reading order
//
// identity.go, the identity of a write; serials.go, sets of serials; book.go and machine.go, the two sides; pace.go, a slow machine; encoding.go,
// snapshots, and machines of other processes and runs; check.go; history.go.
package safety
