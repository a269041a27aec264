package engine_test

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"time"

	"github.com/millrace/millrace/engine"
)

// forRaft and forHTTP are the first byte on a connection to the shared port.
const forRaft, forHTTP = 'R', 'H'

// dialWith returns a dial function whose connections begin with a byte.
func dialWith(first byte) func(context.Context, string) (net.Conn, error) {
	return func(ctx context.Context, address string) (net.Conn, error) {
		c, err := new(net.Dialer).DialContext(ctx, "tcp", address)
		if err != nil {
			return nil, err
		}
		if _, err := c.Write([]byte{first}); err != nil {
			c.Close()
			return nil, err
		}
		return c, nil
	}
}

// branch is a listener for the connections of a port that begin with one byte.
type branch struct {
	net.Listener // for Addr
	arrived      chan net.Conn
	closed       context.Context
	close        context.CancelFunc
}

func newBranch(port net.Listener) *branch {
	closed, close := context.WithCancel(context.Background())
	return &branch{port, make(chan net.Conn), closed, close}
}

func (b *branch) Accept() (net.Conn, error) {
	select {
	case c := <-b.arrived:
		return c, nil
	case <-b.closed.Done():
		return nil, net.ErrClosed
	}
}

func (b *branch) Close() error { b.close(); return nil }

// route reads the first byte of a connection, and passes the connection to its branch.
func route(c net.Conn, branches map[byte]*branch) {
	var first [1]byte
	c.SetReadDeadline(time.Now().Add(5 * time.Second))
	_, err := io.ReadFull(c, first[:])
	c.SetReadDeadline(time.Time{})
	if to := branches[first[0]]; err == nil && to != nil {
		select {
		case to.arrived <- c:
			return
		case <-to.closed.Done():
		}
	}
	c.Close()
}

// routeAll routes the connections of a port until the port is closed.
func routeAll(port net.Listener, branches map[byte]*branch) {
	var routing sync.WaitGroup
	defer routing.Wait()
	for {
		switch c, err := port.Accept(); {
		case err == nil:
			routing.Go(func() { route(c, branches) })
		case errors.Is(err, net.ErrClosed):
			return
		default: // clients may have used up the file descriptors; giving up would lock out the peers
			time.Sleep(100 * time.Millisecond)
		}
	}
}

// newAddServer returns a server that writes the form value "add" of each request.
func newAddServer(node *engine.Raft) *http.Server {
	add := func(w http.ResponseWriter, r *http.Request) {
		ctx, cancel := context.WithTimeout(r.Context(), 5*time.Second)
		defer cancel()
		result, err := node.Submit(ctx, engine.Proposal{Data: []byte(r.FormValue("add")), Forward: true})
		fmt.Fprintln(w, string(result.Data), err)
	}
	return &http.Server{Handler: http.HandlerFunc(add), ReadTimeout: time.Minute, WriteTimeout: time.Minute}
}

// finishRequests stops a server once its clients know the outcomes of their writes.
func finishRequests(web *http.Server) {
	defer web.Close()
	ctx, cancel := context.WithTimeout(context.Background(), 6*time.Second)
	defer cancel()
	web.Shutdown(ctx)
}

// Raft and an HTTP server share one port on each of two nodes. A multiplexer that looks at the
// first bytes without consuming them needs no Dial: connections of peers begin with "MLRC", or with
// a TLS handshake. If closing one of its listeners closes the whole port, as with
// github.com/soheilhy/cmux, close the node last.
func ExampleConfig_listener() {
	ctx := context.Background()
	dir, err := os.MkdirTemp("", "ports")
	if err != nil {
		fmt.Println(err)
		return
	}
	defer os.RemoveAll(dir)
	var running sync.WaitGroup
	defer running.Wait()

	var nodes []*engine.Raft
	var members []engine.Node
	for id := engine.NodeID(1); id <= 2; id++ {
		port, err := net.Listen("tcp", "127.0.0.1:0")
		if err != nil {
			fmt.Println(err)
			return
		}
		defer port.Close()
		branches := map[byte]*branch{forRaft: newBranch(port), forHTTP: newBranch(port)}
		running.Go(func() { routeAll(port, branches) })

		node, err := engine.Open(engine.Config{
			NodeID: id, ClusterID: "ports", Dir: filepath.Join(dir, fmt.Sprint(id)),
			Listener: branches[forRaft], Dial: dialWith(forRaft),
		}, new(total))
		if err != nil {
			fmt.Println(err)
			return
		}
		defer node.Close()
		nodes, members = append(nodes, node), append(members, engine.Node{ID: id, Address: node.Addr()})

		web := newAddServer(node)
		defer finishRequests(web)
		running.Go(func() { web.Serve(branches[forHTTP]) })
	}
	if err := nodes[0].Initialize(ctx, engine.NewMembership(members...)); err != nil {
		fmt.Println(err)
		return
	}

	client := &http.Client{Transport: &http.Transport{
		DisableKeepAlives: true,
		DialContext:       func(ctx context.Context, _, address string) (net.Conn, error) { return dialWith(forHTTP)(ctx, address) },
	}}
	_, err = nodes[1].WaitLeader(ctx)
	if err != nil {
		fmt.Println(err)
		return
	}
	answer, err := client.Post("http://"+members[1].Address, "application/x-www-form-urlencoded", strings.NewReader("add=42"))
	if err != nil {
		fmt.Println(err)
		return
	}
	defer answer.Body.Close()
	io.Copy(os.Stdout, answer.Body)
	// Output: added <nil>
}
