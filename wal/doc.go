// Package wal is the write-ahead log of a node. All Raft groups of a process share one log, so that
// one sync makes the waiting writes of all groups durable.
//
//	group 1 --Submit--+
//	group 2 --Submit--+--> queue --> writer --> append --> sync --> flushed(seq)
//	group n --Submit--+                |
//	                                   v
//	             oldest segment ... newest segment
//	                    |
//	                    +--> reader --> ReadFrame, if the frame is no longer in memory
//	                    +--> reclaimer --> copies live records to the end, then deletes or recycles the file
//
// See the package example for a write and a read.
//
// # Files
//
//	IDENTITY                      format version, cluster, node, and a random incarnation
//	LOCK                          locked while the log is open, like the directory wal
//	RECLAIMED                     low-water mark: which records were deleted, and what the next ones build on
//	DURABLE                       hint: a record that was recently known to be durable
//	wal/00000000000000000001      segments, named after the sequence number of their first record
//	wal/00000000000000008123      the newest segment, or tail
//	wal/*.TEMP                    unfinished files, spare segments and reserved space; Open deletes those that the log has named
//	wal/*.broken                  data that a repair removed; never read, delete it when you like
//
// A segment is a sequence of records. Integers are little endian; record.go has the exact layout.
//
//	+-----------------+--------------------------------------------------------------------+---------+
//	| length (uvarint)| header (36 bytes): version, kind, payload size, fingerprint of the | payload |
//	|                 | log, CRC of the previous record, sequence number, last durable     |         |
//	|                 | sequence number, CRC32C of header and payload                      |         |
//	+-----------------+--------------------------------------------------------------------+---------+
//
// The payload is a frame of entries, a vote, a truncation, a purge, a jump to a snapshot, a commit
// index, the removal of a group, a peer's incarnation, or a moved copy of one of these. Records
// without a payload mark each open and clean close. Sequence numbers count the records of all
// groups and never go back, unlike Raft indexes.
//
// # Guarantees
//
//   - Durability: everything reported through flushed, or returned after Open, survives a crash of
//     the process and a power failure.
//   - Order: a crash leaves a prefix of the written records. A write that was not reported survives
//     completely, not at all, or as a prefix of its parts: vote, jump, truncation, frame, purge,
//     removal.
//   - Errors: after a failed write or sync the log acknowledges nothing more, tells each group
//     once, and never retries, because the state of the disk is unknown. Opening the log again
//     repairs it: Open replaces the newest segment by a copy, or on a full disk writes its end
//     again, past the cache (see "Failed syncs" in package [vfs]).
//   - Housekeeping: if the system refuses to rename or delete a dead segment, a spare or an
//     unfinished file, or to replace RECLAIMED, the log warns once, goes on, and tries again every
//     second. Open never takes such a file for data.
//   - Full disks: while there is still room, the log asks groups to purge ([Log.AskSnapshots]). If
//     the disk refuses a write, the log deletes its spare files, then asks others to free space
//     ([Log.OnFullDisk]), and repeats the write. That counts as a failed write only if nothing is
//     left to delete. A disk that reports the lack of space only at the sync, as thin volumes and
//     NFS do, stops the log like any failed sync.
//   - Backups: a copy of a closed log that shares its files through hard links keeps its content.
//     The log reuses no such segment, and continues in a copy of the newest one if the disk has
//     room for it.
//   - File descriptors: if the process has none left, the log waits for one, and writes wait with
//     it. Open does not wait.
//   - Held files: the log also waits while Windows refuses to open or shorten a segment that
//     another program has open or mapped. Open and Close return that error after half a second.
//   - Integrity: Open verifies every byte, and each read from disk verifies the record again.
//     Truncated entries are never returned. Damage that a read finds does not end the log: once the
//     groups have purged the damaged frames ([Log.OnDamage]), the log moves the live records out of
//     the file and deletes it. A missing file is damage too. Segments are deleted in order, so
//     until then no later one is freed ([Log.Damage]).
//   - Groups can be closed, opened again and removed while the log stays open. For a removed group,
//     the log keeps only its vote and the number of removals, so that the node keeps its promises
//     if it joins the group again.
//   - Space: the log takes up at most about twice the size of its live data plus a few segments,
//     however far one group lags behind (see [Config].ReclaimPercent and SpareBytes).
//   - Memory: frames that are not durable yet, the newest durable ones (see [Config].RecentBytesMax
//     and [Group.Release]), a few frames that were read ahead, and about 8 bytes for each frame in
//     the log. A frame read from disk keeps at most 64 KiB of neighboring frames in memory. While a
//     log writes a batch of more than 1 MiB, it borrows a buffer of 9 MiB, or two with direct
//     writes. The logs of a process share these buffers.
//
// # Crashes and damage
//
// Each record states which records were already durable when it was written. With this, Open
// distinguishes a torn write, which was never acknowledged, from damage:
//
//	damage                                         result of Open
//	bad record at the end, not known durable       cut off with a warning, and saved in a .broken file if the disk has room
//	bad record known durable                       error with file and offset; no file is changed
//	first or middle segment missing                error
//	no file of the log in wal                      [ErrNoLog], which is not damage: the volume may not be mounted
//	IDENTITY or RECLAIMED missing, RECLAIMED old   error
//	newest segment missing or old                  error if it held the record named in DURABLE, which is updated on a clean
//	                                               close and soon after each segment begins
//	DURABLE missing                                not noticed; nor is then the loss of the newest segments
//	whole directory replaced by an older copy      not noticed here; peers may notice
//
// After a clean close all records are known durable except the seal and the commit indexes written
// with it.
//
// The log assumes that a disk writes sectors of [vfs.BlockBytes] completely or up to some byte, and
// that a successful sync means durable data. It can't distinguish a torn write from later damage to
// the last batch of a log that was not closed cleanly. If such damage turned the start of the batch
// into zeros and no other record of it is left, it looks like the end of the log, and nothing is
// saved.
//
// Each batch writes the last page of the log again. A disk without protection against power loss
// may destroy the page that it is writing, and with it the earlier batches in that page. Open takes
// that for a torn write, and so only warns. If the page became zeros and began with a record, Open
// does not notice.
//
// # Reading the code
//
// Start with record.go and payload.go, the format. catalog.go, index.go, segments.go and pending.go
// track the state and the live records, without I/O. Opening: identity.go, mark.go, scan.go,
// durable.go, repair.go, tail.go, reserve.go. Writing: queue.go, writer.go, gather.go, appender.go,
// buffer.go, syncer.go, folder.go, stagger.go, direct.go with pages.go and spares.go, tidwall.go
// with padding.go. Reading and reclaiming:
// group.go, recent.go, trim.go, reader.go,
// ahead.go, move.go, reclaim.go, salvage.go, relief.go, leftovers.go. log.go ties them together,
// and memory.go is a log without files. The crash tests
// compare the log with the model in world_test.go.
package wal
