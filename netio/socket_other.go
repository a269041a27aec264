//go:build !linux || race

package netio

import "syscall"

// eagerWriter writes to a socket without waiting for it.
type eagerWriter struct{ conn syscall.RawConn }

func newEagerWriter(conn syscall.RawConn) *eagerWriter { return &eagerWriter{conn} }

// write writes as many bytes as the socket accepts at once, and returns that number. An error is
// left to the next write, and so are several slices, which would take a call each.
func (w *eagerWriter) write(slices [][]byte) int {
	if len(slices) != 1 {
		return 0
	}
	return writeSome(w.conn, slices[0])
}

// reader returns the function that reads the connection.
func (s *peerConn) reader() func([]byte) (int, error) { return s.Read }
