package main

import (
	"io"
	"maps"
	"net/http"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// patientClient returns a client that asks one node at a time, however slow the machine is.
func patientClient(nodes []string) *client {
	return &client{nodes: nodes, timeout: time.Minute, patience: time.Minute}
}

// delayedNodes answers each request after the delay of its node, and counts the requests.
type delayedNodes struct {
	delay map[string]time.Duration
	mu    sync.Mutex // requests are concurrent
	asked map[string]int
}

func (d *delayedNodes) RoundTrip(r *http.Request) (*http.Response, error) {
	d.mu.Lock()
	d.asked[r.URL.Host]++
	d.mu.Unlock()
	select {
	case <-time.After(d.delay[r.URL.Host]):
		return &http.Response{StatusCode: http.StatusOK, Body: io.NopCloser(strings.NewReader("7"))}, nil
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
}

// TestHangingNodes: a write is three requests. A hanging node delays only the first one, and
// briefly.
func TestHangingNodes(t *testing.T) {
	const hangs, slow = time.Hour, 4 * time.Second
	for name, c := range map[string]struct {
		delay map[string]time.Duration
		takes time.Duration
		asked map[string]int
	}{
		"none hangs":      {nil, 0, map[string]int{"a": 3}},
		"the first hangs": {map[string]time.Duration{"a": hangs}, patienceDefault, map[string]int{"a": 1, "b": 3}},
		"two hang": {
			map[string]time.Duration{"a": hangs, "b": hangs}, 2 * patienceDefault, map[string]int{"a": 1, "b": 1, "c": 3},
		},
		"all are slow": {
			map[string]time.Duration{"a": slow, "b": slow, "c": slow}, 3 * slow, map[string]int{"a": 3, "b": 3, "c": 3},
		},
	} {
		synctest.Test(t, func(t *testing.T) {
			nodes := &delayedNodes{delay: c.delay, asked: map[string]int{}}
			kv := &client{
				nodes: []string{"a", "b", "c"}, timeout: time.Minute, patience: patienceDefault,
				secure: &http.Client{Transport: nodes},
			}
			began := time.Now()
			err := kv.once(t.Context(), request{method: "PUT", path: keyPath("k")})
			if took := time.Since(began); err != nil || took != c.takes || !maps.Equal(nodes.asked, c.asked) {
				t.Errorf("%s: %v after %v and the requests %v, want success after %v and %v",
					name, err, took, nodes.asked, c.takes, c.asked)
			}
		})
	}
}
