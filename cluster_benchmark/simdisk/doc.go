// Package simdisk is a part of the benchmark suite and not for programs: it simulates disks on
// which a sync takes a given time, for any library in any language, without privileges.
//
//	a node's thread                                    the run's process
//	write ------> a file in tmpfs
//	fsync, fdatasync --- seccomp notification -------> waits for the sync time
//	   blocked    <----------------------------------- lets the call go on
//
// # Promises
//
//   - A sync blocks its thread in the kernel, as on a real disk, and returns its own result.
//   - No sync waits for another, so each node has a disk of its own, also within one process.
//   - Only processes that [Disks.Run] starts, and their children, are affected.
//
// # Decisions
//
//   - The system call is the one place that all logs share. Hooks in each would differ in cost, and
//     several libraries have none. FUSE needs a device or a helper, and would slow down writes too.
//   - io_uring would bypass the filter, so it is unavailable, as in most containers.
//   - The time does not depend on the bytes written: there is no limit of bandwidth or operations.
//   - The kernel's timer is used, since Go's is up to a millisecond late. The time that it takes to
//     wake the threads is measured once, and subtracted.
//
// # Reading order
//
// disks.go; run_linux.go, one measurement; filter_linux.go and holder_linux.go, the two ends of a
// notification; folder_linux.go, the place of the files.
package simdisk
