//go:build !unix

package netio

import "syscall"

// writeSome writes nothing and leaves everything to a blocking write.
func writeSome(syscall.RawConn, []byte) int { return 0 }
