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
//   - Every replica applied entries in ascending order, none twice, and all ended at the same
//     index.
//   - acknowledged <= applied <= acknowledged + unknown, on each replica.
//   - Each acknowledged write is found by its identity (client, serial), the first 16 bytes of its
//     payload. No write is applied twice, and none that was refused or never issued.
//   - Each answer has the log ID at which its write was applied. To check this, hashes of (log ID,
//     client, serial) are summed over all answers and over all applied entries, and the sums must
//     match. Writes of less than 16 bytes have no identity, so only their log IDs go into the sums.
//   - The hash over (log id, payload) of all applied entries is equal on all replicas.
//   - With several Raft groups, all of this holds for each group and its clients, and no group has
//     applied a write from another group's client.
//
// # Histories
//
// During fault injection and upgrades, the state machine is an append-only list, so that answers
// reveal more about its state. A [Recorder] records a client's appends and its reads of the list's
// length, with their outcomes. At the end, [History.Check] compares them with the lists of all
// nodes.
//
//   - Each acknowledged append is in the list exactly once, at the position returned to its client.
//     This is the check above, with positions instead of log IDs.
//   - A call never returns a length or position below one that any client received before the call
//     began. Clients note [History.Longest] before each call, which exposes a node that answers
//     from outdated state. A stale read may miss results that are newer than its staleness bound.
//   - Nodes with the same applied index have the same list. A lagging node's list is a prefix of
//     the others.
//
// The first two checks imply linearizability: positions order the appends, lengths place the reads
// between them, and no call is ordered before one that finished before it began. Tests compare the
// checker with porcupine on small random histories, and provoke each kind of violation in a small
// cluster. A history is inconclusive if a node still lags at the end, if nothing was acknowledged,
// or if more than a tenth of the appends have an unknown outcome.
//
// # Decisions
//
//   - "Lost" and "not proven" are different verdicts. If a run did not finish (unanswered writes, a
//     stopped node), a replica that is behind another has lost nothing, but the run is not ok
//     either. An acknowledged write that no replica has is lost. A run without acknowledged writes
//     proves nothing.
//   - The writes of a client are kept as ranges of serials: a few bytes per client for a run of any
//     length, and one comparison per write.
//   - With payloads below 16 bytes, an applied write with an unknown outcome looks like an
//     acknowledged one. The verdict is then "not proven". That happens only if a leader is lost
//     during the run.
//   - The mix and the hash are not cryptographic: they find mistakes, not forgeries. The chance to
//     miss a mistake is 2^-64.
//
// # Reading order
//
// identity.go (how writes are identified); serials.go (sets of serial numbers); book.go (the
// client's record); machine.go (the replica's record); pace.go (throttling); encoding.go
// (snapshots, sending state between processes, and starting a run); check.go; history.go;
// workload.go (a user's state machine under the check); stopwatch.go (the time in Apply).
package safety
