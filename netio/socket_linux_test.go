//go:build !race

package netio

import (
	"errors"
	"net"
	"os"
	"syscall"
	"testing"
	"time"
)

// blockingSocket returns a socket in blocking mode whose peer neither reads nor writes.
func blockingSocket(t *testing.T) net.Conn {
	l := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	t.Cleanup(func() { _ = l.Close() })
	c := rawTCP(t, l.Addr().String())
	var failed error
	err := socketOf(c).Control(func(fd uintptr) { failed = syscall.SetNonblock(int(fd), false) })
	if err = errors.Join(err, failed); err != nil {
		t.Fatal(err)
	}
	return c
}

func wantDeadline(t *testing.T, c net.Conn, read func([]byte) (int, error)) {
	t.Helper()
	_ = c.SetDeadline(time.Now().Add(20 * time.Millisecond))
	if _, err := read(make([]byte, 1)); !errors.Is(err, os.ErrDeadlineExceeded) {
		t.Errorf("read: %v, want the deadline's error", err)
	}
}

func TestRawCallsDoNotWaitOnABlockingSocket(t *testing.T) {
	c := blockingSocket(t)
	large := make([]byte, 64<<20)
	if n := newEagerWriter(socketOf(c)).write([][]byte{large}); n == 0 || n == len(large) {
		t.Errorf("wrote %d of %d bytes, want a part", n, len(large))
	}
	wantDeadline(t, c, (&peerConn{Conn: c, raw: c}).reader())
}

func TestProgramsBlockingSocketKeepsDeadlines(t *testing.T) {
	c := blockingSocket(t)
	start(t, invertedConfig(t, 1), newSink()).watchPeer(c)
	wantDeadline(t, c, c.Read)
}
