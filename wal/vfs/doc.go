// Package vfs is the file system interface of the write-ahead log, with three implementations:
//
//	OS       the real file system; [Owned] adds checks for directories that other users may write to
//	Mem      files in memory, with simulated power failures
//	Fault    wraps another one and makes selected operations fail
//
// All of them treat errors alike: a missing file is [io/fs.ErrNotExist], a lock that is held [ErrLocked]. Files are read and
// written at offsets, so several goroutines can share one.
//
// # Durability
//
// The log relies only on what POSIX guarantees. [File].Sync makes the content and size of a file durable; [FS].SyncDir does
// the same for the names in a directory. Mem loses anything else: in [Mem.Crash], each block, truncation and name changed
// since the last sync survives or is lost separately. Real file systems keep more, for example complete renames, but a log
// that survives Mem does not depend on it.
//
// # Reading the code
//
// vfs.go has the interface. os.go, owned.go, direct.go, lock_unix.go and space_unix.go are the real file system, and
// syncer.go with ring_linux.go and seccomp_linux.go syncs its files. mem.go, crash.go, rot.go and fault.go are for tests.
package vfs
