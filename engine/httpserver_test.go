package engine_test

import (
	"bufio"
	"io"
	"net"
	"net/http"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// askHTTP sends a request, and reports whether it was answered.
func askHTTP(conn net.Conn) bool {
	io.WriteString(conn, "GET / HTTP/1.1\r\nHost: test\r\n\r\n")
	answer, err := http.ReadResponse(bufio.NewReader(conn), nil)
	return err == nil && answer.Body.Close() == nil
}

// TestLimitConnections: the excess is closed, and closed or idle connections make room again.
func TestLimitConnections(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var serving sync.WaitGroup
		defer serving.Wait()
		server, listener := &http.Server{Handler: http.NotFoundHandler()}, newBranch(nil)
		defer server.Close()
		limitConnections(server, 3)
		serving.Go(func() { server.Serve(listener) })
		connect := func(want int) (served []net.Conn) {
			t.Helper()
			for range 10 {
				synctest.Wait()
				if conn := dialPipe(listener); askHTTP(conn) {
					served = append(served, conn)
				}
			}
			if len(served) != want {
				t.Fatalf("%d new connections were served, want %d", len(served), want)
			}
			return served
		}
		first := connect(3)[0]
		if !askHTTP(first) {
			t.Error("the excess displaced a connection")
		}
		first.Close()
		connect(1)
		time.Sleep(time.Minute) // virtual time
		connect(3)
	})
}

// TestSharedPortFinishesRequests: the port survives a failed Accept, and a request survives a stop.
func TestSharedPortFinishesRequests(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var running sync.WaitGroup
		defer running.Wait()
		port, web := &flakyListener{branch: newBranch(nil)}, newBranch(nil)
		defer port.Close()
		server := new(http.Server)
		server.Handler = http.HandlerFunc(func(http.ResponseWriter, *http.Request) {
			running.Go(func() { finishRequests(server) })
			time.Sleep(5 * time.Second) // virtual time
		})
		running.Go(func() { routeAll(port, map[byte]*branch{forHTTP: web}) })
		running.Go(func() { server.Serve(web) })
		conn := dialPipe(port.branch)
		conn.Write([]byte{forHTTP})
		if !askHTTP(conn) {
			t.Error("the request was cut off")
		}
	})
}
