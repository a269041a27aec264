package netio

import (
	"net"
	"testing"
	"time"

	"github.com/panjf2000/gnet/v2"
	"golang.org/x/sys/unix"

	"github.com/millrace/millrace/codec"
)

// TestSilentPeersAreTimedOutByTheSystem: the system closes the connection of a peer that is silent
// for PeerTimeout. This checks that the timeouts are set on both sides, and on the descriptor that
// the event loop uses.
func TestSilentPeersAreTimedOutByTheSystem(t *testing.T) {
	t.Parallel()
	cfg := testConfig(1)
	cfg.PeerTimeout = 6 * time.Second
	a := start(t, cfg, newSink())
	cfg2 := testConfig(2)
	cfg2.PeerTimeout = 6 * time.Second
	b := start(t, cfg2, newSink())
	connect(t, a, 2, b.Addr())
	in := 0
	until(t, "the accepted connection", func() bool {
		b.mu.Lock()
		s := b.slots[slotKey{1, codec.LaneAppend}]
		b.mu.Unlock()
		if s == nil {
			return false
		}
		s.mu.Lock()
		defer s.mu.Unlock()
		c := s.current.Load()
		if c == nil || c.conn == nil {
			return false
		}
		in = fileOf(t, c.conn)
		return true
	})
	l := a.peer(2).streams[codec.LaneAppend]
	l.mu.Lock()
	out := fileOf(t, l.conn.to.raw)
	l.mu.Unlock()
	for side, fd := range map[string]int{"dialed": out, "accepted": in} {
		for name, o := range map[string][3]int{
			"keep-alive":   {unix.SOL_SOCKET, unix.SO_KEEPALIVE, 1},
			"idle":         {unix.IPPROTO_TCP, unix.TCP_KEEPIDLE, 2},
			"interval":     {unix.IPPROTO_TCP, unix.TCP_KEEPINTVL, 2},
			"probes":       {unix.IPPROTO_TCP, unix.TCP_KEEPCNT, 2},
			"user timeout": {unix.IPPROTO_TCP, unix.TCP_USER_TIMEOUT, 6000},
			"no delay":     {unix.IPPROTO_TCP, unix.TCP_NODELAY, 1},
		} {
			if got, err := unix.GetsockoptInt(fd, o[0], o[1]); err != nil || got != o[2] {
				t.Errorf("%s: %s is %d (%v), want %d", side, name, got, err, o[2])
			}
		}
	}
}

// fileOf returns the file descriptor of a connection.
func fileOf(t *testing.T, c any) (file int) {
	t.Helper()
	if c, ok := c.(*net.TCPConn); ok {
		raw, err := c.SyscallConn()
		if err != nil {
			t.Fatal(err)
		}
		if err := raw.Control(func(fd uintptr) { file = int(fd) }); err != nil {
			t.Fatal(err)
		}
		return file
	}
	return c.(gnet.Conn).Fd()
}
