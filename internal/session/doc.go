// Package session makes a command take effect once, however often it is proposed (Raft thesis 6.3).
// The session table is part of the replicated state: every node changes it by the same entries in
// the same order, and snapshots contain it.
//
//	client: open ------> entry 17: register 7e5f
//	        command 1 -> entry 20: 7e5f, serial 1, answered 0 -> new: applied, the answer is kept
//	        (no answer)
//	        command 1 -> entry 31: 7e5f, serial 1, answered 0 -> known: the answer of entry 20
//	        command 2 -> entry 35: 7e5f, serial 2, answered 1 -> new; answer 1 is dropped
//
// # Promises
//
//   - A command of a session takes effect at most once. A retry gets the stored answer or, if that
//     is no longer stored, an [contract.AppliedError] with the log ID.
//   - Other data under a used serial gets a [contract.SerialReusedError]. A snapshot keeps that
//     promise only for the commands that were applied at [DigestLevel]. Neither that error nor a
//     retry has an effect, so replicas that can't tell them apart still have the same state.
//   - A session that was closed or evicted is unknown from then on: its commands get an
//     [contract.SessionExpiredError] and have no effect, including retries. The table doesn't
//     remember its ID, so a client must never propose two registrations with one ID. A late one
//     would revive the session.
//   - The same entries in the same order produce the same table, regardless of batches. It depends
//     on no clock and no map order. The log alone decides which session is evicted, and the entry
//     that registers a session says how many there may be.
//   - The group's time is a session, too, and the only one that is never evicted; see [Clock].
//   - A table is bounded. The latest registration limits the number of sessions. A session has at
//     most [WindowMax] commands, and its own registration limits the bytes of their answers. Beyond
//     that, the answers of the lowest serials are dropped.
//
// # Reading order
//
// entry.go has the log entries, table.go applies them, and ring.go orders sessions for eviction.
// digest.go tells retries from other commands, and clock.go has the group's time. share.go writes
// a table into a snapshot, and encode.go reads it.
package session
