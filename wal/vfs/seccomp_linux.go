package vfs

import (
	"bytes"
	"os"
	"sync/atomic"

	"golang.org/x/sys/unix"
)

// filtered reports whether the process may have a seccomp filter. That can end it for a call that
// it does not list, and most filters don't list io_uring. It only reads a file, which every filter
// for this program allows.
func filtered() bool {
	if filterFound.Load() {
		return true
	}
	status, err := os.ReadFile("/proc/self/status")
	if err != nil {
		return true // not remembered, since a lack of descriptors passes
	}
	_, mode, known := bytes.Cut(status, []byte("\nSeccomp:"))
	if known && !bytes.HasPrefix(mode, []byte("\t0\n")) {
		filterFound.Store(true)
	}
	return filterFound.Load()
}

// filterFound is set once [filtered] has found a filter, which a process can never lose.
var filterFound atomic.Bool

// filteredNow is like filtered, but fast enough for each request. It is for a process that had no
// filter before. One that is installed later must allow prctl, which Go's runtime calls too.
func filteredNow() bool {
	mode, _, errno := unix.RawSyscall(unix.SYS_PRCTL, unix.PR_GET_SECCOMP, 0, 0)
	return errno != unix.EINVAL && (errno != 0 || mode != 0) // EINVAL: the kernel has no seccomp
}
