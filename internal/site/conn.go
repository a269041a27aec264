package site

import (
	"bytes"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"
)

const (
	// pieceBytes is how much a connection sends before the others of its link get a turn.
	pieceBytes = 64 << 10
	// unreadBytesMax is TCP's window: the writer waits while this much is on its way or unread.
	unreadBytesMax = 32 << 20
)

// conn is one end of a connection. It needs no goroutine: bytes carry the time of their arrival,
// and the reader waits for that.
type conn struct {
	in, out       *stream
	local, remote net.Addr
}

func connect(from, to *Link, addr net.Addr) (caller, callee *conn) {
	there, back := newStream(from, to), newStream(to, from)
	source := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}
	return &conn{in: back, out: there, local: source, remote: addr}, &conn{in: there, out: back, local: addr, remote: source}
}

// stream is one direction of a connection.
//
// Owner: shared by its reader and its writer; mu guards it.
type stream struct {
	from, to *Link

	mu             sync.Mutex
	reader, writer end
	// unread has the bytes of all pieces. One buffer spares the tests an allocation for each write.
	unread bytes.Buffer
	pieces []piece
	// burstBytes counts the bytes of the writer's present burst on the link.
	burstBytes int
	// nextBurst is when the bytes of the last complete burst will have left.
	nextBurst time.Time
}

// piece is what one write has sent. One without bytes is the end of the stream.
type piece struct {
	size    int
	arrival time.Time
}

// end is the state of a stream's reader or writer.
type end struct {
	err      error
	deadline time.Time
	changed  chan struct{}
	timer    *time.Timer
}

func newStream(from, to *Link) *stream {
	newEnd := func() end { return end{changed: make(chan struct{}, 1), timer: time.NewTimer(0)} }
	return &stream{from: from, to: to, reader: newEnd(), writer: newEnd()}
}

func (e *end) wake() {
	select {
	case e.changed <- struct{}{}:
	default:
	}
}

func (e *end) fail(err error) {
	e.err = err
	e.wake()
}

// failure returns the error that ends a call now, if any.
func (e *end) failure() error {
	if e.err == nil && !e.deadline.IsZero() && !time.Now().Before(e.deadline) {
		return os.ErrDeadlineExceeded
	}
	return e.err
}

// wait releases mu until the stream changes, or until a time, if that is not zero, or the deadline.
func (s *stream) wait(e *end, until time.Time) {
	if until.IsZero() || (!e.deadline.IsZero() && e.deadline.Before(until)) {
		until = e.deadline
	}
	var due <-chan time.Time
	if !until.IsZero() {
		e.timer.Reset(time.Until(until))
		due = e.timer.C
	}
	s.mu.Unlock()
	defer s.mu.Lock()
	select {
	case <-due:
	case <-e.changed:
	}
}

func (s *stream) locked(change func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	change()
}

func (s *stream) reset() {
	s.locked(func() {
		s.reader.fail(syscall.ECONNRESET)
		s.writer.fail(syscall.ECONNRESET)
	})
}

func (s *stream) send(data []byte) {
	left := later(s.from.out.reserve(len(data)), s.to.in.reserve(len(data)))
	if s.burstBytes += len(data); s.burstBytes >= pieceBytes {
		s.burstBytes, s.nextBurst = 0, left
	}
	s.pieces = append(s.pieces, piece{size: len(data), arrival: s.from.arrival(s.to, left)})
	s.unread.Write(data)
	if len(s.pieces) == 1 {
		s.reader.wake()
	}
}

// receive copies the bytes that have arrived.
func (s *stream) receive(p []byte) (n int) {
	for now := time.Now(); n < len(p) && len(s.pieces) > 0; {
		first := &s.pieces[0]
		if first.arrival.After(now) || first.size == 0 {
			break
		}
		taken := min(len(p)-n, first.size)
		n += taken
		if first.size -= taken; first.size == 0 {
			s.pieces = s.pieces[1:]
		}
	}
	if s.unread.Len() >= unreadBytesMax {
		s.writer.wake()
	}
	return copy(p, s.unread.Next(n))
}

func (c *conn) Read(p []byte) (int, error) {
	s := c.in
	s.mu.Lock()
	defer s.mu.Unlock()
	for {
		switch err := s.reader.failure(); {
		case err != nil:
			return 0, err
		case len(s.pieces) == 0:
			s.wait(&s.reader, time.Time{})
		case s.pieces[0].arrival.After(time.Now()):
			s.wait(&s.reader, s.pieces[0].arrival)
		case s.pieces[0].size == 0:
			return 0, io.EOF
		default:
			return s.receive(p), nil
		}
	}
}

func (c *conn) Write(p []byte) (n int, _ error) {
	s := c.out
	s.from.sends.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	for n < len(p) {
		switch err := s.writer.failure(); {
		case err != nil:
			return n, err
		case s.unread.Len() >= unreadBytesMax:
			s.wait(&s.writer, time.Time{})
		case s.nextBurst.After(time.Now()):
			s.wait(&s.writer, s.nextBurst)
		default:
			size := min(len(p)-n, pieceBytes)
			s.send(p[n : n+size])
			n += size
		}
	}
	return n, nil
}

// Close lets the peer read what was sent before, as TCP does.
func (c *conn) Close() error {
	c.out.locked(func() {
		c.out.writer.fail(net.ErrClosed)
		c.out.send(nil)
	})
	c.in.locked(func() {
		c.in.reader.fail(net.ErrClosed)
		c.in.writer.fail(syscall.EPIPE)
	})
	link := c.out.from
	link.network.mu.Lock()
	defer link.network.mu.Unlock()
	delete(link.conns, c)
	return nil
}

func (s *stream) setDeadline(e *end, t time.Time) {
	s.locked(func() {
		e.deadline = t
		e.wake()
	})
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.setDeadline(&c.in.reader, t)
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.setDeadline(&c.out.writer, t)
	return nil
}

func (c *conn) SetDeadline(t time.Time) error {
	c.in.setDeadline(&c.in.reader, t)
	return c.SetWriteDeadline(t)
}

func (c *conn) LocalAddr() net.Addr  { return c.local }
func (c *conn) RemoteAddr() net.Addr { return c.remote }
