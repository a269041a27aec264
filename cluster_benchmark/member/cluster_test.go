package member

import (
	"context"
	"log/slog"
	"testing"
	"time"

	"go.uber.org/goleak"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/leaks"
	"github.com/millrace/millrace/internal/loopback"
)

func TestMain(m *testing.M) { leaks.VerifyTestMain(m, goleak.IgnoreCurrent()) } // a worker pool of netio's starts with the program and stays

// longContext bounds a call that must succeed, even on a slow machine.
func longContext(t *testing.T) context.Context {
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	t.Cleanup(cancel)
	return ctx
}

// running is a node in this process, with a client of it.
type running struct {
	*Client
	t    *testing.T
	cfg  Config // with the addresses that it has
	node *Node  // nil after stop
}

// start runs a node.
func start(t *testing.T, cfg Config) *running {
	t.Helper()
	node, err := Open(cfg)
	if err != nil {
		t.Fatal(err)
	}
	node.Serve()
	cfg.Listen, cfg.Clients = node.member(1).raft.Addr(), node.Addr()
	n := &running{t: t, cfg: cfg, node: node}
	n.Client = n.dial()
	t.Cleanup(n.stop)
	return n
}

func (n *running) dial() *Client {
	n.t.Helper()
	c, err := Dial(longContext(n.t), n.cfg.Clients, Options{})
	if err != nil {
		n.t.Fatal(err)
	}
	n.t.Cleanup(c.Close)
	return c
}

// stop ends the node. It may have been stopped before.
func (n *running) stop() {
	if n.node == nil {
		return
	}
	if err := n.node.Close(); err != nil {
		n.t.Errorf("node %d ended with %v", n.cfg.NodeID, err)
	}
	n.node = nil
	n.Close()
}

// restart stops the node and starts it on its directory.
func (n *running) restart() *running {
	n.stop()
	return start(n.t, n.cfg)
}

func configured(t *testing.T, id engine.NodeID) Config {
	return Config{
		Config: engine.Config{
			NodeID: id, ClusterID: "member", Dir: t.TempDir(), Listen: loopback.Address(t), LeaseReads: true,
			Keep: engine.LogKeep{Entries: -1, Bytes: -1}, Logger: slog.New(slog.DiscardHandler),
			ElectionTimeoutMin: 3 * time.Second, ElectionTimeoutMax: 6 * time.Second, // a short stall must not cause an election
		},
		Clients: loopback.Address(t),
	}
}

// cluster has its nodes by id, from 1; nodes[0] is nil.
type cluster struct {
	t     *testing.T
	nodes []*running
}

// startCluster starts three nodes and forms a cluster of them.
func startCluster(t *testing.T, change func(*Config)) *cluster {
	t.Helper()
	c := &cluster{t, make([]*running, 4)}
	var members []engine.Node
	for id := engine.NodeID(1); id <= 3; id++ {
		cfg := configured(t, id)
		if change != nil {
			change(&cfg)
		}
		c.nodes[id] = start(t, cfg)
		members = append(members, engine.Node{ID: id, Address: c.nodes[id].cfg.Listen})
	}
	c.must(c.nodes[1].Initialize(longContext(t), members...))
	return c
}

func (c *cluster) must(err error) {
	c.t.Helper()
	if err != nil {
		c.t.Fatal(err)
	}
}

// leader returns the leader, from an error or as the node knows it.
func (c *cluster) leader() (leader, follower *running) {
	c.t.Helper()
	var id engine.NodeID
	for _, n := range c.nodes[1:] { // the others hear of it from the first entry
		var err error
		id, err = n.Leader(longContext(c.t))
		c.must(err)
	}
	return c.nodes[id], c.nodes[id%3+1]
}

// awaitEqualStates waits until all nodes have applied what the leader has in its log, and compares
// their states.
func (c *cluster) awaitEqualStates() *state {
	c.t.Helper()
	leader, _ := c.leader()
	stands, err := leader.Status(longContext(c.t))
	c.must(err)
	var first *state
	for _, n := range c.nodes[1:] {
		c.must(n.Settle(longContext(c.t), stands.Last))
		s := n.state()
		if first == nil {
			first = s
		}
		if a, b := written(c.t, first), written(c.t, s); a != b {
			c.t.Fatalf("node %d has %+v, node 1 %+v", n.cfg.NodeID, s, first)
		}
	}
	return first
}

func (n *running) state() *state {
	n.t.Helper()
	lists, applied, err := n.State(longContext(n.t))
	if err != nil {
		n.t.Fatal(err)
	}
	return &state{applied, lists}
}
