package netio

import (
	"context"
	"net"
	"testing"

	"github.com/millrace/millrace/codec"
)

// inverted is a wrapper that changes every byte, as one that encrypts does. It has all methods of
// the socket.
type inverted struct{ *net.TCPConn }

func invert(b []byte) []byte {
	for i := range b {
		b[i] = ^b[i]
	}
	return b
}

func (c inverted) Read(b []byte) (int, error) {
	n, err := c.TCPConn.Read(b)
	invert(b[:n])
	return n, err
}

func (c inverted) Write(b []byte) (int, error) {
	return c.TCPConn.Write(invert(append([]byte(nil), b...)))
}

type invertedListener struct{ net.Listener }

func (l invertedListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return inverted{c.(*net.TCPConn)}, nil
}

func invertedConfig(t *testing.T, id codec.NodeID) Config {
	cfg := testConfig(id)
	cfg.Listener, cfg.Listen, cfg.EventLoops = invertedListener{must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))}, "", 0
	cfg.Dialer = DialFunc(func(ctx context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return inverted{c.(*net.TCPConn)}, nil
	})
	return cfg
}

func TestAllBytesPassThroughWrappers(t *testing.T) {
	received := newSink()
	a, b := start(t, invertedConfig(t, 1), newSink()), start(t, invertedConfig(t, 2), received)
	connect(t, a, 2, b.Addr())
	sent := []codec.Packet{appendOf(t, 2, 1, 10), appendOf(t, 2, 2, 1<<20)}
	a.Send(codec.LaneAppend, sent)
	received.wait(t, "both appends", func() bool { return len(received.packets) == len(sent) })
	same(t, received.received(), sent, 1)
}

func TestListenerMayBeClosedFirst(t *testing.T) {
	cfg := invertedConfig(t, 1)
	a := start(t, cfg, newSink())
	if err := cfg.Listener.Close(); err != nil {
		t.Fatal(err)
	}
	if err := a.Close(); err != nil {
		t.Error(err)
	}
}
