package health

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/netio"
)

type sink struct{}

func (sink) Apply([]engine.Entry, []engine.Result) error { return nil }

// TestHandlers checks the answers for a node that waits for a cluster, one that serves, and one
// that is closed.
func TestHandlers(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		log := engine.MemoryLog()
		cfg := engine.Config{NodeID: 1, ClusterID: "one", Log: log, Transport: netio.NewNetwork().Transport(1, "one", log.Incarnation())}
		node, err := engine.Open(cfg, sink{})
		if err != nil {
			t.Fatal(err)
		}
		want := func(state string, h http.Handler, code int, text string) { wantAnswer(t, state, h, code, text) }
		want("alone", Ready(node), 503, "not a member: it does not belong to a cluster")
		want("alone", Alive(node), 200, "ok")
		if err := node.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: node.Addr()})); err != nil {
			t.Fatal(err)
		}
		if _, err := node.EnsureLinearizable(t.Context()); err != nil { // waits until the node serves
			t.Fatal(err)
		}
		want("leads", Ready(node), 200, "ok")
		if err := node.Close(); err != nil {
			t.Error(err)
		}
		want("closed", Ready(node), 503, "stopped")
		want("closed", Alive(node), 503, "stopped")
	})
}

// wantAnswer checks what a handler answers to a probe.
func wantAnswer(t *testing.T, state string, h http.Handler, code int, text string) {
	t.Helper()
	w := httptest.NewRecorder()
	h.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/", nil))
	if kind := w.Header().Get("Content-Type"); w.Code != code || !strings.Contains(w.Body.String(), text) || !strings.HasPrefix(kind, "text/plain") {
		t.Errorf("%s: %d %q, %s, want %d and plain text with %q", state, w.Code, w.Body, kind, code, text)
	}
}

// TestHandlersOfAHost checks the answers for a host whose only group has no quorum, and for one
// that is closed.
func TestHandlersOfAHost(t *testing.T) {
	t.Parallel()
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{NodeID: 1, ClusterID: "one", Log: engine.MemoryLog(), Listen: "127.0.0.1:0"}})
	if err != nil {
		t.Fatal(err)
	}
	group, err := host.Open(1, engine.GroupConfig{}, sink{})
	if err != nil {
		t.Fatal(err)
	}
	silent, err := net.Listen("tcp", "127.0.0.1:0") // a peer that never answers
	if err != nil {
		t.Fatal(err)
	}
	defer silent.Close()
	members := engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()}, engine.Node{ID: 2, Address: silent.Addr().String()})
	if err := group.Initialize(t.Context(), members); err != nil {
		t.Fatal(err)
	}
	wantAnswer(t, "alone", HostReady(host), 503, "1 of 1 groups are not ready, such as group 1")
	wantAnswer(t, "alone", HostAlive(host), 200, "ok")
	if err := host.Close(); err != nil {
		t.Error(err)
	}
	wantAnswer(t, "closed", HostReady(host), 503, "stopped")
	wantAnswer(t, "closed", HostAlive(host), 503, "stopped")
}

func TestReasonQuotesNoCommand(t *testing.T) {
	failed := &engine.StateMachineError{Call: "Apply", First: 8, Last: 8, Cause: errors.New("unknown command secret")}
	w := httptest.NewRecorder()
	stopped := handler(func(context.Context) error { return fmt.Errorf("node stopped: %w", failed) })
	stopped.ServeHTTP(w, httptest.NewRequestWithContext(t.Context(), "GET", "/", nil))
	if got := w.Body.String(); strings.Contains(got, "secret") || !strings.Contains(got, "node stopped: state machine failed on entries 8 to 8") {
		t.Errorf("a probe reads %q", got)
	}
}
