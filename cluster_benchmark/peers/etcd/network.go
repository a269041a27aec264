package main

import (
	"bufio"
	"encoding/binary"
	"io"
	"net"
	"sync"

	"github.com/millrace/millrace/cluster_benchmark/target"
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

// linkBuffer is the buffer size in bytes at each end of a connection.
const linkBuffer = 256 << 10

// connect returns a queue whose messages reach a node over a new loopback connection, until its channel is closed.
func (c *cluster) connect(to *node) (*queue, error) {
	near, far, err := target.DialLoopback()
	if err != nil {
		return nil, err
	}
	link := newQueue()
	c.links = append(c.links, &link)
	// Goroutine: writes to the connection; ended and awaited by Close.
	c.running.Go(func() { write(near, &link) })
	// Goroutine: reads from the connection; ended and awaited by Close.
	c.running.Go(func() { read(far, to) })
	return &link, nil
}

// write sends queued messages, each prefixed with its length, and flushes once per batch taken from the queue.
func write(conn net.Conn, link *queue) {
	defer conn.Close()
	w := bufio.NewWriterSize(conn, linkBuffer)
	var messages []message
	var buf []byte
	for range link.ready {
		messages = link.drain(messages)
		for i := range messages {
			var err error
			if buf, err = appendMessage(append(buf[:0], 0, 0, 0, 0), messages[i]); err != nil {
				panic("BUG: a message of the library can't be encoded: " + err.Error())
			}
			binary.LittleEndian.PutUint32(buf, uint32(len(buf)-4))
			_, _ = w.Write(buf) // Flush returns the error
		}
		if w.Flush() != nil {
			return // the other end has failed
		}
	}
}

// read delivers incoming messages until the connection closes.
func read(conn net.Conn, to *node) {
	defer conn.Close()
	r := bufio.NewReaderSize(conn, linkBuffer)
	var header [4]byte
	var buf []byte
	for {
		if _, err := io.ReadFull(r, header[:]); err != nil {
			return
		}
		size := int(binary.LittleEndian.Uint32(header[:]))
		if cap(buf) < size {
			buf = make([]byte, 2*size)
		}
		buf = buf[:size]
		if _, err := io.ReadFull(r, buf); err != nil {
			return
		}
		m, err := readMessage(buf)
		if err != nil {
			panic("BUG: a message of the library can't be decoded: " + err.Error())
		}
		to.put(m)
	}
}
