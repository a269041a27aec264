// Package vfs is the file system interface of the write-ahead log, with two implementations:
//
//	OS       the real file system; [Owned] adds checks for directories that other users may write to
//	Mem      files in memory, which know what a power failure would lose
//
// Package vfstest makes them fail. Both treat errors alike: a missing file is [io/fs.ErrNotExist], a lock that is held
// [ErrLocked]. Files are read and written at offsets, so several goroutines can share one.
//
// # Durability
//
// The log relies only on what POSIX guarantees. [File].Sync makes the content and size of a file
// durable; [FS].SyncDir does the same for the names in a directory. Mem loses anything else: in
// [Mem.Crash], each block, truncation and name changed since the last sync survives or is lost
// separately. Real file systems keep more, for example complete renames, but a log that survives
// Mem does not depend on it.
//
// # Failed syncs
//
// After a failed sync, the cache of a file says nothing about the disk. Linux marks the pages as
// clean and reports the error only once, so the data can be read and the next sync succeeds.
// Writing the data again may not help either: on ext4 under Linux 6.12 the pages stay in an
// unwritten extent, and read as zeros after a reboot. Only pages that have left the cache can be
// written again. Until they are, reading them returns old data, zeros or an error.
//
// So a sync that failed is never repeated. Its file is deleted, truncated to nothing, or left
// alone. Since a process can't know how the previous one ended, it copies each file that it
// continues to a new one. If there is no room for that, the log writes the doubtful pages again
// with [Direct]. Only where direct I/O is missing too does it have to trust a write through the
// cache. The effect vfstest.Drop makes Mem behave like such a kernel.
//
// A directory can't be copied like that. A new process syncs it and trusts the result, which is
// right for file systems that accept no more changes once their journal has failed.
//
// # Hints
//
// The log gives two hints about the page cache, if a [File] has the methods Prefetch(offset int64,
// bytes int) error and Evict() error. Only speed depends on them. Files of [OS] take them on Linux,
// unless the process has a seccomp filter.
//
// # Windows
//
// [OS] expects NTFS. It flushes files and directories with FlushFileBuffers, and renames with
// write-through. Its open files can be renamed and deleted, except for a locked one. A file system
// without POSIX semantics, such as Wine's, keeps the name of a deleted file until it is closed, and
// does not replace an open one. If another program holds a file, a call waits for half a second,
// and then fails without any effect; [RemoveNow] and [RenameNow] don't wait. Modes are ignored:
// files inherit the access list of their directory.
//
// # Reading the code
//
// vfs.go has the interface. os.go, owned.go, heir.go, direct.go, advice_linux.go,
// reread_linux.go, lock_unix.go and space_unix.go are the real file system, with os_windows.go,
// lock_windows.go and space_windows.go for Windows. syncer.go with ring_linux.go and
// seccomp_linux.go syncs its files. mem.go has the files in memory.
package vfs
