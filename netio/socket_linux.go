//go:build !race

package netio

import (
	"io"
	"os"
	"syscall"
	"unsafe"
)

// Sockets of package net never block, so these calls bypass the scheduler. It would wake its monitor thread for them,
// which costs more than a small read or write. Builds with the race detector don't use this file: the detector learns
// from package syscall that a write comes before its read.

// eagerWriter writes to a socket without waiting for it.
type eagerWriter struct {
	conn    syscall.RawConn
	try     func(fd uintptr) bool
	vectors []syscall.Iovec
	written int
}

func newEagerWriter(conn syscall.RawConn) *eagerWriter {
	w := &eagerWriter{conn: conn}
	w.try = func(fd uintptr) bool {
		n, _, errno := syscall.RawSyscall(syscall.SYS_WRITEV, fd, uintptr(unsafe.Pointer(unsafe.SliceData(w.vectors))), uintptr(len(w.vectors)))
		if errno == 0 {
			w.written = int(n)
		}
		return true
	}
	return w
}

// write writes as many bytes as the socket accepts at once, and returns that number. An error is left to the next write.
func (w *eagerWriter) write(slices [][]byte) int {
	w.vectors, w.written = w.vectors[:0], 0
	for _, b := range slices {
		v := syscall.Iovec{Base: unsafe.SliceData(b)}
		v.SetLen(len(b))
		w.vectors = append(w.vectors, v)
	}
	_ = w.conn.Write(w.try)
	clear(w.vectors)
	return w.written
}

// reader returns the function that reads the connection, for one goroutine and buffers that are not empty.
func (s *peerConn) reader() func([]byte) (int, error) {
	conn := socketOf(s.Conn)
	if conn == nil {
		return s.Read
	}
	var (
		buf   []byte
		n     uintptr
		errno syscall.Errno
	)
	try := func(fd uintptr) bool {
		for errno = syscall.EINTR; errno == syscall.EINTR; {
			n, _, errno = syscall.RawSyscall(syscall.SYS_READ, fd, uintptr(unsafe.Pointer(&buf[0])), uintptr(len(buf)))
		}
		return errno != syscall.EAGAIN
	}
	return func(b []byte) (int, error) {
		buf = b
		err := conn.Read(try)
		buf = nil
		switch {
		case err != nil:
			return 0, err
		case errno != 0:
			return 0, os.NewSyscallError("read", errno)
		case n == 0:
			return 0, io.EOF
		}
		return int(n), nil
	}
}
