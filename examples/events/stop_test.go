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
)

// TestStopAnswersWrites: a write that began before the stop gets a response.
func TestStopAnswersWrites(t *testing.T) {
	t.Parallel()
	c := newCluster(t)
	c.produce(0, 1)
	s := c.nodes[0].server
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
	stop()
	for { // until the server has begun to stop
		probe, err := net.Dial("tcp", listener.Addr().String())
		if err != nil {
			break
		}
		probe.Close()
	}
	fmt.Fprint(conn, "42")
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
