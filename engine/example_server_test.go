package engine_test

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"net"

	"github.com/panjf2000/gnet/v2"

	"github.com/millrace/millrace/engine"
)

// Write one value after the other, each from the answer to the one before.
func ExampleRaft_ProposeAsync_chain() {
	nodes, shelves, leader := openShelves(context.Background(), func(*engine.Config) {})
	for _, n := range nodes {
		defer n.Close()
	}
	node, commands, done := nodes[leader], [][]byte{[]byte("cup"), []byte("book"), []byte("lamp")}, make(chan error, 1)

	var next func(engine.Result, error)
	next = func(_ engine.Result, err error) {
		if err != nil || len(commands) == 0 {
			done <- err
			return
		}
		command := commands[0]
		commands = commands[1:]
		if err := node.ProposeAsync(command, next); err != nil {
			done <- err
		}
	}
	next(engine.Result{}, nil)

	fmt.Println(<-done, shelves[leader].get())
	// Output: <nil> lamp
}

// lineServer writes each line that a client sends, and answers with the result.
type lineServer struct {
	gnet.BuiltinEventEngine
	node *engine.Raft
}

// client is the context of a connection's writes.
type client struct {
	ctx    context.Context
	hangUp context.CancelFunc
}

// OnOpen is called for each new connection.
func (s *lineServer) OnOpen(c gnet.Conn) ([]byte, gnet.Action) {
	ctx, hangUp := context.WithCancel(context.Background())
	c.SetContext(client{ctx, hangUp})
	return nil, gnet.None
}

// OnClose withdraws the writes of a connection that still wait for admission.
func (s *lineServer) OnClose(c gnet.Conn, _ error) gnet.Action {
	c.Context().(client).hangUp()
	return gnet.None
}

// OnTraffic is called by an event loop for each connection that has sent something.
func (s *lineServer) OnTraffic(c gnet.Conn) gnet.Action {
	ctx := c.Context().(client).ctx
	received, _ := c.Peek(-1)
	whole := bytes.LastIndexByte(received, '\n') + 1
	for line := range bytes.Lines(received[:whole]) {
		err := s.node.SubmitAsync(ctx, engine.Proposal{Data: bytes.TrimSpace(line)}, func(r engine.Result, err error) {
			if engine.FateOf(err) == engine.FateNotDone { // a refusal can overtake the answers to earlier lines
				c.Close()
				return
			}
			c.AsyncWrite(fmt.Appendf(nil, "%q %v\n", r.Data, err), nil)
		})
		if err != nil {
			return gnet.Close
		}
	}
	if whole > 0 {
		c.Discard(whole)
	}
	if c.InboundBuffered()+c.OutboundBuffered() > 1<<20 { // gnet sets no limit
		return gnet.Close
	}
	return gnet.None
}

// Serve clients on an event loop. No goroutine waits for a write, and the writes of all connections share batches.
func ExampleRaft_SubmitAsync_eventLoop() {
	nodes, _, leader := openShelves(context.Background(), func(*engine.Config) {})
	loops, err := gnet.NewClient(&lineServer{node: nodes[leader]}, gnet.WithLogger(quiet{}))
	if err == nil {
		err = loops.Start()
	}
	if err != nil {
		fmt.Println(err)
		return
	}
	defer loops.Stop() // last, since a node that closes still answers
	for _, n := range nodes {
		defer n.Close()
	}
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer listener.Close()
	go func() {
		for conn, err := listener.Accept(); err == nil; conn, err = listener.Accept() {
			loops.Enroll(conn)
		}
	}()

	client, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		fmt.Println(err)
		return
	}
	defer client.Close()
	fmt.Fprint(client, "cup\nbook\n")
	answers := bufio.NewScanner(client)
	for range 2 {
		answers.Scan()
		fmt.Println(answers.Text())
	}
	// Output:
	// "" <nil>
	// "cup" <nil>
}

// quiet keeps gnet from logging to standard output.
type quiet struct{}

func (quiet) Debugf(string, ...any) {}
func (quiet) Infof(string, ...any)  {}
func (quiet) Warnf(string, ...any)  {}
func (quiet) Errorf(string, ...any) {}
func (quiet) Fatalf(string, ...any) {}
