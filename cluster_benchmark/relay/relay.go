package relay

import (
	"bytes"
	"context"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"golang.org/x/sync/semaphore"

	"github.com/millrace/millrace/cluster_benchmark/child"
	"github.com/millrace/millrace/cluster_benchmark/pause"
	"github.com/millrace/millrace/cluster_benchmark/target"
)

// Bounds for each direction of a connection. The sender waits while one is reached.
const (
	readBytesMax  = 256 << 10
	heldBytesMax  = 32 << 20
	heldChunksMax = 1 << 14
)

// acceptPause is the wait after a failed accept, as when descriptors run out.
const acceptPause = 10 * time.Millisecond

// Config is the configuration of a relay.
type Config struct {
	Links []target.Link `json:"links"`
	// RoundTrip is the sum of the times for which bytes are held in both directions. Passing them
	// on takes time too; see [Correct].
	RoundTrip time.Duration `json:"round_trip_ns"`
}

// Relay passes connections on, with a delay.
type Relay struct {
	delay time.Duration // of each direction
	ctx   context.Context
	end   context.CancelFunc
	work  sync.WaitGroup
}

// Child runs a relay for the parent process; see package child.
func Child(in io.Reader, out io.Writer) error {
	return child.Serve(in, out, func(cfg Config) (child.Service, error) {
		r, err := Open(cfg)
		if err != nil {
			return child.Service{}, err
		}
		return child.Service{Answer: struct{}{}, Close: r.Close}, nil
	})
}

// Open listens at the address of each link.
func Open(cfg Config) (*Relay, error) {
	r := &Relay{delay: cfg.RoundTrip / 2}
	r.ctx, r.end = context.WithCancel(context.Background())
	for _, link := range cfg.Links {
		listener, err := net.Listen("tcp", link.Address)
		if err != nil {
			return nil, errors.Join(err, r.Close())
		}
		// Goroutine: closes the listener; awaited by Close.
		r.work.Go(func() {
			<-r.ctx.Done()
			_ = listener.Close() // nothing is left to lose
		})
		// Goroutine: accepts connections to one node; ended and awaited by Close.
		r.work.Go(func() { r.accept(listener, link.Listen) })
	}
	return r, nil
}

// Close ends all connections.
func (r *Relay) Close() error {
	r.end()
	r.work.Wait()
	return nil
}

func (r *Relay) accept(listener net.Listener, node string) {
	timer := pause.Coarse{}
	for r.ctx.Err() == nil {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil {
			timer.Pause(acceptPause)
			continue
		}
		// Goroutine: relays one connection; ended and awaited by Close.
		r.work.Go(func() { r.connect(conn.(*net.TCPConn), node) })
	}
}

// connect relays a connection until both directions have ended. If the node does not listen, the
// connection is closed.
func (r *Relay) connect(near *net.TCPConn, node string) {
	defer near.Close()
	conn, err := new(net.Dialer).DialContext(r.ctx, "tcp", node)
	if err != nil {
		return
	}
	far := conn.(*net.TCPConn)
	defer far.Close()
	// Goroutine: breaks both connections when the relay closes; returns at once.
	unhook := context.AfterFunc(r.ctx, func() { _, _ = near.Close(), far.Close() })
	defer unhook()
	var both sync.WaitGroup
	for _, ends := range [][2]*net.TCPConn{{near, far}, {far, near}} {
		if r.delay <= spinMax {
			// Goroutine: passes one direction on; ends with its connection.
			both.Go(func() { pass(ends[0], ends[1], r.delay) })
			continue
		}
		l := &line{from: ends[0], to: ends[1], chunks: make(chan chunk, heldChunksMax), room: semaphore.NewWeighted(heldBytesMax)}
		// Goroutine: reads one direction; ends with its connection.
		both.Go(func() { l.receive(r.delay) })
		// Goroutine: writes what was read; ends after the reader.
		both.Go(l.deliver)
	}
	both.Wait()
}

// spinMax is the longest delay that [pass] waits out itself. A timer and another goroutine would
// add more than that.
const spinMax = 30 * time.Microsecond

// pass relays one direction of a connection with a short delay.
func pass(from, to *net.TCPConn, delay time.Duration) {
	buffer := make([]byte, readBytesMax)
	for {
		n, readErr := from.Read(buffer)
		for read := time.Now(); time.Since(read) < delay; {
		}
		if _, err := to.Write(buffer[:n]); err != nil {
			_ = from.Close() // the sender learns of it
			return
		}
		if readErr != nil {
			_ = to.CloseWrite() // it fails if the connection is broken
			return
		}
	}
}

// line is one direction of a connection.
type line struct {
	from, to *net.TCPConn
	chunks   chan chunk
	room     *semaphore.Weighted // bytes of chunks
}

// chunk is what one read returned. The last one may be empty.
type chunk struct {
	data []byte
	due  time.Time
}

func (l *line) receive(delay time.Duration) {
	defer close(l.chunks)
	buffer := make([]byte, readBytesMax)
	for {
		n, err := l.from.Read(buffer)
		due := time.Now().Add(delay)
		_ = l.room.Acquire(context.Background(), int64(n)) // deliver releases every chunk
		l.chunks <- chunk{bytes.Clone(buffer[:n]), due}
		if err != nil {
			return
		}
	}
}

func (l *line) deliver() {
	timer := pause.Precise()
	defer timer.Close()
	broken := false
	for c := range l.chunks {
		if wait := time.Until(c.due); wait > 0 && !broken {
			timer.Pause(wait)
		}
		if _, err := l.to.Write(c.data); err != nil && !broken {
			broken = true
			_ = l.from.Close() // the sender learns of it, and receive ends
		}
		l.room.Release(int64(len(c.data)))
	}
	_ = l.to.CloseWrite() // it fails if the connection is broken
}
