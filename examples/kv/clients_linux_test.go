package main

import (
	"bufio"
	"fmt"
	"net"
	"net/http"
	"os"
	"strings"
	"syscall"
	"testing"
)

// TestClientsMax counts the connections that a node keeps.
func TestClientsMax(t *testing.T) {
	t.Parallel()
	for _, limit := range []struct {
		descriptors int
		flags       []string
		want        int
	}{{1024, nil, 400}, {1024, []string{"-clients-max", "7"}, 7}, {600, nil, 344}, {200, nil, 100}} {
		c := build(t)
		script := fmt.Sprintf("#!/bin/sh\nulimit -n %d && exec '%s' \"$@\"\n", limit.descriptors, c.binary)
		c.binary += ".sh"
		syscall.ForkLock.RLock() // a child that inherits the open script would prevent its execution
		err := os.WriteFile(c.binary, []byte(script), 0o755)
		syscall.ForkLock.RUnlock()
		if err != nil {
			t.Fatal(err)
		}
		c.start(1, limit.flags...)
		var conns []net.Conn
		for range 400 {
			conn, err := net.Dial("tcp", c.nodes[1])
			if err != nil {
				t.Fatal(err)
			}
			defer conn.Close()
			answered(conn, "/livez")
			conns = append(conns, conn)
		}
		kept := 0
		for _, conn := range conns {
			if answered(conn, "/livez") {
				kept++
			}
		}
		if kept != limit.want {
			t.Errorf("%+v: the node keeps %d of %d connections", limit, kept, len(conns))
		}
	}
	err := serve(t.Context(), []string{"-id", "1", "-clients-max", "0"})
	if err == nil || !strings.Contains(err.Error(), "-clients-max 0, want") {
		t.Errorf("a limit of 0: %v", err)
	}
}

// TestStopAnswersRequests: a write that waits for a quorum gets a status, and the exit is clean.
func TestStopAnswersRequests(t *testing.T) {
	t.Parallel()
	c := build(t)
	c.start(1, "-init", "1="+c.peers[1]+",2="+c.peers[2])
	c.start(2)
	c.want("ok", "put", []int{1}, "k", "v")
	if err := c.running[2].Process.Signal(syscall.SIGSTOP); err != nil {
		t.Fatal(err)
	}
	conn, err := net.Dial("tcp", c.nodes[1])
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	// The server sends "100 Continue" once the handler runs.
	fmt.Fprint(conn, "PUT /kv?key=k HTTP/1.1\r\nHost: localhost\r\nSession: 1 1\r\nExpect: 100-continue\r\nContent-Length: 2\r\n\r\n")
	responses := bufio.NewReader(conn)
	if response, err := http.ReadResponse(responses, nil); err != nil || response.StatusCode != http.StatusContinue {
		t.Fatal(response, err)
	}
	fmt.Fprint(conn, "42")
	if err := c.end(1, syscall.SIGTERM); err != nil {
		t.Error(err, c.logs())
	}
	if _, err := http.ReadResponse(responses, nil); err != nil {
		t.Errorf("the request in progress got no response: %v", err)
	}
}
