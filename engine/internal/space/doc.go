// Package space decides which files give way when a disk is full. A snapshot is refused, or a node
// stops, only after all of them have, in this order:
//
//  1. Spare files: segments that the log keeps for reuse, and deleted snapshots whose space is
//     freed gradually.
//  2. Unreachable snapshots: the log no longer continues them, so no node can start from them.
//  3. Data that was set aside for inspection: the folders of a repair, and files that end in
//     .broken.
//  4. The kept log: older snapshots that it continues, and then its entries up to the newest
//     snapshot.
//  5. Unfinished snapshots, if it is the log that needs the space.
//
// Each call frees one thing, so that no more goes than is needed. Files on another volume stay. The
// order covers the groups that are not open too, since a host needs space before the program has
// opened them all.
//
// A purge must itself be written, so it can't help a log whose write has failed. The log therefore
// asks for that step early, while its disk is only nearly full; see [wal.Log.AskSnapshots].
package space
