package netio

import (
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
)

// testsBegan is a time at which the certificates are valid. Virtual time begins long before.
var testsBegan = time.Now().Add(time.Hour)

// pipeListener accepts connections in memory, so that tests can run in virtual time.
type pipeListener struct {
	conns  chan net.Conn
	errs   chan error
	closed chan struct{}
	close  func()
}

func newPipeListener() *pipeListener {
	l := &pipeListener{conns: make(chan net.Conn), errs: make(chan error), closed: make(chan struct{})}
	l.close = sync.OnceFunc(func() { close(l.closed) })
	return l
}

func (l *pipeListener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} }
func (l *pipeListener) Close() error   { l.close(); return nil }

func (l *pipeListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case err := <-l.errs:
		return nil, err
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// dial opens a connection that is closed at the end of the test.
func (l *pipeListener) dial(t *testing.T) net.Conn {
	near, far := net.Pipe()
	t.Cleanup(func() { _ = near.Close() })
	l.conns <- far
	return near
}

// proxied is a connection through a proxy. A dead one takes bytes and passes on nothing, not even
// its end. A slow one passes 1 KiB for each tick.
type proxied struct {
	net.Conn
	dead atomic.Bool
	slow atomic.Pointer[time.Ticker]
}

func (c *proxied) Write(b []byte) (int, error) {
	for rest := b; len(rest) > 0 && !c.dead.Load(); {
		n := len(rest)
		if ticker := c.slow.Load(); ticker != nil {
			n = min(n, 1<<10)
			<-ticker.C
		}
		if _, err := c.Conn.Write(rest[:n]); err != nil {
			return 0, err
		}
		rest = rest[n:]
	}
	return len(b), nil
}

func (c *proxied) Close() error {
	if c.dead.Load() {
		return c.SetDeadline(time.Now())
	}
	return c.Conn.Close()
}

func pipeConfig(id codec.NodeID, l net.Listener, dial DialFunc) Config {
	cfg := testConfig(id)
	cfg.Listen, cfg.Listener, cfg.Dialer = "", l, dial
	cfg.EventLoops, cfg.PeerTimeout = 0, 0
	return cfg
}

// onPipes runs a test whose transports all have a [pipeConfig] beside others, in virtual time.
func onPipes(t *testing.T, test func(*testing.T)) {
	t.Helper()
	parallelOnPipes(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(testsBegan))
		test(t)
	})
}

// parallelOnPipes begins a test whose transports all have a [pipeConfig]. That turns event loops
// off, so the modes with them would repeat the others exactly.
func parallelOnPipes(t *testing.T) {
	t.Helper()
	if eventLoops > 0 {
		t.Skip("repeats the test in a mode that pipes lack")
	}
	t.Parallel()
}

func noRoute(context.Context, string) (net.Conn, error) { return nil, errors.New("no route") }

// throughProxy connects node 1 to node 2, and not the other way.
func throughProxy(t *testing.T, received *sink, log *logSink) (a, b *TCP) {
	l := newPipeListener()
	b = start(t, pipeConfig(2, l, noRoute), received)
	cfg := pipeConfig(1, newPipeListener(), func(ctx context.Context, _ string) (net.Conn, error) {
		near, far := net.Pipe()
		select {
		case l.conns <- far:
			return &proxied{Conn: near}, nil
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	})
	cfg.Logger = log.logger()
	a = start(t, cfg, log.sink)
	connect(t, a, 2, b.Addr())
	return a, b
}

func outConnOf(a *TCP, id codec.Lane) *outConn {
	s := a.peer(2).streams[id]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn
}

func TestSilentConnectionIsReplaced(t *testing.T) {
	parallelOnPipes(t)
	for name, busy := range map[string]bool{"idle": false, "busy": true} {
		t.Run(name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(testsBegan))
				received, log := newSink(), newLogSink()
				a, _ := throughProxy(t, received, log)
				time.Sleep(time.Minute)
				outConnOf(a, codec.LaneAppend).to.raw.(*proxied).dead.Store(true)
				for range 7 {
					if busy {
						a.Send(codec.LaneAppend, []codec.Packet{appendOf(t, 2, 1, 10)})
					}
					time.Sleep(time.Second)
				}
				if got := a.Stats(); got.Reconnected != 1 || got.By[StreamSilent] != 1 {
					t.Fatalf("%+v, want one silent connection replaced", got)
				}
				if log.count("went silent") != 1 || log.count("lane=append") != 1 {
					t.Errorf("log %q, want a warning that names the stream", log.buf.String())
				}
				log.wait(t, "Down", func() bool { return len(log.downs) > 0 })
				a.Send(codec.LaneAppend, []codec.Packet{appendOf(t, 2, 2, 10)})
				received.wait(t, "the append", func() bool {
					n := len(received.packets)
					return n > 0 && received.packets[n-1].Message.Stamp == 2
				})
			})
		})
	}
}

func TestConnectionThatDiesBeforeItsFirstReceiptIsReplaced(t *testing.T) {
	parallelOnPipes(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(testsBegan))
		a, _ := throughProxy(t, newSink(), newLogSink())
		synctest.Wait()
		o := outConnOf(a, codec.LaneAppend)
		o.to.raw.(*proxied).dead.Store(true)
		o.receipted.Store(false)
		time.Sleep(7 * time.Second)
		if got := a.Stats().Reconnected; got != 1 {
			t.Errorf("%d connections replaced, want 1", got)
		}
	})
}

func TestSlowConnectionIsKept(t *testing.T) {
	parallelOnPipes(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(testsBegan))
		received := newSink()
		a, b := throughProxy(t, received, newLogSink())
		outConnOf(a, codec.LaneAppend).to.raw.(*proxied).slow.Store(time.NewTicker(time.Second / 4))
		sent := []codec.Packet{appendOf(t, 2, 1, 1<<20)}
		a.Send(codec.LaneAppend, sent)
		time.Sleep(5 * time.Minute)
		same(t, received.received(), sent, 1)
		if got := a.Stats(); got.Reconnected != 0 || b.Stats().By[StreamSilent] != 0 {
			t.Errorf("%+v, want no connection replaced", got)
		}
	})
}

func TestAbandonedConnectionIsClosed(t *testing.T) {
	parallelOnPipes(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(testsBegan))
		a, b := throughProxy(t, newSink(), newLogSink())
		outConnOf(a, codec.LaneAppend).to.raw.(*proxied).dead.Store(true)
		a.SetPeers(nil)
		time.Sleep(abandonedAfterMin + 2*checkIntervalMax)
		if got := b.Stats(); got.ConnectionsIn != 0 || got.By[StreamSilent] != 1 {
			t.Errorf("%+v, want the silent connection closed too", got)
		}
	})
}

// TestProbeGetsAReceipt uses sockets, and so also event loops.
func TestProbeGetsAReceipt(t *testing.T) {
	b := start(t, testConfig(2), newSink())
	c, _ := rawPeer(t, b.Addr(), helloFrom(1, 2, codec.LaneControl))
	write(t, c, encodeProbe(codec.LaneControl))
	got := make([]byte, 1)
	if _, err := io.ReadFull(c, got); err != nil || got[0] != receipt {
		t.Fatalf("read %q, error %v, want a receipt", got, err)
	}
}

// stubborn is a listener whose Close does nothing but wait for release.
type stubborn struct {
	*pipeListener
	release chan struct{}
}

func (l stubborn) Close() error { <-l.release; return nil }

func TestCloseDoesNotWaitForTheProgramsListener(t *testing.T) {
	parallelOnPipes(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(testsBegan))
		l := stubborn{newPipeListener(), make(chan struct{})}
		defer close(l.release)
		a := start(t, pipeConfig(1, l, noRoute), newSink())
		synctest.Wait()
		if err := a.Close(); err != nil {
			t.Fatal(err)
		}
		near, far := net.Pipe()
		l.conns <- far
		wantEnd(t, near)
	})
}

func TestUselessListenerIsNotAlive(t *testing.T) {
	parallelOnPipes(t)
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(testsBegan))
		l, own := newPipeListener(), errors.New("mux: server closed")
		a := start(t, pipeConfig(1, l, noRoute), newSink())
		fail := func(times int) error {
			for range times {
				l.errs <- own
			}
			synctest.Wait()
			return a.Alive()
		}
		if err := fail(3); err != nil {
			t.Errorf("after a few errors: %v", err)
		}
		if err := fail(15); !errors.Is(err, own) {
			t.Errorf("after nothing but errors: %v, want %v", err, own)
		}
		time.Sleep(time.Minute)
		if err := fail(1); err != nil {
			t.Errorf("after Accept has waited again: %v", err)
		}
		l.close()
		time.Sleep(time.Minute)
		if err := a.Alive(); !errors.Is(err, net.ErrClosed) {
			t.Errorf("after its Close: %v, want %v", err, net.ErrClosed)
		}
	})
}

func TestOnlyTheDefaultPeerTimeoutRises(t *testing.T) {
	const pause = 20 * time.Second
	for given, want := range map[time.Duration]time.Duration{0: pause + time.Second, peerTimeoutDefault: peerTimeoutDefault} {
		cfg := pipeConfig(1, newPipeListener(), noRoute)
		cfg.PeerTimeout = given
		a, err := NewTCP(cfg)
		if err != nil {
			t.Fatal(err)
		}
		link := newSink().link()
		link.PauseMax, link.Incarnation = pause, cfg.Incarnation
		if err := errors.Join(a.Start(link), a.Close()); err != nil || a.cfg.PeerTimeout != want {
			t.Errorf("a PeerTimeout of %v becomes %v (%v), want %v", given, a.cfg.PeerTimeout, err, want)
		}
	}
}
