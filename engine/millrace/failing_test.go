package main

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// fake is a server that imitates a node in a cluster of two, or an unrelated service.
func fake(t *testing.T, status string, other http.HandlerFunc) string {
	t.Helper()
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if strings.HasSuffix(r.URL.Path, "/status") && status != "" {
			fmt.Fprint(w, status)
			return
		}
		other(w, r)
	}))
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://")
}

// TestFailingServers: the command explains why a server is not a node, and retries requests that
// may still succeed.
func TestFailingServers(t *testing.T) {
	t.Parallel()
	fails := func(w http.ResponseWriter, _ *http.Request) { http.Error(w, "lost in space", http.StatusNotFound) }
	hangs := func(_ http.ResponseWriter, r *http.Request) { _, _ = io.Copy(io.Discard, r.Body); <-r.Context().Done() }
	for want, args := range map[string][]string{
		`it answers 404 Not Found, "lost in space"; package admin is served elsewhere`: {"status", "--at", fake(t, "", fails)},
		"timed out":                {"status", "--at", fake(t, "", hangs)},
		"its answer can't be read": {"status", "--at", fake(t, "<html>", fails)},
		"belongs to cluster b, but other nodes to a:": {"status", "--at", fake(t, `{"cluster": "a"}`, fails) + "," + fake(t, `{"cluster": "b"}`, fails)},
		"no node leads: no quorum":                    {"remove", "7", "--timeout", "1ns", "--at", fake(t, `{"cluster": "a", "not_ready": "no quorum", "members": [{"id": 1}]}`, fails)},
	} {
		code := exitFailed
		if strings.Contains(want, "belongs to") {
			code = exitUsage
		}
		if _, says := millrace(t, code, args...); !strings.Contains(says, want) {
			t.Errorf("millrace %q says\n%s\nwant %s", args, says, want)
		}
	}

	var calls atomic.Int32
	leader := fake(t, `{"cluster": "a", "node": 1, "role": "leader", "term": 2, "members": [{"id": 1}, {"id": 2}]}`, func(w http.ResponseWriter, _ *http.Request) {
		if calls.Add(1) < 4 {
			class := []string{"", "leader", "unknown", "changed"}[calls.Load()]
			w.WriteHeader(http.StatusServiceUnavailable)
			fmt.Fprintf(w, `{"error": "later", "class": %q}`, class)
			return
		}
		fmt.Fprint(w, `{"leader": 2}`)
	})
	out, _ := millrace(t, 0, "transfer", "2", "--at", leader)
	wants(t, out, "node 2 leads\n")
	if calls.Load() != 4 {
		t.Errorf("%d requests, want 4", calls.Load())
	}
}

// TestWrongArguments: commands for running clusters reject them before sending any request.
func TestWrongArguments(t *testing.T) {
	t.Parallel()
	for want, args := range map[string][]string{
		"want ID=HOST:PORT of each node to add": {"add"},
		"with 4, want ID=HOST:PORT":             {"add", "4"},
		"with ID 4 twice":                       {"add", "4=a:1", "4=b:1"},
		`is "a:0", want the HOST:PORT`:          {"add", "4=a:0"},
		`"x" names no node`:                     {"remove", "x"},
		"want the ID or address of the old":     {"replace", "3"},
		"names 2 nodes, want one":               {"replace", "3", "4=a:1,5=b:1"},
		`"y" names no node, want its ID`:        {"transfer", "y"},
		`--at has "8001", want HOST:PORT`:       {"status", "--at", "8001"},
	} {
		if _, says := millrace(t, exitUsage, args...); !strings.Contains(says, want) {
			t.Errorf("millrace %q says\n%s\nwant %s", args, says, want)
		}
	}
}
