//go:build !unix

package netio

import "syscall"

// setNonblocking does nothing, because only sockets of Unix share their mode with a copy.
func setNonblocking(syscall.Conn) {}
