//go:build unix

package netio

import "syscall"

// setNonblocking undoes what a program's call of File and Fd does to a socket. In blocking mode it
// would ignore deadlines, and Close would wait for the peer's next byte.
func setNonblocking(c syscall.Conn) {
	// Errors mean that the connection is closed, which its next use reports.
	if raw, err := c.SyscallConn(); err == nil {
		_ = raw.Control(func(fd uintptr) { _ = syscall.SetNonblock(int(fd), true) })
	}
}
