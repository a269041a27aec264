package membership

import (
	"net"
	"strings"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/loopback"
)

// TestNodeThatNamesAWrongAddress: peers keep using the address at which they reached the node.
func TestNodeThatNamesAWrongAddress(t *testing.T) {
	t.Parallel()
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true})
	for _, wrong := range []string{c.Nodes[3].Addr(), loopback.Address(t)} {
		c.Close(2)
		cfg := c.Configs[2]
		cfg.Advertise = wrong
		c.Configs[2] = cfg
		c.Open(2)
		ready(c, 2)
		c.Propose(wrong)
	}
	for _, id := range c.Others() {
		c.Close(id)
	}
	for id := range c.Configs {
		c.Open(id)
	}
	c.Propose("x")
	for _, id := range c.Others() {
		ready(c, id)
		m := c.Nodes[id].Membership()
		if n, _ := m.Node(2); n.Address != c.Configs[2].Listen {
			t.Errorf("node %d has node 2 at %q, want %q", id, n.Address, c.Configs[2].Listen)
		}
	}
}

// TestAdvertise: the membership gets the advertised address, and an address that can't be dialed is
// rejected at once.
func TestAdvertise(t *testing.T) {
	t.Parallel()
	listen := loopback.Address(t)
	_, port, err := net.SplitHostPort(listen)
	if err != nil {
		t.Fatal(err)
	}
	cfg := engine.Config{NodeID: 1, ClusterID: "test", Log: engine.MemoryLog(), Listen: listen, Advertise: "one.example:0"}
	r, err := engine.Open(cfg, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	defer r.Close()
	if want := "one.example:" + port; r.Addr() != want {
		t.Errorf("it is at %q, want %q", r.Addr(), want)
	}
	for _, wrong := range []string{"nowhere", ":7001", "0.0.0.0:7001", "[::]:7001", "10.0.0.1", "10.0.0.1:", "10.0.0.1:99999", strings.Repeat("a", 250) + ":0"} {
		cfg := engine.Config{NodeID: 1, ClusterID: "test", Dir: "unused", Listen: listen, Advertise: wrong}
		if _, err := engine.Open(cfg, testbed.NewRegister()); err == nil || !strings.Contains(err.Error(), "Advertise is ") || !strings.Contains(err.Error(), "such as 10.0.0.1:7001") {
			t.Errorf("%.20q: %v", wrong, err)
		}
	}
}
