//go:build !race

package netio

import (
	"io"
	"os"
	"syscall"
	"unsafe"

	"golang.org/x/sys/unix"
)

// These calls bypass the scheduler. It would wake its monitor thread for them, which costs more
// than a small read or write. Such a call must never block, or the next garbage collection stops
// the whole process. A program can make its socket blocking at any time, by File and Fd, so each
// call passes MSG_DONTWAIT.
//
// Builds with the race detector don't use this file: the detector learns from package syscall that
// a write comes before its read.

// eagerWriter writes to a socket without waiting for it.
type eagerWriter struct {
	conn    syscall.RawConn
	try     func(fd uintptr) bool
	vectors []unix.Iovec
	written int
}

func newEagerWriter(conn syscall.RawConn) *eagerWriter {
	w := &eagerWriter{conn: conn}
	w.try = func(fd uintptr) bool {
		message := unix.Msghdr{Iov: unsafe.SliceData(w.vectors)}
		message.SetIovlen(len(w.vectors))
		n, _, errno := syscall.RawSyscall(unix.SYS_SENDMSG, fd, uintptr(unsafe.Pointer(&message)),
			unix.MSG_DONTWAIT|unix.MSG_NOSIGNAL)
		if errno == 0 {
			w.written = int(n)
		}
		return true
	}
	return w
}

// write writes as many bytes as the socket accepts at once, and returns that number. An error is
// left to the next write.
func (w *eagerWriter) write(slices [][]byte) int {
	w.vectors, w.written = w.vectors[:0], 0
	for _, b := range slices {
		v := unix.Iovec{Base: unsafe.SliceData(b)}
		v.SetLen(len(b))
		w.vectors = append(w.vectors, v)
	}
	_ = w.conn.Write(w.try)
	clear(w.vectors)
	return w.written
}

// reader returns the function that reads the connection, for one goroutine and buffers that are not
// empty.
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
			n, _, errno = syscall.RawSyscall6(unix.SYS_RECVFROM, fd, uintptr(unsafe.Pointer(&buf[0])),
				uintptr(len(buf)), unix.MSG_DONTWAIT, 0, 0)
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
