package netio

import (
	"bytes"
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"net"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/trust"
)

// claimsNode2 listens with a TLS configuration, or with none, and accepts every hello as node 2. A
// real node would refuse a hello for another node, and so hide a missing check of its certificate.
func claimsNode2(t *testing.T, config *tls.Config) string {
	listener := must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	if config != nil {
		listener = tls.NewListener(listener, config)
	}
	var running sync.WaitGroup
	t.Cleanup(func() {
		_ = listener.Close()
		running.Wait()
	})
	running.Go(func() {
		for c, err := listener.Accept(); err == nil; c, err = listener.Accept() {
			running.Go(func() {
				defer closeOnEnd(t.Context(), c)()
				defer c.Close()
				hello, err := readHandshake(c)
				if err != nil {
					return
				}
				_, _ = c.Write(codec.AppendHandshake(nil, accepts(2)(hello))) // the dialer reports errors
				if hello.Role != codec.RoleAsker {
					readAll(c)
				} else if request, err := readBlock(c); err == nil {
					_ = writeBlock(c, request)
				}
			})
		}
	})
	return listener.Addr().String()
}

func TestEveryDialedStreamChecksTheCertificate(t *testing.T) {
	if repeatsItself() {
		return
	}
	t.Parallel()
	good, address := start(t, tlsConfig(t, 1), newSink()), claimsNode2(t, asClient(issue(t, nil, 2)))
	connect(t, good, 2, address)
	if _, _, err := good.Ask(t.Context(), address, []byte("?")); err != nil {
		t.Fatalf("with the right certificate: %v", err)
	}

	old := asClient(issue(t, nil, 2))
	old.MaxVersion = tls.VersionTLS12
	ours := must[*trust.Authority](t)(makeTestAuthority())
	for name, config := range map[string]*tls.Config{
		"another node's":      asClient(issue(t, nil, 3)),
		"a client's":          asClient(issue(t, nil, 0)),
		"another cluster's":   asClient(must[*trust.Issued](t)(ours.Issue("prod", 2))),
		"another authority's": asClient(issue(t, must[*trust.Authority](t)(trust.NewAuthority("another")), 2)),
		"expired": asClient(issue(t, nil, 2, func(c *x509.Certificate) {
			c.NotBefore, c.NotAfter = time.Now().Add(-2*time.Hour), time.Now().Add(-time.Hour)
		})),
		"TLS 1.2": old,
		"plain":   nil,
	} {
		t.Run(name, func(t *testing.T) {
			want := ErrUntrusted
			if config == nil {
				want = errNoTLS
			}
			a, address := start(t, tlsConfig(t, 1), newSink()), claimsNode2(t, config)
			a.SetPeers([]codec.Node{{ID: 2}}) // without an address, so that only the test dials
			// The peer's own streams belong to their goroutines.
			idle := a.newPeer(codec.Node{ID: 2}, a.peer(2).where)
			for id := codec.LaneControl; id < codec.LaneEnd; id++ {
				if _, err := idle.streams[id].connectTo(t.Context(), address); !errors.Is(err, want) {
					t.Errorf("%v stream: %v, want %v", id, err, want)
				}
			}
			if _, _, err := a.Ask(t.Context(), address, []byte("?")); !errors.Is(err, want) {
				t.Errorf("Ask: %v, want %v", err, want)
			}
		})
	}
}

// recordedConn copies the bytes of both directions to a sink.
type recordedConn struct {
	net.Conn
	to *logSink
}

func (c recordedConn) Write(b []byte) (int, error) {
	_, _ = c.to.Write(b)
	return c.Conn.Write(b)
}

func (c recordedConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	_, _ = c.to.Write(b[:n])
	return n, err
}

// TestEveryStreamIsEncrypted, on the program's own Dialer and Listener. Both nodes allow plain
// connections, so only the bytes show whether one was made.
func TestEveryStreamIsEncrypted(t *testing.T) {
	if repeatsItself() {
		return
	}
	t.Parallel()
	from, to := tlsConfig(t, 1), tlsConfig(t, 2)
	from.TLS.AllowPlain, to.TLS.AllowPlain = true, true
	traffic, got := newLogSink(), newSink()
	from.Dialer = DialFunc(func(ctx context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		return recordedConn{c, traffic}, nil
	})
	if to.EventLoops == 0 { // loops exclude a Listener
		to.Listen, to.Listener = "", must[net.Listener](t)(net.Listen("tcp", "127.0.0.1:0"))
	}
	got.answer = echo
	a, b := start(t, from, newSink()), start(t, to, got)
	connect(t, a, 2, b.Addr())

	request := bytes.Repeat([]byte("?"), 32)
	if _, _, err := a.Ask(t.Context(), b.Addr(), request); err != nil {
		t.Fatal(err)
	}
	packets := []codec.Packet{heartbeat(2, 1), appendOf(t, 2, 2, 100), pieceOf(2, 3, 100), forwardOf(2, 4, 100)}
	for _, p := range packets {
		a.Send(p.Message.Kind.Lane(), []codec.Packet{p})
	}
	got.wait(t, "all packets", func() bool { return len(got.packets) == len(packets) })
	traffic.change(func() {
		if all := traffic.buf.Bytes(); len(all) == 0 || bytes.Contains(all, request) {
			t.Errorf("recorded %d bytes, want some, and no question in plain text", len(all))
		}
		for _, p := range packets {
			if bytes.Contains(traffic.buf.Bytes(), wire(p)) {
				t.Errorf("a packet of the %v stream was sent in plain text", p.Message.Kind.Lane())
			}
		}
	})
}
