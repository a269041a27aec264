package vfs

import (
	"bytes"
	"os"

	"golang.org/x/sys/unix"
)

// filtered reports whether the process may have a seccomp filter. That can end it for a call that it does not list,
// and most filters don't list io_uring. It only reads a file, which every filter for this program allows.
func filtered() bool {
	status, err := os.ReadFile("/proc/self/status")
	return err != nil || (bytes.Contains(status, []byte("\nSeccomp:")) && !bytes.Contains(status, []byte("\nSeccomp:\t0\n")))
}

// filteredNow is like filtered, but fast enough for each request. It is for a process that had no filter before. One
// that is installed later must allow prctl, which Go's runtime calls too.
func filteredNow() bool {
	mode, _, errno := unix.RawSyscall(unix.SYS_PRCTL, unix.PR_GET_SECCOMP, 0, 0)
	return errno != unix.EINVAL && (errno != 0 || mode != 0) // EINVAL: the kernel has no seccomp
}
