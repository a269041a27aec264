package main

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"testing"
)

// TestStopAnswersRequests: a host stops although its input stays open, and first answers operators.
func TestStopAnswersRequests(t *testing.T) {
	t.Parallel()
	port, dir := basePort(t), t.TempDir()
	in, lines := io.Pipe()
	defer lines.Close()
	said, out := io.Pipe()
	ctx, stop := context.WithCancel(t.Context())
	defer stop()
	go func() { out.CloseWithError(run(ctx, 4, port, port+4, dir, in, out)) }()
	if _, err := bufio.NewReader(said).ReadString('\n'); err != nil {
		t.Fatal(err)
	}
	address := fmt.Sprint("127.0.0.1:", port+8)
	conn, err := net.Dial("tcp", address)
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// The server sends "100 Continue" once the handler runs.
	fmt.Fprint(conn, "POST /millrace/v1/transfer?group=1 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer "+token+"\r\n"+
		"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
	responses := bufio.NewReader(conn)
	if response, err := http.ReadResponse(responses, nil); err != nil || response.StatusCode != http.StatusContinue {
		t.Fatal(response, err)
	}
	stop()
	for { // until the server has begun to stop
		probe, err := net.Dial("tcp", address)
		if err != nil {
			break
		}
		probe.Close()
	}
	fmt.Fprint(conn, "{}")
	if _, err := http.ReadResponse(responses, nil); err != nil {
		t.Errorf("the request in progress got no response: %v", err)
	}
	if _, err := io.ReadAll(said); err != nil {
		t.Error(err)
	}
}
