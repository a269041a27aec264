package main

import (
	"bufio"
	"context"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
)

// TestStopAnswersWrites: a write that waits for a quorum gets a status.
func TestStopAnswersWrites(t *testing.T) {
	t.Parallel()
	peers := loopback.Addresses(t, 2)
	// The long election timeout keeps the engine from giving up on the write by itself.
	cfg := config(peers[0], nil)
	cfg.NodeID, cfg.ElectionTimeoutMin = 1, time.Minute
	s, err := open(cfg, t.TempDir())
	check(t, err)
	defer s.close()
	members := engine.NewMembership(engine.Node{ID: 1, Address: peers[0]}, engine.Node{ID: 2, Address: peers[1]})
	check(t, s.node.Initialize(t.Context(), members))
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	check(t, err)
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	ended := make(chan error, 1)
	go func() { ended <- s.serve(ctx, listener) }()
	conn, err := net.Dial("tcp", listener.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// The server sends "100 Continue" once the handler runs.
	fmt.Fprint(conn, "POST /events HTTP/1.1\r\nHost: localhost\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n")
	responses := bufio.NewReader(conn)
	if response, err := http.ReadResponse(responses, nil); err != nil || response.StatusCode != http.StatusContinue {
		t.Fatal(response, err)
	}
	fmt.Fprint(conn, "42")
	stop()
	check(t, <-ended)
	if _, err := http.ReadResponse(responses, nil); err != nil {
		t.Errorf("the request in progress got no response: %v", err)
	}
}

// TestStopEndsStreams: a stream ends whether it waits for events or for its consumer to read.
func TestStopEndsStreams(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	for range 2 { // JSON needs six bytes for each of these, so they fill the sockets' buffers
		c.until(func() error {
			_, err := c.call(0, "POST", "/events", strings.Repeat("<", bodyBytesMax), http.StatusOK)
			return err
		})
	}
	c.produce(0, 1)
	streams, end := context.WithCancel(c.ctx)
	defer end()
	web := httptest.NewServer(c.nodes[0].handler(streams))
	for _, from := range []uint64{1, c.last} {
		request, err := http.NewRequestWithContext(c.ctx, "GET", fmt.Sprint(web.URL, "/events?from=", from), nil)
		check(t, err)
		response, err := web.Client().Do(request)
		check(t, err)
		defer response.Body.Close()
	}
	end()
	web.Close() // waits for the handlers
	check(t, c.ctx.Err())
}
