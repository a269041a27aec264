package member

import (
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"net"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/cause"
	"github.com/millrace/millrace/pipeline"
)

// Conn is a connection to a node's process. Its methods may be called concurrently, and calls don't
// wait for each other. It does not reconnect: after a [ConnectionError], or once it is not open,
// dial again.
type Conn struct {
	address string
	link    link
	work    sync.WaitGroup
	done    chan struct{}
	heard   atomic.Uint64

	// mu guards the fields below. There is no single owner: callers come and go while answers
	// arrive.
	mu    sync.Mutex
	last  uint64 // number of the newest call
	calls map[uint64]func(Message, error)
}

// Options are for [Dial]. The zero value is a plain connection.
type Options struct {
	Secure *tls.Config // for TLS
	// Fill, if not nil, is called before each write, and whenever Ready has a value. It may
	// [Conn.Send] more.
	Fill  func()
	Ready chan struct{} // with capacity 1
	Ended func()        // called once the connection has ended and all calls are answered; nil for nothing
}

// Dial connects to a node's port for clients, once, and waits for the node's answer until ctx ends.
// The client is one of group 1. Errors: a [ConnectionError].
func Dial(ctx context.Context, address string, o Options) (*Client, error) {
	conn, err := new(net.Dialer).DialContext(ctx, "tcp", address)
	if err != nil {
		return nil, &ConnectionError{address, err}
	}
	if o.Secure != nil {
		conn = tls.Client(conn, o.Secure)
	}
	if o.Ready == nil {
		o.Ready = make(chan struct{}, 1)
	}
	c := &Conn{address: address, done: make(chan struct{}), calls: map[uint64]func(Message, error){}}
	c.link.conn, c.link.ready, c.link.fill = conn, o.Ready, o.Fill
	// Goroutine: aborts the greeting when ctx ends; returns at once.
	unhook := context.AfterFunc(ctx, func() { c.link.end(context.Cause(ctx)) })
	if err = greet(conn); !unhook() {
		err = context.Cause(ctx)
	}
	if err != nil {
		return nil, &ConnectionError{address, c.link.end(err)}
	}
	// Goroutine: writes to the connection; ends with it.
	c.work.Go(c.link.write)
	// Goroutine: reads from the connection; ends with it.
	c.work.Go(c.read)
	// Goroutine: reports the end of the connection; ends after the reader and the writer.
	go func() {
		c.work.Wait()
		if o.Ended != nil {
			o.Ended()
		}
		close(c.done)
	}()
	return &Client{c, 1}, nil
}

// Address returns the address that was dialed.
func (c *Conn) Address() string { return c.address }

// Open returns false once the connection has ended and all calls are answered.
func (c *Conn) Open() bool {
	select {
	case <-c.done:
		return false
	default:
		return true
	}
}

// Close closes the connection. Waiting calls get an error.
func (c *Conn) Close() {
	c.link.end(errClosed)
	<-c.done
}

// Fail closes the connection for a reason, without waiting for its end.
func (c *Conn) Fail(why error) { c.link.end(why) }

// Waiting returns the number of calls without an answer, and that of all messages received so far.
func (c *Conn) Waiting() (calls int, heard uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.calls), c.heard.Load()
}

// read delivers answers until the connection ends.
func (c *Conn) read() {
	var err error
	for in := NewReader(c.link.conn); err == nil; {
		var m Message
		if m, err = in.Next(); err != nil {
			break
		}
		c.heard.Add(1)
		if !m.Kind.answers() {
			err = fmt.Errorf("an answer of kind %d: %w", m.Kind, codec.ErrCorrupt)
			break
		}
		answer := c.pending(m.Number, m.Kind != Piece)
		switch {
		case answer == nil: // the caller has given up
		case m.Kind == Failed:
			answer(m, readFailure(c.address, m.Body))
		default:
			answer(m, nil)
		}
	}
	err = &ConnectionError{c.address, c.link.end(err)}
	c.mu.Lock()
	calls := c.calls
	c.calls = nil
	c.mu.Unlock()
	for _, answer := range calls {
		answer(Message{}, err)
	}
}

// pending returns the callback of an unanswered call, or nil. It removes the callback if the call
// is ending.
func (c *Conn) pending(number uint64, ends bool) func(Message, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	answer := c.calls[number]
	if ends {
		delete(c.calls, number)
	}
	return answer
}

// Send sends a request. answer is called with each piece of the result, and finally with the last
// piece, the node's error, or a [ConnectionError] that leaves the outcome unknown. It must not
// block or keep the message. If Send itself returns a [ConnectionError], the node has not received
// the request, and answer is not called.
func (c *Conn) Send(k Kind, body []byte, answer func(Message, error)) (number uint64, err error) {
	c.mu.Lock()
	open := c.calls != nil
	if open {
		c.last++
		number = c.last
		c.calls[number] = answer
	}
	c.mu.Unlock()
	err = c.link.send(Message{number, k, body})
	if err != nil && (!open || c.pending(number, true) != nil) { // else the end of the connection has answered it
		return 0, &ConnectionError{c.address, err}
	}
	return number, nil
}

// Call sends a request and returns the result. changes is true for requests that change something,
// whose outcome is unknown without an answer. Errors: an [Error] from the node; a
// [ConnectionError]; the context's.
func (c *Conn) Call(ctx context.Context, k Kind, body []byte, changes bool) ([]byte, error) {
	if ctx.Err() != nil {
		return nil, pipeline.EndedWaiting(ctx, "a call to begin")
	}
	var result []byte
	answered := make(chan error, 1)
	number, err := c.Send(k, body, func(m Message, err error) {
		if err == nil {
			result = append(result, m.Body...)
		}
		if m.Kind != Piece {
			answered <- err
		}
	})
	if err != nil {
		return nil, err
	}
	select {
	case err = <-answered:
	case <-ctx.Done():
		if c.pending(number, true) == nil { // the answer is being delivered
			err = <-answered
		} else {
			err = pipeline.EndedWaiting(ctx, c.address+" to answer")
		}
	}
	if err != nil && changes && !errors.As(err, new(*Error)) {
		err = &engine.UnknownError{Cause: err}
	}
	if err != nil {
		return nil, err
	}
	return result, nil
}

// ConnectionError says that there is no connection to a node. The call that returns it had no
// effect; one with an unknown outcome returns it in an [engine.UnknownError]. Dial again, or ask
// another node.
type ConnectionError struct {
	Address string
	Cause   error
}

// Error names the address.
func (e *ConnectionError) Error() string {
	return fmt.Sprintf("no connection with %s: %v", e.Address, e.Cause)
}

// Unwrap returns the cause and [engine.ErrStopped], which gives the error its class.
func (e *ConnectionError) Unwrap() error { return cause.Errorf("%w: %w", engine.ErrStopped, e.Cause) }
