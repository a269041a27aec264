package main

import (
	"bufio"
	"fmt"
	"io"
	"net"
	"net/http"
	"runtime"
	"slices"
	"strings"
	"testing"
)

// TestLastAnswersArrive: commands that the node never reads don't cost the answers to earlier ones.
func TestLastAnswersArrive(t *testing.T) {
	value := strings.Repeat("x", 8<<20) // more than the sockets hold
	for _, ending := range []string{"stop", "quit\r\n", "*-5\r\n"} {
		nodes := start(t, 2, 0)
		node := nodes[0].node
		c := dial(t, "tcp", nodes[0].listen)
		c.send([]string{"set", "k", value})
		c.read()
		nodes[1].stop() // the next command waits for a quorum, and the node reads no further
		fmt.Fprint(c, "getdel k\r\n", strings.TrimPrefix(ending, "stop"))
		for node.processed.Load() < 2 {
			runtime.Gosched()
		}
		c.send(slices.Repeat([][]string{{"ping"}}, 100)...)
		if ending == "stop" {
			node.stop()
		}
		nodes[1].start()
		if answers, err := io.ReadAll(c.answers); err != nil || len(answers) < len(value) {
			t.Errorf("%q: got %d bytes, want the value of %d: %.80q, %v", ending, len(answers), len(value), answers, err)
		}
	}
}

func TestStopAnswersOperators(t *testing.T) {
	node := start(t, 1, 0)[0]
	conn := dial(t, "tcp", node.admin)
	// The server sends "100 Continue" once the handler runs.
	fmt.Fprint(conn, "POST /millrace/v1/transfer?group=1 HTTP/1.1\r\nHost: localhost\r\nAuthorization: Bearer "+token+"\r\n"+
		"Expect: 100-continue\r\nContent-Length: 2\r\n\r\n")
	responses := bufio.NewReader(conn)
	if response, err := http.ReadResponse(responses, nil); err != nil || response.StatusCode != http.StatusContinue {
		t.Fatal(response, err)
	}
	node.node.stop()
	for { // until the server has begun to stop
		probe, err := net.Dial("tcp", node.admin)
		if err != nil {
			break
		}
		probe.Close()
	}
	fmt.Fprint(conn, "{}")
	if _, err := http.ReadResponse(responses, nil); err != nil {
		t.Errorf("the request in progress got no response: %v", err)
	}
}
