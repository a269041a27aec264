package member

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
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
	callsMax       = 4096 // concurrent ones of a client; more must wait
	greetTimeout   = 10 * time.Second
	refusedBytes   = 32 << 10 // read from a client whose certificate is refused, since closing a connection with unread bytes discards the reason
)

// keepAlive notices clients whose machine is gone.
var keepAlive = net.KeepAliveConfig{Enable: true, Idle: 5 * time.Second, Interval: 2 * time.Second, Count: 3}

// Server answers the requests of clients. The exported fields are set before Serve.
type Server struct {
	Listener net.Listener
	Secure   *tls.Config // nil for plain connections
	// Take takes the requests of a client in turn. Each must be answered once, by [Guest.Answer], unless Take returns an error, which
	// ends the connection. The message is valid until Take returns.
	Take func(*Guest, Message) error
	// Refused, if not nil, is called with the reason why a client was not served.
	Refused func(remote net.Addr, err error)
	// Uses, if not nil, reports whether a client uses the node. One that doesn't gives way to the next client where there is no other place.
	Uses func(*Guest) bool
	// Left, if not nil, is called when a client is gone and all of its requests are answered.
	Left func(*Guest)

	work sync.WaitGroup

	// mu guards the fields below, since each client has its own goroutine.
	mu      sync.Mutex
	guests  map[*Guest]bool
	places  int
	closing atomic.Bool
}

// Guest is a client at the node's end.
type Guest struct {
	link
	under *net.TCPConn
	calls sync.WaitGroup
	room  chan struct{} // for concurrent calls
	ctx   context.Context
}

// Remote returns the client's address.
func (g *Guest) Remote() net.Addr { return g.under.RemoteAddr() }

// Go runs a call on its own goroutine. Its context ends when nobody waits for the answer any more.
func (g *Guest) Go(call func(context.Context)) {
	g.room <- struct{}{}
	// Goroutine: runs one call; awaited when the client's connection ends.
	g.calls.Go(func() {
		call(g.ctx)
		<-g.room
	})
}

// Answer answers a request, with the error if it is not nil. leader is the node that leads as far as this one knows, 0 for none.
func (g *Guest) Answer(number uint64, result []byte, err error, leader codec.NodeID) {
	for ; err == nil && len(result) > pieceBytesMax; result = result[pieceBytesMax:] {
		_ = g.send(Message{number, Piece, result[:pieceBytesMax]})
	}
	m := Message{number, Done, result}
	if err != nil {
		m.Kind, m.Body = Failed, appendFailure(nil, err, leader)
	}
	_ = g.send(m) // it fails where nobody is there any more
	g.calls.Done()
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
			if err != nil { // too many open files, say: others may end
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
		_ = conn.Close() // nothing was said on it
		return
	}
	s.guests[g] = true
	// Goroutine: serves one client; ends with its connection, or by Close.
	s.work.Go(func() { s.serve(g) })
}

// makeRoom disconnects a client that doesn't use the node, and reports whether there was one. mu is held.
func (s *Server) makeRoom() bool {
	for g := range s.guests {
		if s.Uses != nil && !s.Uses(g) {
			_ = g.under.Close() // whatever it says, the place is free
			delete(s.guests, g)
			return true
		}
	}
	return false
}

// Close stops reading and returns when all requests are answered and all connections are closed. Before it, make the node answer what it
// has accepted.
func (s *Server) Close() error {
	s.closing.Store(true)
	err := s.Listener.Close()
	s.mu.Lock()
	for g := range s.guests {
		_ = g.under.CloseRead() // it fails where the connection has ended already
	}
	s.mu.Unlock()
	s.work.Wait()
	return err
}

// serve serves a client until it disconnects, breaks the protocol or the server closes.
func (s *Server) serve(g *Guest) {
	var end context.CancelFunc
	g.ctx, end = context.WithCancel(context.Background())
	defer end()
	defer func() {
		s.mu.Lock()
		delete(s.guests, g)
		s.mu.Unlock()
	}()
	if err := s.greet(g); err != nil {
		g.end(err)
		if s.Refused != nil {
			s.Refused(g.Remote(), err)
		}
		return
	}
	var writing sync.WaitGroup
	// Goroutine: writes the answers; awaited below.
	writing.Go(g.write)
	s.read(g)
	if !s.closing.Load() {
		end()
	}
	g.calls.Wait()
	if s.Left != nil {
		s.Left(g)
	}
	g.finish()
	writing.Wait()
}

func (s *Server) greet(g *Guest) error {
	err := errors.Join(g.under.SetKeepAliveConfig(keepAlive), g.conn.SetDeadline(time.Now().Add(greetTimeout)))
	if err != nil {
		return err
	}
	if secure, ok := g.conn.(*tls.Conn); ok {
		if err := secure.Handshake(); err != nil {
			_ = g.under.CloseWrite() // it is refused whether or not it hears why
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
		m, err := in.Next()
		if err != nil {
			return
		}
		g.calls.Add(1)
		if err := s.Take(g, m); err != nil {
			g.calls.Done()
			return
		}
	}
}
