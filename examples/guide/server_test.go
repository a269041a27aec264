package main

import (
	"bufio"
	"context"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/netio"
)

// TestStopFinishesRequests: a write that has begun is answered after the port has closed.
func TestStopFinishesRequests(t *testing.T) {
	check := func(err error) {
		t.Helper()
		if err != nil {
			t.Fatal(err)
		}
	}
	s, log := &store{values: map[string]string{}}, engine.MemoryLog()
	transport := netio.NewNetwork().Transport(1, "test", log.Incarnation())
	node, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log, Transport: transport}, s)
	check(err)
	defer node.Close()
	check(node.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1})))
	_, err = node.WaitLeader(t.Context())
	check(err)
	address := loopback.Address(t)

	var serving sync.WaitGroup
	defer serving.Wait()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	serving.Go(func() {
		defer stop()
		if err := serve(ctx, node, s, address); err != nil {
			t.Error(err)
		}
	})
	poll := time.Tick(time.Millisecond)
	conn, err := net.Dial("tcp", address)
	for err != nil && ctx.Err() == nil {
		<-poll
		conn, err = net.Dial("tcp", address)
	}
	check(err)
	defer conn.Close()
	answers := bufio.NewReader(conn)
	exchange := func(text string, want int) {
		t.Helper()
		_, err := io.WriteString(conn, text)
		check(err)
		answer, err := http.ReadResponse(answers, nil)
		check(err)
		defer answer.Body.Close()
		if answer.StatusCode != want {
			t.Fatalf("status %d, want %d", answer.StatusCode, want)
		}
	}

	// Status 100 shows that the handler is running.
	exchange("PUT /values HTTP/1.1\r\nHost: test\r\nContent-Length: 3\r\nExpect: 100-continue\r\n\r\n", http.StatusContinue)
	stop()
	for range poll {
		probe, err := net.Dial("tcp", address)
		if err != nil {
			break
		}
		probe.Close()
	}
	exchange("a=b", http.StatusOK)
}
