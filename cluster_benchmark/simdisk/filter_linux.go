package simdisk

import (
	"fmt"
	"os"
	"unsafe"

	"golang.org/x/sys/unix"
)

// filterThread makes the syncs of this thread, and of the processes that it starts, wait for an
// answer on the returned descriptor. The filter is no sandbox, and assumes that these programs are
// built for the same architecture.
func filterThread() (listener int, err error) {
	const load, ifEqual, answer = unix.BPF_LD | unix.BPF_W | unix.BPF_ABS, unix.BPF_JMP | unix.BPF_JEQ, unix.BPF_RET
	filter := []unix.SockFilter{{Code: load}} // the number of the call
	for _, rule := range []struct{ call, action uint32 }{
		{unix.SYS_FSYNC, unix.SECCOMP_RET_USER_NOTIF},
		{unix.SYS_FDATASYNC, unix.SECCOMP_RET_USER_NOTIF},
		{unix.SYS_IO_URING_SETUP, unix.SECCOMP_RET_ERRNO | uint32(unix.ENOSYS)},
	} {
		filter = append(filter, unix.SockFilter{Code: ifEqual, K: rule.call, Jf: 1}, unix.SockFilter{Code: answer, K: rule.action})
	}
	filter = append(filter, unix.SockFilter{Code: answer, K: unix.SECCOMP_RET_ALLOW})

	// Without privileges, only a thread that can't gain any may have a filter.
	if err := unix.Prctl(unix.PR_SET_NO_NEW_PRIVS, 1, 0, 0, 0); err != nil {
		return 0, os.NewSyscallError("prctl", err)
	}
	// Without WAIT_KILLABLE_RECV, each signal of Go's runtime would start a sync's time again.
	const flags = unix.SECCOMP_FILTER_FLAG_NEW_LISTENER | unix.SECCOMP_FILTER_FLAG_WAIT_KILLABLE_RECV
	program := unix.SockFprog{Len: uint16(len(filter)), Filter: &filter[0]}
	fd, _, failure := unix.Syscall(unix.SYS_SECCOMP, unix.SECCOMP_SET_MODE_FILTER, flags, uintptr(unsafe.Pointer(&program)))
	if failure != 0 {
		return 0, fmt.Errorf("simulated disks need the seccomp notifications of Linux 5.19 or later: %w", failure)
	}
	return int(fd), nil
}
