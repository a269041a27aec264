package main

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/tidwall/redcon"
)

const clientsMax = 10000

// visitors counts the clients of a node.
type visitors struct {
	connected atomic.Int64
	last      atomic.Int64 // ID
	processed atomic.Int64 // commands
	open      sync.WaitGroup
}

// serve serves clients until the listener is closed. When the node's context has ended, each gets
// the answers to the commands that the node has read. Later commands have no effect.
func (n *node) serve() error {
	handle := func(conn redcon.Conn, first redcon.Command) {
		conn.Context().(*client).serve(conn, append([]redcon.Command{first}, conn.ReadPipeline()...))
	}
	accept := func(conn redcon.Conn) bool {
		if n.connected.Load() >= clientsMax {
			conn.WriteError("ERR max number of clients reached")
			return false
		}
		n.connected.Add(1)
		n.open.Add(1)
		// Only admitted connections linger: a refused one is closed by the goroutine that accepts.
		conn.NetConn().(*boundedConn).Conn.(*outbox).lingerMax = n.timeout
		// Goroutine: interrupts the connection when the node stops; returns at once.
		unregister := context.AfterFunc(n.ctx, func() {
			_ = conn.NetConn().SetReadDeadline(time.Now())
			_ = conn.NetConn().SetWriteDeadline(time.Now().Add(n.timeout + time.Second)) // for a client that doesn't read its last answers
		})
		conn.SetContext(&client{node: n, id: n.last.Add(1), address: conn.RemoteAddr(), asked: make([]inquiry, len(n.groups)), unregister: unregister})
		return true
	}
	closed := func(conn redcon.Conn, _ error) {
		conn.Context().(*client).unregister()
		n.connected.Add(-1)
		n.open.Done()
	}
	server := redcon.NewServer("", handle, accept, closed)
	server.AcceptError = func(error) { time.Sleep(10 * time.Millisecond) } // too many open files, for example
	err := server.Serve(&clientListener{n.listener, &n.open})
	n.open.Wait()
	return err
}

type clientListener struct {
	net.Listener
	clients *sync.WaitGroup
}

// Accept returns the error of a closed listener once all clients have left: the server then closes
// the other connections.
func (l *clientListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if errors.Is(err, net.ErrClosed) {
		l.clients.Wait()
	}
	return &boundedConn{Conn: newOutbox(conn)}, err
}
