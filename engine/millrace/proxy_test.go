package main

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/internal/trust"
)

// balancer behaves like nginx: it gives each request to the next node, drops trailers, and refuses
// a body above a limit. The nodes publish no address that the command could use instead.
func (c *running) balancer(bytesMax int, ids ...int) string {
	var turn atomic.Int64
	return fake(c.T, "", func(w http.ResponseWriter, r *http.Request) {
		body, err := io.ReadAll(r.Body)
		if err != nil || len(body) > bytesMax {
			http.Error(w, "too large", http.StatusRequestEntityTooLarge)
			return
		}
		passed := httptest.NewRequest(r.Method, "http://127.0.0.1"+r.URL.RequestURI(), bytes.NewReader(body))
		passed.Header = r.Header
		answer := httptest.NewRecorder()
		c.nodes[ids[int(turn.Add(1)-1)%len(ids)]].web.Handler.ServeHTTP(answer, passed)
		w.WriteHeader(answer.Code)
		_, _ = answer.Body.WriteTo(w)
	})
}

func TestBehindALoadBalancer(t *testing.T) {
	t.Parallel()
	c := startCluster(t, 2, func(c *running) { c.steady = true })
	state, backup := strings.Repeat("x", 2000), filepath.Join(c.dir, "backup")
	c.put(state)
	if out, _ := millrace(t, 0, "lift-floor", "2", "--accept-loss", "--at", c.balancer(1<<20, 2, 1)); !strings.HasPrefix(out, "node 2 ") {
		t.Errorf("lift-floor 2 prints %q", out)
	}
	millrace(t, 0, "snapshot", "2", "--at", c.balancer(1<<20, 2, 1))
	if taken := c.nodes[1].raft.Metrics().Snapshots.Taken; taken != 0 {
		t.Errorf("node 1 took %d snapshots in place of node 2", taken)
	}
	millrace(t, 0, "backup", backup, "--at", c.balancer(1<<20, 1, 2))
	c.put("later")
	if _, says := millrace(t, exitUsage, "restore", backup, "--at", c.balancer(1000, 1)); !strings.Contains(says, "a proxy limits the size") {
		t.Errorf("through a proxy with a low limit, restore says %q", says)
	}
	c.wantState(2, state+" later")
	millrace(t, 0, "restore", backup, "--at", c.balancer(1<<20, 1, 2))
	c.wantState(2, state)
}

// TestProxyReplacesTheHostName: by default, nginx sends the name of its upstream.
func TestProxyReplacesTheHostName(t *testing.T) {
	t.Parallel()
	node := startCluster(t, 1).nodes[1].web.Handler
	proxy := fake(t, "", func(w http.ResponseWriter, r *http.Request) {
		r.Host = "nodes"
		node.ServeHTTP(w, r)
	})
	millrace(t, 0, "status", "--at", proxy)
	for token, want := range map[trust.Token]string{"": "the token in MILLRACE_TOKEN", "not-the-token-of-these-tests": "check the token"} {
		err := afar(proxy, func(ctx context.Context, c *cluster) error {
			c.bearer.token = token
			_, err := c.surveyAll(ctx)
			return err
		}, "--at", proxy)
		if says := fmt.Sprint(err); !strings.Contains(says, "Host header") || !strings.Contains(says, want) || strings.Contains(says, "--at") {
			t.Errorf("with the token %q it says %q, want advice on the header, and %q", token, says, want)
		}
	}
}

// TestOwnAddressIsPreferred to one that may be a load balancer's.
func TestOwnAddressIsPreferred(t *testing.T) {
	t.Parallel()
	answers := func(id int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { fmt.Fprintf(w, `{"node": %d}`, id) }
	}
	const status = `{"cluster": "a", "node": 2, "address": "b:1", "members": [{"id": 2, "address": "b:1", "admin": %q}]}`
	own := fake(t, fmt.Sprintf(status, ""), answers(2))
	out, _ := millrace(t, 0, "lift-floor", "2", "--at", fake(t, fmt.Sprintf(status, own), answers(1)))
	if !strings.HasPrefix(out, "node 2 ") {
		t.Errorf("it prints %q, want the answer of node 2", out)
	}
}
