package main

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/session"
)

// web runs three nodes in this process, each with its own server.
type web struct {
	*testing.T
	nodes   []*engine.Raft
	servers []*server
	clients []*httptest.Server
}

// startWeb starts a cluster of three nodes. With an electionTimeout of 0, the first node stays the
// leader, however slow the machine is.
func startWeb(t *testing.T, electionTimeout time.Duration) *web {
	t.Helper()
	stays := electionTimeout == 0
	if stays {
		electionTimeout = time.Minute
	}
	w := &web{T: t}
	var members []engine.Node
	for id := range engine.NodeID(3) {
		store := new(store)
		node, err := engine.Open(engine.Config{
			NodeID: id + 1, ClusterID: "kv", Dir: filepath.Join(t.TempDir(), "node"), Listen: "127.0.0.1:0",
			ElectionTimeoutMin: electionTimeout,
		}, store)
		if err != nil {
			t.Fatal(err)
		}
		s := &server{node: node, store: store}
		clients := httptest.NewServer(s.handler())
		t.Cleanup(func() {
			clients.Close()
			if err := node.Close(); err != nil {
				t.Error(err)
			}
		})
		w.nodes, w.servers, w.clients = append(w.nodes, node), append(w.servers, s), append(w.clients, clients)
		members = append(members, engine.Node{ID: id + 1, Address: node.Addr()})
	}
	if err := w.nodes[0].Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
		t.Fatal(err)
	}
	if stays {
		elect(t, w.nodes[0])
	}
	return w
}

// elect makes a node the leader without waiting for its election timeout.
func elect(t *testing.T, node *engine.Raft) {
	t.Helper()
	for led := false; !led; {
		_ = node.Trigger().Elect() // refused if it already leads
		soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
		_, err := node.WaitLeader(soon)
		cancel()
		if led = err == nil; t.Context().Err() != nil {
			t.Fatal(err)
		}
	}
}

// addresses returns the HTTP addresses of the nodes.
func (w *web) addresses() (list []string) {
	for _, c := range w.clients {
		list = append(list, c.Listener.Addr().String())
	}
	return list
}

// ask asks all nodes until one answers, like the command line.
func (w *web) ask(r request) string {
	w.Helper()
	body, err := patientClient(w.addresses()).ask(w.Context(), r)
	if err != nil {
		w.Fatalf("%s %s: %v", r.method, r.path, err)
	}
	return body
}

// want fails the test unless a node gives that answer.
func (w *web) want(node int, r request, code int, body string) {
	w.Helper()
	gotCode, got, err := r.send(w.Context(), w.addresses()[node])
	if err != nil || gotCode != code || got != body {
		w.Errorf("node %d: %s %s: %d %q, %v; want %d %q", node+1, r.method, r.path, gotCode, got, err, code, body)
	}
}

// leader returns the position of the leader.
func (w *web) leader() int {
	w.Helper()
	for i, n := range w.nodes {
		if m := n.Metrics(); m.Leader == n.NodeID() {
			return i
		}
	}
	w.Fatal("there is no leader")
	return 0
}

// TestAnyNodeReads: every node returns the newest value, and reads add no entries to the log.
func TestAnyNodeReads(t *testing.T) {
	w, compared := startWeb(t, 0), 0
	for round := range 5 {
		value := fmt.Sprint("value ", round)
		w.ask(request{method: "PUT", path: keyPath("k"), body: value})
		leader := w.nodes[w.leader()]
		before := leader.Metrics()
		for node := range w.nodes {
			w.want(node, request{method: "GET", path: keyPath("k")}, http.StatusOK, value)
			w.want(node, request{method: "GET", path: keyPath("none")}, http.StatusNotFound, "no such key\n")
		}
		after := leader.Metrics()
		if after.Vote != before.Vote {
			continue // a new leader begins with an entry
		}
		if compared++; after.Entries != before.Entries || after.Last.Index > before.Last.Index+1 { // the write's record
			t.Errorf("the log ends at %v after reads, but at %v before", after.Last, before.Last)
		}
	}
	if compared == 0 {
		t.Error("the leader changed in each round")
	}
}

// TestReadTakesNoSerial: a read with a session header uses neither the session nor the serial.
func TestReadTakesNoSerial(t *testing.T) {
	w := startWeb(t, 0)
	session := w.ask(request{method: "POST", path: "/sessions"}) + " 1"
	w.ask(request{method: "PUT", path: keyPath("k"), body: "old"})
	leader := w.leader()
	w.want(leader, request{method: "GET", path: keyPath("k"), session: session}, http.StatusOK, "old")
	w.want(leader, request{method: "PUT", path: keyPath("k"), body: "new", session: session}, http.StatusOK, "")
	w.want(leader, request{method: "GET", path: keyPath("k"), session: session}, http.StatusOK, "new")
}

// TestReadWithoutQuorum: a node that can't tell whether it is up to date answers a read with 503,
// because another node may know.
func TestReadWithoutQuorum(t *testing.T) {
	w := startWeb(t, 0)
	w.ask(request{method: "PUT", path: keyPath("k"), body: "v"})
	alone := w.leader()
	for i, n := range w.nodes {
		if i != alone {
			if err := n.Close(); err != nil {
				t.Fatal(err)
			}
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	r := httptest.NewRequestWithContext(ctx, "GET", "http://localhost"+keyPath("k"), nil)
	answer := httptest.NewRecorder()
	w.servers[alone].handler().ServeHTTP(answer, r)
	body, _ := io.ReadAll(answer.Body)
	if answer.Code != http.StatusServiceUnavailable || !strings.HasPrefix(string(body), errNotRead.Error()) {
		t.Errorf("a read without a quorum: %d %q, want 503 and that nothing was read", answer.Code, body)
	}
}

// TestKeysAreKept: every key is distinct, even if it would be normalized in a path or cut in a
// query.
func TestKeysAreKept(t *testing.T) {
	w := startWeb(t, 0)
	keys := []string{
		".", "..", "...", "/", "//", "a/../b", "a//b", "./a", "a/", "a", "b", "%2E", "%", "+", " ", "a b", "a+b", "a&old=b", "a;b",
		"a=b", "#", "?", "\x00", "\n", "ü", "key", "status", "/kv", "*",
	}
	for i, k := range keys {
		r, err := requestOf("put", []string{k, fmt.Sprint("value ", i)})
		if err != nil {
			t.Fatal(err)
		}
		w.ask(r)
	}
	leader := w.leader()
	for i, k := range keys {
		r, err := requestOf("get", []string{k})
		if err != nil {
			t.Fatal(err)
		}
		w.want(leader, r, http.StatusOK, fmt.Sprint("value ", i))
		if value, found := w.servers[leader].store.get(k); !found || value != fmt.Sprint("value ", i) {
			t.Errorf("key %q has %q (%v), want value %d", k, value, found, i)
		}
	}
	for i, k := range keys {
		r, err := requestOf("cas", []string{k, fmt.Sprint("value ", i), k})
		if err != nil {
			t.Fatal(err)
		}
		w.want(leader, r, http.StatusOK, "")
		w.want(leader, r, http.StatusPreconditionFailed, k)
	}
}

// TestBadQueries: an invalid query changes nothing, and the answer says what is expected.
func TestBadQueries(t *testing.T) {
	w := startWeb(t, 0)
	w.ask(request{method: "PUT", path: keyPath("k"), body: "v"})
	leader := w.leader()
	const bad = "bad request: "
	for path, want := range map[string]string{
		"/kv":             "the key is empty, want /kv?key=KEY",
		"/kv?":            "the key is empty, want /kv?key=KEY",
		"/kv?key=":        "the key is empty, want /kv?key=KEY",
		"/kv?key=k&key=l": `query has key=["k" "l"], want one each of [key old]`,
		"/kv?key=k&odl=w": `query has odl=["w"], want one each of [key old]`,
		"/kv?key=%zz":     `query "key=%zz": invalid URL escape "%zz"`,
		"/kv?key=%ff":     "key or value is not valid UTF-8",
	} {
		w.want(leader, request{method: "PUT", path: path, body: "x"}, http.StatusBadRequest, bad+want+"\n")
	}
	w.want(leader, request{method: "DELETE", path: "/kv?key=k&old=w"}, http.StatusBadRequest, bad+"query has old=[\"w\"], want one each of [key]\n")
	w.want(leader, request{method: "GET", path: "/kv"}, http.StatusBadRequest, bad+"the key is empty, want /kv?key=KEY\n")
	w.want(leader, request{method: "GET", path: keyPath("k")}, http.StatusOK, "v")
}

func TestHalvesOfACharacterAreRefused(t *testing.T) {
	w := startWeb(t, 0)
	w.ask(request{method: "PUT", path: keyPath("k"), body: "v"})
	for path, body := range map[string]string{"/kv?key=%c3": "\xa9", "/kv?key=k&old=%a9": "\xc3"} {
		w.want(w.leader(), request{method: "PUT", path: path, body: body}, http.StatusBadRequest, "bad request: key or value is not valid UTF-8\n")
	}
}

// TestWriteEndsItsSession: each write of the command line adds three entries to the log, whatever
// the answer is, and the last one closes the session.
func TestWriteEndsItsSession(t *testing.T) {
	w := startWeb(t, 0)
	c := patientClient(w.addresses())
	for _, args := range [][]string{{"put", "k", "v"}, {"cas", "k", "v", "w"}, {"cas", "k", "v", "x"}, {"cas", "none", "v", "x"}, {"del", "k"}} {
		r, err := requestOf(args[0], args[1:])
		if err != nil {
			t.Fatal(err)
		}
		wrong := args[0] == "cas" && args[3] == "x"
		if err := c.once(t.Context(), r); (err != nil) != wrong {
			t.Errorf("%v: %v, want an error: %v", args, err, wrong)
		}
	}
	var ops []session.Op
	for e, err := range w.nodes[w.leader()].ReadLog(t.Context(), 1, 0) {
		if err != nil {
			t.Fatal(err)
		}
		if e.Kind != engine.EntrySession {
			continue
		}
		op, err := session.ReadEntry(e.Data)
		if err != nil {
			t.Fatal(err)
		}
		if op.Op != session.OpRecord {
			ops = append(ops, op.Op)
		}
	}
	if want := slices.Repeat([]session.Op{session.OpRegister, session.OpCommand, session.OpClose}, 5); !slices.Equal(ops, want) {
		t.Errorf("entries of sessions %v, want %v", ops, want)
	}
}

// TestEachNodesReasonIsTold: the error contains the last answer of each node, including that of the
// leader.
func TestEachNodesReasonIsTold(t *testing.T) {
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	var asked atomic.Int32
	says := func(reason string, then func()) string {
		s := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
			then()
			http.Error(w, reason, http.StatusServiceUnavailable)
		}))
		t.Cleanup(s.Close)
		return s.Listener.Addr().String()
	}
	leader := says("too many writes wait", func() {})
	follower := says("not the leader", func() {
		if asked.Add(1) == 2 {
			cancel()
		}
	})
	_, err := patientClient([]string{leader, follower}).ask(ctx, request{method: "PUT", path: keyPath("k")})
	want := fmt.Sprintf("\n  %s: too many writes wait\n  %s: not the leader", leader, follower)
	if !errors.Is(err, errNoAnswer) || !strings.HasSuffix(err.Error(), want) {
		t.Errorf("%v, want an error that ends with %s", err, want)
	}
}
