package member

import (
	"context"
	"errors"
	"io"
	"sync"
	"time"

	"github.com/panjf2000/gnet/v2"
)

// eventLoop serves many clients on one of gnet's loops, without a goroutine that reads or writes
// for each.
//
//	a turn:  read each connection that is ready --> take all those requests, in one go --> write all answers that wait
//
// Taking the requests together is the point: their writes reach the engine at once, and share a
// frame and a sync.
//
// Owner: gnet's goroutine, except for the fields under mu.
type eventLoop struct {
	gnet.BuiltinEventEngine
	server *Server
	client *gnet.Client

	requests []received // the requests of this turn
	bodies   []byte     // copies of their bodies, since gnet reuses its buffer
	written  []*loopGuest

	// mu guards the fields below. There is no single owner: any goroutine answers.
	mu        sync.Mutex
	unwritten []*loopGuest // guests with answers
	scheduled bool         // a call of Run is pending
}

// loopGuest is a client that an event loop serves.
//
// Owner: the loop.
type loopGuest struct {
	*Guest
	conn     gnet.Conn
	partial  []byte        // the beginning of a request
	spare    []byte        // for the next answers
	behind   time.Time     // when the client fell behind in reading answers; zero if it has not
	readDone chan struct{} // closed once no more requests are taken
	gone     chan struct{} // closed with the connection
}

// received is a request whose body is in [eventLoop].bodies.
type received struct {
	from       *loopGuest
	number     uint64
	kind       Kind
	start, end int
}

// startLoop starts an event loop. A client of gnet takes connections that were accepted elsewhere.
func startLoop(s *Server) (*eventLoop, error) {
	l := &eventLoop{server: s}
	var err error
	if l.client, err = gnet.NewClient(l, gnet.WithLogger(silent{}), gnet.WithNumEventLoop(1)); err != nil {
		return nil, err
	}
	return l, l.client.Start()
}

// enroll moves a greeted guest to the loop. See [Server.open] for the results.
func (l *eventLoop) enroll(g *Guest) (read, await func(), err error) {
	c := &loopGuest{Guest: g, readDone: make(chan struct{}), gone: make(chan struct{})}
	if _, err := l.client.EnrollContext(g.under, c); err != nil {
		return nil, nil, err
	}
	if c.conn == nil {
		return nil, nil, errors.New("the event loop did not take the connection")
	}
	read = func() {
		select {
		case <-c.readDone:
		case <-g.dismissed.Done():
			l.execute(c, gnet.RunnableFunc(func(context.Context) error { c.stopReading(); return nil }))
			<-c.readDone
		}
	}
	return read, func() { <-c.gone }, nil
}

// execute runs a task on the loop, after the connections that are ready were read.
func (l *eventLoop) execute(c *loopGuest, task gnet.Runnable) {
	if err := c.conn.EventLoop().Execute(context.Background(), task); err != nil {
		panic("BUG: an event loop ended before its guests: " + err.Error())
	}
}

// OnOpen implements [gnet.EventHandler].
func (l *eventLoop) OnOpen(conn gnet.Conn) ([]byte, gnet.Action) {
	c := conn.Context().(*loopGuest)
	c.conn = conn
	c.mu.Lock()
	defer c.mu.Unlock()
	c.link.conn, c.wake = conn, func() { l.schedule(c, true) }
	return nil, gnet.None
}

// OnClose implements [gnet.EventHandler].
func (l *eventLoop) OnClose(conn gnet.Conn, _ error) gnet.Action {
	c := conn.Context().(*loopGuest)
	c.mu.Lock()
	if c.ended == nil { // so that nobody closes it again
		c.ended = io.EOF
	}
	c.mu.Unlock()
	c.stopReading()
	close(c.gone)
	return gnet.None
}

func (c *loopGuest) reads() bool {
	select {
	case <-c.readDone:
		return false
	default:
		return true
	}
}

func (c *loopGuest) stopReading() {
	if c.reads() {
		close(c.readDone)
	}
}

// OnTraffic implements [gnet.EventHandler]. It takes all bytes, so that gnet buffers none.
func (l *eventLoop) OnTraffic(conn gnet.Conn) gnet.Action {
	c := conn.Context().(*loopGuest)
	chunk, err := conn.Next(-1)
	if err != nil || !c.reads() {
		return gnet.None
	}
	if len(c.partial) > 0 {
		c.partial = append(c.partial, chunk...)
		chunk = c.partial
	}
	rest, err := l.collect(c, chunk)
	switch {
	case err != nil:
		c.stopReading()
	case len(rest) == 0:
		c.partial = emptied(c.partial)
	case len(rest) != len(c.partial): // otherwise it is there already
		c.partial = append(c.partial[:0], rest...)
	}
	return gnet.None
}

// collect adds the whole requests at the start of chunk to those of the turn, and returns the other
// bytes.
func (l *eventLoop) collect(c *loopGuest, chunk []byte) (rest []byte, err error) {
	for {
		m, size, err := cutMessage(chunk)
		if size == 0 || err != nil {
			return chunk, err
		}
		if len(l.requests) == 0 {
			l.schedule(c, false)
		}
		l.requests = append(l.requests, received{c, m.Number, m.Kind, len(l.bodies), len(l.bodies) + len(m.Body)})
		l.bodies, chunk = append(l.bodies, m.Body...), chunk[size:]
	}
}

// schedule makes sure that Run follows, and that it writes the guest's answers if it has any.
func (l *eventLoop) schedule(c *loopGuest, answers bool) {
	l.mu.Lock()
	if answers {
		l.unwritten = append(l.unwritten, c)
	}
	first := !l.scheduled
	l.scheduled = true
	l.mu.Unlock()
	if first {
		l.execute(c, l)
	}
}

// Run ends a turn.
func (l *eventLoop) Run(context.Context) error {
	for _, r := range l.requests {
		if r.from.reads() && !l.server.take(r.from.Guest, Message{r.number, r.kind, l.bodies[r.start:r.end]}) {
			r.from.stopReading()
		}
	}
	clear(l.requests)
	l.requests, l.bodies = l.requests[:0], emptied(l.bodies)

	l.mu.Lock()
	l.written, l.unwritten, l.scheduled = l.unwritten, l.written[:0], false
	l.mu.Unlock()
	for _, c := range l.written {
		c.write()
	}
	clear(l.written)
	return nil
}

// closingPause is how often the loop checks whether a closing connection has sent everything, since
// gnet has no event for that.
const closingPause = 5 * time.Millisecond

// write passes the waiting answers to gnet. That buffers without a limit, so a client that doesn't
// take them is disconnected. On Windows gnet doesn't buffer, and such a client blocks the loop.
func (c *loopGuest) write() {
	out, closing, ended := c.takeWaiting(c.spare)
	if ended != nil {
		return
	}
	var err error
	if len(out) > 0 {
		_, err = c.conn.Write(out)
	}
	switch {
	case err != nil:
		return // gnet has closed the connection
	case c.conn.OutboundBuffered() == 0:
		c.behind = time.Time{}
	case c.behind.IsZero():
		c.behind = time.Now()
	}
	switch sent := c.behind.IsZero(); {
	case (closing && sent) || (!sent && time.Since(c.behind) > writeTimeout):
		c.end(errClosed)
	case closing:
		// Goroutine: makes the loop check again; returns at once.
		time.AfterFunc(closingPause, c.finish)
	}
	c.spare = emptied(out)
}

// silent discards gnet's log. Its errors are those of single connections, which end.
type silent struct{}

func (silent) Debugf(string, ...any) {}
func (silent) Infof(string, ...any)  {}
func (silent) Warnf(string, ...any)  {}
func (silent) Errorf(string, ...any) {}
func (silent) Fatalf(string, ...any) {}
