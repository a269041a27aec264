package member

import (
	"errors"
	"net"
	"sync"
	"time"
)

// writeTimeout is how long a write may block before the other end is considered dead.
const writeTimeout = 30 * time.Second

// link writes the messages of one end of a connection.
type link struct {
	conn  net.Conn
	ready chan struct{} // signals that messages may be waiting
	fill  func()        // adds messages before each write; nil for none

	// mu guards the fields below. There is no single owner: any goroutine sends, and another one
	// writes.
	mu      sync.Mutex
	wake    func() // replaces ready for a connection on an event loop
	woken   bool   // wake was called since the waiting messages were taken
	waiting []byte
	filling bool  // fill is running, so new messages need no further call of it
	closing bool  // close the connection once all messages are written
	ended   error // why the link has ended
}

// send queues a message. After an error it will not be sent.
func (l *link) send(m Message) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.waiting = m.Append(l.waiting)
		if !l.filling {
			l.wakeWriter()
		}
	}
	return l.ended
}

// wakeWriter tells the writer that there is work. mu is held.
func (l *link) wakeWriter() {
	if l.wake != nil {
		if !l.woken && l.ended == nil {
			l.woken = true
			l.wake()
		}
		return
	}
	select {
	case l.ready <- struct{}{}:
	default:
	}
}

// write writes until the link ends, or is finished and everything is written.
func (l *link) write() {
	var spare []byte
	for {
		<-l.ready
		if l.fill != nil {
			l.mu.Lock()
			l.filling = true
			l.mu.Unlock()
			l.fill()
		}
		out, closing, ended := l.takeWaiting(spare)
		if ended != nil {
			return
		}
		err := l.conn.SetWriteDeadline(time.Now().Add(writeTimeout))
		if err == nil && len(out) > 0 {
			_, err = l.conn.Write(out)
		}
		if err == nil && closing {
			err = errClosed
		}
		if err != nil {
			l.end(err)
			return
		}
		spare = emptied(out)
	}
}

// takeWaiting exchanges the waiting messages for an empty buffer.
func (l *link) takeWaiting(spare []byte) (out []byte, closing bool, ended error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	out, l.waiting = l.waiting, spare
	l.filling, l.woken = false, false
	return out, l.closing, l.ended
}

// emptied returns a buffer for reuse, unless it is large.
func emptied(b []byte) []byte {
	if cap(b) > bufferKeptMax {
		return nil
	}
	return b[:0]
}

// finish closes the connection when everything is written.
func (l *link) finish() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.closing = true
	l.wakeWriter()
}

// end closes the connection. It returns the first reason.
func (l *link) end(why error) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.ended == nil {
		l.ended = why
		_ = l.conn.Close() // whatever it says, nothing more is sent or read
		l.wakeWriter()
	}
	return l.ended
}

// errClosed is the reason of a connection that its own end has closed.
var errClosed = errors.New("it was closed")
