package main

import (
	"bufio"
	"context"
	"encoding/binary"
	"errors"
	"io"
	"net"
	"sync"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/pause"
	"github.com/millrace/millrace/cluster_benchmark/peers"
	"github.com/millrace/millrace/codec"
)

// queue passes messages to a goroutine: the driver of a node, or the writer of a connection.
type queue struct {
	ready chan struct{} // capacity 1; a token when something waits

	mu       sync.Mutex
	messages []message
}

func newQueue() queue { return queue{ready: make(chan struct{}, 1)} }

// put queues a message. The data it points to must not change afterwards.
func (q *queue) put(m message) {
	q.mu.Lock()
	q.messages = append(q.messages, m)
	q.mu.Unlock()
	q.poke()
}

func (q *queue) poke() {
	select {
	case q.ready <- struct{}{}:
	default:
	}
}

// drain returns all queued messages and reuses room for the next ones.
func (q *queue) drain(room []message) []message {
	clear(room)
	q.mu.Lock()
	defer q.mu.Unlock()
	taken := q.messages
	q.messages = room[:0]
	return taken
}

const (
	// linkBuffer is the buffer size in bytes at each end of a connection.
	linkBuffer = 256 << 10
	// messageBytesMax is above the largest write. A longer message is not from a peer.
	messageBytesMax = 32 << 20
	dialTimeout     = 2 * time.Second
)

// network has a node's TCP connections: one to each peer, which it dials when it has messages, and
// one from each.
type network struct {
	links []*queue // to each node
	ctx   context.Context
	end   context.CancelFunc
	work  sync.WaitGroup
}

// openNetwork listens, and delivers the messages that arrive to inbox.
func openNetwork(cfg peers.NodeConfig, inbox *queue) (*network, error) {
	listener, err := net.Listen("tcp", cfg.Listen)
	if err != nil {
		return nil, err
	}
	w := &network{}
	w.ctx, w.end = context.WithCancel(context.Background())
	// Goroutine: accepts connections; ended and awaited by close.
	w.work.Go(func() { w.accept(listener, inbox) })
	for id := codec.NodeID(1); int(id) <= len(cfg.Members); id++ {
		if id == cfg.ID {
			w.links = append(w.links, inbox)
			continue
		}
		link := newQueue()
		w.links = append(w.links, &link)
		// Goroutine: writes to one peer; ended and awaited by close.
		w.work.Go(func() { w.send(&link, cfg.Members[id]) })
	}
	return w, nil
}

func (w *network) close() {
	w.end()
	w.work.Wait()
}

// closeAtEnd makes the end of the network interrupt the user of c. The returned function closes c
// at once.
func (w *network) closeAtEnd(c io.Closer) func() {
	// Goroutine: closes a socket; returns at once.
	unhook := context.AfterFunc(w.ctx, func() { _ = c.Close() })
	return func() {
		unhook()
		_ = c.Close() // nothing is read or written any more
	}
}

func (w *network) accept(listener net.Listener, inbox *queue) {
	defer w.closeAtEnd(listener)()
	for {
		conn, err := listener.Accept()
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // as when descriptors have run out
			pause.Coarse{}.Pause(tick)
			continue
		}
		// Goroutine: reads from one peer; ended and awaited by close.
		w.work.Go(func() {
			defer w.closeAtEnd(conn)()
			read(conn, inbox)
		})
	}
}

// wait waits for messages, and returns false at the end of the network.
func (w *network) wait(link *queue) bool {
	select {
	case <-link.ready:
		return true
	case <-w.ctx.Done():
		return false
	}
}

// send sends a link's messages. Those for a peer that can't be reached are dropped; Raft repeats
// them.
func (w *network) send(link *queue, address string) {
	for w.wait(link) {
		conn, err := (&net.Dialer{Timeout: dialTimeout}).DialContext(w.ctx, "tcp", address)
		if err != nil {
			link.drain(nil)
			continue
		}
		w.write(conn, link)
	}
}

// write sends queued messages, each prefixed with its length, and flushes once per batch taken from
// the queue.
func (w *network) write(conn net.Conn, link *queue) {
	defer w.closeAtEnd(conn)()
	out := bufio.NewWriterSize(conn, linkBuffer)
	var messages []message
	var buf []byte
	for {
		messages = link.drain(messages)
		for i := range messages {
			var err error
			if buf, err = appendMessage(append(buf[:0], 0, 0, 0, 0), messages[i]); err != nil {
				panic("BUG: a message of the library can't be encoded: " + err.Error())
			}
			binary.LittleEndian.PutUint32(buf, uint32(len(buf)-4))
			_, _ = out.Write(buf) // Flush returns the error
		}
		if out.Flush() != nil || !w.wait(link) {
			return
		}
	}
}

// read delivers incoming messages until the connection ends, or turns out not to be a peer's.
func read(conn net.Conn, inbox *queue) {
	r := bufio.NewReaderSize(conn, linkBuffer)
	var header [4]byte
	var buf []byte
	for {
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return
		}
		size := int(binary.LittleEndian.Uint32(header[:]))
		if size > messageBytesMax {
			return
		}
		if cap(buf) < size {
			buf = make([]byte, 2*size)
		}
		buf = buf[:size]
		if _, err := io.ReadFull(r, buf); err != nil {
			return
		}
		m, err := readMessage(buf)
		if err != nil {
			return
		}
		inbox.put(m)
	}
}
