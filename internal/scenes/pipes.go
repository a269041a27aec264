package scenes

import (
	"context"
	"fmt"
	"net"
	"path/filepath"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/engine"
)

// pipes connects the engine's own transport without sockets, which would keep virtual time from
// passing. Its addresses are only names.
//
// Owner: shared. The listeners don't change after the start.
type pipes struct {
	listeners map[string]*listener
	// frozenUntil is the time, in Unix nanoseconds, before which no bytes are delivered.
	frozenUntil atomic.Int64
}

// usePipes makes up to three nodes use pipes. It wraps the present adjust.
func (s *stage) usePipes() *pipes {
	p, adjust := &pipes{listeners: map[string]*listener{}}, s.adjust
	for id := engine.NodeID(1); id <= 3; id++ {
		p.listeners[address(id)] = &listener{port: int(id), incoming: make(chan net.Conn, 16), closed: make(chan struct{})}
	}
	s.adjust = func(cfg *engine.Config) {
		cfg.Listener, cfg.Dial = p.listeners[address(cfg.NodeID)], p.dial
		adjust(cfg)
	}
	return p
}

// dirOf returns a data directory for a node. A node with one needs pipes, or another Listener.
func (s *stage) dirOf(id engine.NodeID) string { return filepath.Join(s.dir, fmt.Sprint(id)) }

func (p *pipes) freeze(d time.Duration) { p.frozenUntil.Store(time.Now().Add(d).UnixNano()) }

func (p *pipes) dial(ctx context.Context, address string) (net.Conn, error) {
	caller, near := net.Pipe()
	far, callee := net.Pipe()
	select {
	case p.listeners[address].incoming <- callee:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	// Goroutine: carries the caller's bytes; ends when either side closes.
	go p.carry(near, far)
	// Goroutine: carries the callee's bytes; ends when either side closes.
	go p.carry(far, near)
	return caller, nil
}

func (p *pipes) carry(from, to net.Conn) {
	defer to.Close()
	buffer := make([]byte, 64*kib)
	for {
		n, err := from.Read(buffer)
		if err != nil {
			return
		}
		time.Sleep(time.Until(time.Unix(0, p.frozenUntil.Load())))
		if _, err := to.Write(buffer[:n]); err != nil {
			return
		}
	}
}

type listener struct {
	port     int
	incoming chan net.Conn
	closed   chan struct{}
}

func (l *listener) Accept() (net.Conn, error) {
	select {
	case c := <-l.incoming:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

func (l *listener) Close() error {
	close(l.closed)
	return nil
}

func (l *listener) Addr() net.Addr { return &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: l.port} }
