package upgrade

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"os/exec"
	"path/filepath"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/cleanup"
	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/trust"
	"github.com/millrace/millrace/wal"
)

// setup is the configuration of a node, as the program in nodeFolder has it.
type setup struct {
	ID                   codec.NodeID
	Dir, Listen, Clients string
	Backend              wal.Backend
	Compression          codec.Compression
	SessionsMax          int
	EntryTime            time.Duration
	EventLoops           int
	TLS                  *tlsFiles
	Join                 []string
	MemberData           string
}

// tlsFiles has the fields of engine.TLS that JSON can carry.
type tlsFiles struct{ Certificate, Key, Authorities string }

// node is a node, whose process is replaced now and then.
//
// Owner: the test's goroutine, but for the connection, which clients use.
type node struct {
	setup  setup
	client atomic.Pointer[member.Client] // nil while no process answers
	child  *cleanup.Child
	stdin  io.Closer
	log    cleanup.Output
	starts int
}

func newNode(t *testing.T, id codec.NodeID) *node {
	addresses := loopback.Addresses(t, 2)
	n := &node{setup: setup{
		ID: id, Dir: filepath.Join(t.TempDir(), "node"), Listen: addresses[0], Clients: addresses[1],
		Backend: wal.BackendDirect, Compression: codec.Compression(id % 3), // a node of each kind
		SessionsMax: sessionsMax,
	}}
	if id == 2 {
		n.setup.Backend = wal.BackendTidwall
	}
	t.Cleanup(func() {
		if n.child != nil {
			_ = n.child.Process.Kill() // a failed test has left it
			_ = n.child.Err()
		}
		if c := n.client.Load(); c != nil {
			c.Close()
		}
		if t.Failed() {
			t.Logf("node %d:\n%s", id, &n.log)
		}
	})
	return n
}

// useTLSInLoops gives the node TLS and an event loop.
func (n *node) useTLSInLoops(t *testing.T, authority *trust.Authority) {
	issued, err := authority.Issue("upgrade", n.setup.ID)
	must(t, err)
	files, err := issued.Write(t.TempDir(), "node", authority)
	must(t, err)
	n.setup.TLS = &tlsFiles{Certificate: files.Certificate, Key: files.Key, Authorities: files.Authorities}
	n.setup.EventLoops = 1
}

// start starts the node with a build of its program, and connects to it.
func (n *node) start(t *testing.T, program string) {
	t.Helper()
	config, err := json.Marshal(n.setup)
	must(t, err)
	fmt.Fprintln(&n.log, "---", filepath.Base(program))
	cmd := exec.Command(program, string(config))
	n.stdin, err = cmd.StdinPipe()
	must(t, err)
	n.child, err = cleanup.Watch(cmd, &n.log)
	must(t, err)
	await(t, fmt.Sprint("answer from node ", n.setup.ID), func() bool {
		c, err := member.Dial(t.Context(), n.setup.Clients, member.Options{})
		if err == nil {
			n.client.Store(c)
		}
		return err == nil
	})
}

// stop closes the node, and returns when its process has ended.
func (n *node) stop(t *testing.T) {
	t.Helper()
	client := n.client.Swap(nil)
	must(t, n.stdin.Close())
	if err := n.child.Err(); err != nil {
		t.Fatalf("node %d ended: %v", n.setup.ID, err)
	}
	n.child = nil
	client.Close()
}

// ask makes a call that is to succeed.
func ask[R any](t *testing.T, n *node, call func(*member.Client, context.Context) (R, error)) R {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), eventually)
	defer cancel()
	reply, err := call(n.client.Load(), ctx)
	if err != nil {
		t.Fatalf("node %d: %v", n.setup.ID, err)
	}
	return reply
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// eventually bounds the wait for a condition.
const eventually = time.Minute

func await(t *testing.T, what string, ok func() bool) {
	t.Helper()
	ticker := time.NewTicker(10 * time.Millisecond)
	defer ticker.Stop()
	for end := time.Now().Add(eventually); !ok(); <-ticker.C {
		if time.Now().After(end) {
			t.Fatalf("after %v still no %s", eventually, what)
		}
	}
}
