// Package retryfs is a file system that repeats calls that were refused without any effect: the
// process has no file descriptor left, or another program holds the file, as scanners do on
// Windows. The log and the snapshots then pause instead of failing.
//
//	error                         open, create, list, truncate   write, rename, remove, sync
//	EMFILE, ENFILE                nothing was done: try again    can't occur
//	EBUSY (a held file)           nothing was done: try again    error
//	ENOSPC, EDQUOT                error                          error
//	others                        error                          error
//
// [Leftovers] repeats deletions that the system has refused.
//
// A log that is being written stops at any other error of a write or sync, because after a failed
// write or sync the content of the disk is unknown. That includes a full disk once there is nothing
// left that the log can delete. The cause does not go away by itself, and waiting would delay all
// other groups; a stopped node is noticed, and the other nodes continue without it.
package retryfs
