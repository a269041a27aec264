//go:build unix && (!linux || race)

package netio

import "syscall"

// writeSome writes as much of b as the socket accepts at once, and returns that number.
func writeSome(c syscall.RawConn, b []byte) (n int) {
	_ = c.Write(func(fd uintptr) bool {
		n, _ = syscall.Write(int(fd), b)
		return true
	})
	return max(n, 0)
}
