// Package snapshot is not for programs, apart from the types and errors that package engine passes
// on. It stores the snapshots of a Raft group. A snapshot is a file with the state of the state
// machine, the client sessions and the membership at one log ID, verified by checksums.
//
//	state machine --WriteTo--> Writer ---+             +--> Reader --> state machine
//	                                     +--> Store ---+--> Raw -----> peer
//	leader --------chunks----> Receiver -+             +--> Export --> directory of the user
//
// See the package example for writing and reading a snapshot.
//
// # File format
//
//	+--------+----------+----------+-----+-------+-------+-----+--------+
//	| header | sessions | sessions | ... | state | state | ... | footer |
//	+--------+----------+----------+-----+-------+-------+-----+--------+
//
//	header    magic, format version, cluster, group, log ID and membership, sizes, CRC32C
//	chunks    kind, compression, sizes, CRC32C, data; all but the last of a kind are full
//	footer    magic, sizes, SHA-256 of everything before it, CRC32C
//
// Integers are little endian; format.go has the exact layout. State machines that persist their own
// state use a file without state chunks.
//
// A snapshot is identified by its last log ID, its size and its hash. Nodes transfer the file
// unchanged, so a receiver can pass it on. A transfer may begin while the file is still a [Draft],
// whose size and hash are unknown; see [Store.ReceiveDraft].
//
// # Files in the directory
//
//	<index>-<term>-<node>-<hash>.snapshot       a complete and durable snapshot
//	<index>-<term>-<node>-<size>-<hash>.part    an interrupted transfer that can continue; at most one
//	<number>.TEMP                               unfinished, a received draft, or being deleted; removed by Open
//	<snapshot>.<number>.broken                  a damaged snapshot, kept for inspection
//
// Do not read these files while the store is open, because deleted snapshots are truncated step by
// step. Use [Store.Export] for a copy.
//
// # Guarantees
//
//   - Crashes: a file with a final name is complete and durable. It is written under a temporary
//     name, synced, renamed, and the directory synced. A crash at any time leaves the old
//     snapshots, with or without the new one.
//   - Integrity: readers verify each chunk before they return its data, and return [io.EOF] only
//     after the hash of the whole file matched, then or when this store received or first read it.
//     Open verifies headers and footers; [Store.Verify] verifies everything.
//   - Memory: readers, writers and receivers hold a few chunks, however large the state. Only the
//     sessions are read as a whole. All sizes are checked before memory is allocated.
//   - Housekeeping: a file that the system refuses to delete, or to rename as damaged, causes a
//     warning and is no longer used. The store tries again with each new snapshot, and at Close and
//     Open.
//   - Errors: a failed write, for example on a full disk, leaves no file behind and does not affect
//     existing snapshots.
//   - Full disks: a snapshot leaves some room to the log on the same disk, and gives way when the
//     log needs more; see unfinished.go.
//   - File descriptors: if the process has none left, calls wait for one until the store is closed.
//     Open does not wait. Calls wait in the same way to open or shorten a file that another program
//     holds on Windows.
//   - Retention: a snapshot that is being read or sent is not deleted.
//
// # Reading the code
//
// format.go has the layout, walk.go verifies a file element by element. Then names.go, store.go,
// unfinished.go, writer.go, reader.go, receiver.go with resume.go, draft.go, free.go, closed.go,
// export.go, past.go, initial.go.
package snapshot
