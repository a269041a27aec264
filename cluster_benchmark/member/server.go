package member

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/millrace/millrace/codec"
)

// Bounds for clients.
const (
	connectionsMax = 5000 // a run has up to 4,096
	callsMax       = 4096 // concurrent calls of one client; more must wait
	greetTimeout   = 10 * time.Second
	refusedBytes   = 32 << 10 // read from a client whose certificate is refused, since closing a connection with unread bytes discards the reason
)

// keepAlive notices clients whose machine is gone.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

// Server answers the requests of clients. The exported fields are set before Serve.
type Server struct {
	Listener net.Listener
	Secure   *tls.Config // nil for plain connections
	// Take takes the requests of a client in turn. Each must be answered once, by [Guest.Answer],
	// unless Take returns an error, which ends the connection. The message is valid until Take
	// returns.
	Take func(*Guest, Message) error
	// Refused, if not nil, is called with the reason why a client was not served.
	Refused func(remote net.Addr, err error)
	// Uses, if not nil, reports whether a client uses the node. A full server disconnects one that
	// doesn't, to admit a new client.
	Uses func(*Guest) bool
	// Left, if not nil, is called when a client is gone and all of its requests are answered.
	Left func(*Guest)

	work  sync.WaitGroup
	loops []*eventLoop

	// mu guards the fields below, since each client has its own goroutine.
	mu       sync.Mutex
	guests   map[*Guest]bool
	places   int
	admitted int
	closing  atomic.Bool
}

// Guest is the server's side of a client's connection.
type Guest struct {
	link
	under *net.TCPConn
	calls sync.WaitGroup
	room  chan struct{} // for concurrent calls
	ctx   context.Context
	loop  *eventLoop // nil for a guest with its own goroutines

	dismissed context.Context // ends when the server stops taking its requests
	dismiss   context.CancelFunc
}

// Remote returns the client's address.
func (g *Guest) Remote() net.Addr { return g.under.RemoteAddr() }

var errTooManyCalls = errors.New("too many calls at once")

// OnLoop reports whether the client shares an event loop with others, which wait while one of its
// requests is taken.
func (g *Guest) OnLoop() bool { return g.loop != nil }

// Go runs a call on its own goroutine. Its context ends when nobody waits for the answer any more.
func (g *Guest) Go(call func(context.Context)) {
	if g.loop != nil && len(g.room) == callsMax { // waiting would hold up the other clients
		g.end(errTooManyCalls)
		g.dismiss()
		call(g.dismissed)
		return
	}
	g.room <- struct{}{}
	// Goroutine: runs one call; awaited when the client's connection ends.
	g.calls.Go(func() {
		call(g.ctx)
		<-g.room
	})
}

// Answer answers a request, with the error if it is not nil. leader is the node that leads as far
// as this one knows, 0 for none.
func (g *Guest) Answer(number uint64, result []byte, err error, leader codec.NodeID) {
	for ; err == nil && len(result) > pieceBytesMax; result = result[pieceBytesMax:] {
		_ = g.send(Message{number, Piece, result[:pieceBytesMax]})
	}
	m := Message{number, Done, result}
	if err != nil {
		m.Kind, m.Body = Failed, appendFailure(nil, err, leader)
	}
	_ = g.send(m) // fails only if the client is gone
	g.calls.Done()
}

// StartLoops makes n event loops serve the clients without TLS, in place of two goroutines for
// each. A loop serves no other client while Take blocks. Call it before Serve; Close ends the
// loops, also after an error.
func (s *Server) StartLoops(n int) error {
	for range n {
		l, err := startLoop(s)
		if err != nil {
			return fmt.Errorf("start an event loop: %w", err)
		}
		s.loops = append(s.loops, l)
	}
	return nil
}

// Serve accepts clients until Close is called.
func (s *Server) Serve() {
	s.mu.Lock()
	s.guests, s.places = map[*Guest]bool{}, cmp.Or(s.places, connectionsMax)
	s.mu.Unlock()
	// Goroutine: the accept loop; ended and awaited by Close.
	s.work.Go(func() {
		for {
			conn, err := s.Listener.Accept()
			if errors.Is(err, net.ErrClosed) {
				return
			}
			if err != nil { // such as too many open files, which may pass
				time.Sleep(10 * time.Millisecond)
				continue
			}
			s.admit(conn.(*net.TCPConn))
		}
	})
}

func (s *Server) admit(conn *net.TCPConn) {
	g := &Guest{under: conn, room: make(chan struct{}, callsMax)}
	g.conn, g.ready = conn, make(chan struct{}, 1)
	if s.Secure != nil {
		g.conn = tls.Server(conn, s.Secure)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.closing.Load() || len(s.guests) >= s.places && !s.makeRoom() {
		_ = conn.Close() // nothing was sent on it
		return
	}
	if s.admitted++; len(s.loops) > 0 && s.Secure == nil {
		g.loop = s.loops[s.admitted%len(s.loops)]
	}
	g.dismissed, g.dismiss = context.WithCancel(context.Background())
	s.guests[g] = true
	// Goroutine: serves one client; ends with its connection, or by Close.
	s.work.Go(func() { s.serve(g) })
}

// makeRoom disconnects a client that doesn't use the node, and reports whether there was one. mu is
// held.
func (s *Server) makeRoom() bool {
	for g := range s.guests {
		if s.Uses != nil && !s.Uses(g) {
			_ = g.under.Close() // the slot is free even if this fails
			g.dismiss()
			delete(s.guests, g)
			return true
		}
	}
	return false
}

// Close stops reading and returns when all requests are answered and all connections are closed.
// Before it, make the node answer what it has accepted.
func (s *Server) Close() error {
	s.closing.Store(true)
	err := s.Listener.Close()
	s.mu.Lock()
	for g := range s.guests {
		g.dismiss()
	}
	s.mu.Unlock()
	s.work.Wait()
	for _, l := range s.loops {
		err = errors.Join(err, l.client.Stop())
	}
	s.loops = nil
	return err
}

// serve serves a client until it disconnects, breaks the protocol or the server closes.
func (s *Server) serve(g *Guest) {
	var end context.CancelFunc
	g.ctx, end = context.WithCancel(context.Background())
	defer end()
	defer g.dismiss()
	defer func() {
		s.mu.Lock()
		delete(s.guests, g)
		s.mu.Unlock()
	}()
	read, await, err := s.open(g)
	if err != nil {
		g.end(err)
		if s.Refused != nil {
			s.Refused(g.Remote(), err)
		}
		return
	}
	read()
	if !s.closing.Load() {
		end()
	}
	g.calls.Wait()
	if s.Left != nil {
		s.Left(g)
	}
	g.finish()
	await()
}

// open greets a client. read returns when no more of its requests are taken, and await when its
// connection is closed.
func (s *Server) open(g *Guest) (read, await func(), err error) {
	// Goroutine: ends the reading of a dismissed client; returns at once.
	unhook := context.AfterFunc(g.dismissed, func() { _ = g.under.CloseRead() }) // it fails where the connection has ended already
	if err := s.greet(g); err != nil {
		return nil, nil, err
	}
	if g.loop != nil {
		unhook() // gnet would close the connection at once, without the answers
		return g.loop.enroll(g)
	}
	var writing sync.WaitGroup
	// Goroutine: writes the answers; awaited by serve.
	writing.Go(g.write)
	return func() { s.read(g) }, writing.Wait, nil
}

func (s *Server) greet(g *Guest) error {
	// Wine and older versions of Windows lack some of these options. A client that has vanished
	// then keeps its place for longer, which is no reason to refuse all of them.
	_ = g.under.SetKeepAliveConfig(keepAlive)
	if err := g.conn.SetDeadline(time.Now().Add(greetTimeout)); err != nil {
		return err
	}
	if secure, ok := g.conn.(*tls.Conn); ok {
		if err := secure.Handshake(); err != nil {
			_ = g.under.CloseWrite() // the client is refused even if this fails
			_, _ = io.CopyN(io.Discard, g.under, refusedBytes)
			return err
		}
	}
	if err := greet(g.conn); err != nil {
		return err
	}
	return g.conn.SetDeadline(time.Time{})
}

// read takes requests.
func (s *Server) read(g *Guest) {
	for in := NewReader(g.conn); !s.closing.Load(); {
		if m, err := in.Next(); err != nil || !s.take(g, m) {
			return
		}
	}
}

// take takes a request, and reports whether the client may send more.
func (s *Server) take(g *Guest, m Message) bool {
	g.calls.Add(1)
	if err := s.Take(g, m); err != nil {
		g.calls.Done()
		return false
	}
	return true
}
