package main

import (
	"bufio"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

// TestWebPagesAreKeptOut: requests from web pages of other origins read and change nothing, and
// values are never shown as pages.
func TestWebPagesAreKeptOut(t *testing.T) {
	w := startWeb(t, 0)
	w.ask(request{method: "PUT", path: keyPath("k"), body: "<script>alert(1)</script>"})
	leader := w.leader()
	w.servers[leader].names = []string{"kv1.internal"}
	api := w.servers[leader].handler()
	for _, c := range []struct {
		name, method, host, path string
		header                   http.Header
		want                     int
	}{
		{"another page", "PUT", "127.0.0.1:8001", keyPath("k"), http.Header{"Origin": {"https://example.com"}}, 403},
		{"another page, operating", "POST", "127.0.0.1:8001", "/millrace/v1/transfer", http.Header{"Origin": {"https://example.com"}}, 401},
		{"a backup without a credential", "POST", "127.0.0.1:8001", "/millrace/v1/backup", nil, 401},
		{"a change of members beside package admin", "DELETE", "127.0.0.1:8001", "/nodes/3", nil, 404},
		{"a page whose name leads here", "GET", "example.com:8001", keyPath("k"), nil, 403},
		{"a page whose name leads here, operating", "GET", "example.com:8001", "/millrace/v1/status", nil, 403},
		{"a client that knows the node's name", "GET", "KV1.internal:8001", keyPath("k"), nil, 200},
		{"an operator who knows the node's name", "GET", "KV1.internal:8001", "/millrace/v1/status", nil, 200},
	} {
		r := httptest.NewRequestWithContext(t.Context(), c.method, c.path, strings.NewReader("<script>alert(1)</script>"))
		r.Host = c.host
		if c.header != nil {
			r.Header = c.header
		}
		answer := httptest.NewRecorder()
		api.ServeHTTP(answer, r)
		if answer.Code != c.want {
			t.Errorf("%s: %s at %s: %d %s, want %d", c.name, c.method, c.host, answer.Code, answer.Body, c.want)
		}
		if h := answer.Header(); h.Get("X-Content-Type-Options") != "nosniff" || strings.Contains(h.Get("Content-Type"), "html") {
			t.Errorf("%s: headers %v, want text or data that browsers don't interpret", c.name, h)
		}
	}
	w.want(leader, request{method: "GET", path: keyPath("k")}, http.StatusOK, "<script>alert(1)</script>")
}

// limitedServer starts a server for two clients, whose path /slow takes twice idleMin.
func limitedServer(t *testing.T) (dial func() net.Conn) {
	web := newWebServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.URL.Path == "/slow" {
			time.Sleep(2 * idleMin)
		}
	}), 2)
	listener := make(pipes)
	go web.Serve(listener)
	t.Cleanup(func() {
		close(listener)
		web.Close()
	})
	return func() net.Conn {
		synctest.Wait()
		ours, theirs := net.Pipe()
		listener <- theirs
		synctest.Wait()
		return ours
	}
}

// answered sends a request, and reports whether it got a response.
func answered(conn net.Conn, path string) bool {
	fmt.Fprintf(conn, "GET %s HTTP/1.1\r\nHost: localhost\r\n\r\n", path)
	_, err := http.ReadResponse(bufio.NewReader(conn), nil)
	return err == nil
}

// TestOnlyIdleClientsAreEvicted: silent and idle connections don't keep out new clients, and new
// clients don't cut off connections that were just opened or used.
func TestOnlyIdleClientsAreEvicted(t *testing.T) {
	for _, kind := range []string{"silent", "used"} {
		for _, idle := range []time.Duration{0, idleMin - 1, idleMin, 2 * idleMin} {
			synctest.Test(t, func(t *testing.T) {
				dial := limitedServer(t)
				older, newer := dial(), dial()
				if kind == "used" { // the last use counts, not the order of arrival
					time.Sleep(idleMin)
					older, newer = newer, older
					answered(older, "/")
					synctest.Wait()
					answered(newer, "/")
				}
				time.Sleep(idle)
				got := [3]bool{answered(dial(), "/"), answered(older, "/"), answered(newer, "/")}
				if want := [3]bool{idle >= idleMin, idle < idleMin, true}; got != want {
					t.Errorf("%s, idle for %v: the third, older and newer are answered: %v, want %v", kind, idle, got, want)
				}
				newer.Close()
				if !answered(dial(), "/") || answered(dial(), "/") {
					t.Errorf("%s, idle for %v: a closed connection did not free exactly one place", kind, idle)
				}
			})
		}
	}
}

func TestLongRequestsAreNotEvicted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		dial, results := limitedServer(t), make(chan bool)
		for range 2 {
			conn := dial()
			go func() { results <- answered(conn, "/slow") }()
		}
		time.Sleep(idleMin)
		if answered(dial(), "/") {
			t.Error("a client beyond the limit was answered")
		}
		for range 2 {
			if !<-results {
				t.Error("a request was cut off")
			}
		}
	})
}

// pipes is a listener whose connections come from a test.
type pipes chan net.Conn

func (p pipes) Accept() (net.Conn, error) {
	if conn, open := <-p; open {
		return conn, nil
	}
	return nil, net.ErrClosed
}
func (p pipes) Close() error   { return nil }
func (p pipes) Addr() net.Addr { return &net.TCPAddr{} }

// TestSlowClients: clients that send a request too slowly, or don't read the answer, are
// disconnected.
func TestSlowClients(t *testing.T) {
	for name, said := range map[string]string{
		"nothing":       "",
		"half a header": "GET /kv?key=k HTTP/1.1\r\nHo",
		"half a body":   "PUT /kv?key=k HTTP/1.1\r\nHost: localhost\r\nContent-Length: 10\r\n\r\nhalf",
	} {
		synctest.Test(t, func(t *testing.T) {
			web := newWebServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
				if _, err := io.ReadAll(r.Body); err == nil {
					t.Errorf("%s: an incomplete request was accepted", name)
				}
			}), 1)
			listener := make(pipes)
			served := make(chan error, 1)
			go func() { served <- web.Serve(listener) }()
			ours, theirs := net.Pipe()
			listener <- theirs
			began := time.Now()
			if _, err := io.WriteString(ours, said); err != nil {
				t.Error(err)
			}
			_, err := io.Copy(io.Discard, bufio.NewReader(ours))
			if took := time.Since(began); err != nil || took > 3*requestTimeout {
				t.Errorf("%s: disconnected after %v, %v", name, took, err)
			}
			close(listener)
			if err := <-served; !errors.Is(err, net.ErrClosed) {
				t.Error(err)
			}
			if err := web.Close(); err != nil {
				t.Error(err)
			}
		})
	}
}
