package membership

import (
	"net"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// gate pauses connections.
type gate struct{ opened atomic.Pointer[chan struct{}] }

func (g *gate) shutFor(d time.Duration) {
	opened := make(chan struct{})
	g.opened.Store(&opened)
	time.AfterFunc(d, func() { close(opened) })
}

// pausing is a connection that delivers nothing while its gate is shut.
type pausing struct {
	net.Conn
	gate *gate
}

func (c pausing) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if opened := c.gate.opened.Load(); opened != nil {
		<-*opened
	}
	return n, err
}

type pausingListener struct {
	net.Listener
	gate *gate
}

func (l pausingListener) Accept() (net.Conn, error) {
	c, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	return pausing{c, l.gate}, nil
}

// TestPauseShorterThanTheElectionTimeoutFailsNothing: a forwarded write fails if its connection is
// replaced, so connections must last as long as the leadership does.
func TestPauseShorterThanTheElectionTimeoutFailsNothing(t *testing.T) {
	t.Parallel()
	for _, kind := range []string{"node", "host", "own transport"} {
		t.Run(kind, func(t *testing.T) {
			t.Parallel()
			testbed.Watched(t, func(t *testing.T) {
				var pause gate
				network := &pipes{listeners: map[string]*pipeListener{}}
				leader := openPausing(t, kind, network, engine.Node{ID: 1, Address: "one.invalid:1"}, &pause)
				learner := openPausing(t, kind, network, engine.Node{ID: 2, Address: "two.invalid:1"}, &pause)
				check(t, leader.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: "one.invalid:1"})))
				check(t, testbed.Err(leader.EnsureLinearizable(t.Context())))
				check(t, testbed.Err(leader.ChangeMembership(t.Context(), engine.AddLearner(engine.Node{ID: 2, Address: "two.invalid:1"}))))
				submit(t, learner, "before")
				time.Sleep(time.Minute)

				pause.shutFor(12 * time.Second)
				if _, err := learner.Submit(t.Context(), engine.Proposal{Data: []byte("during"), Forward: true}); err != nil {
					t.Errorf("a write during the pause: %v", err)
				}
				time.Sleep(time.Minute)
				if n := learner.Metrics().Transport.By[netio.StreamSilent]; n != 0 {
					t.Errorf("%d connections were replaced", n)
				}
			})
		})
	}
}

func check(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// openPausing opens a node with long election timeouts, whose accepted connections pause.
func openPausing(t *testing.T, kind string, network *pipes, n engine.Node, gate *gate) *engine.Raft {
	cfg := engine.Config{
		NodeID: n.ID, ClusterID: "test", Log: engine.MemoryLog(), Listen: n.Address, Insecure: true,
		ElectionTimeoutMin: 15 * time.Second, ForwardTimeout: time.Minute,
	}
	network.plug(&cfg)
	cfg.Listener = pausingListener{cfg.Listener, gate}
	switch kind {
	case "host":
		h, err := engine.OpenHost(engine.HostConfig{Config: cfg})
		check(t, err)
		t.Cleanup(func() { check(t, h.Close()) })
		r, err := h.Open(1, engine.GroupConfig{}, testbed.NewRegister())
		check(t, err)
		return r
	case "own transport":
		tcp, err := netio.NewTCP(netio.Config{
			Node: n.ID, ClusterID: cfg.ClusterID, Incarnation: cfg.Log.Incarnation(),
			Listener: cfg.Listener, Dialer: netio.DialFunc(cfg.Dial), Insecure: true,
		})
		check(t, err)
		tcp.Advertise(strings.TrimSuffix(n.Address, ":1"), "1")
		cfg.Transport, cfg.Listener, cfg.Dial, cfg.Advertise, cfg.Insecure = tcp, nil, nil, "", false
	}
	r, err := engine.Open(cfg, testbed.NewRegister())
	check(t, err)
	t.Cleanup(func() { check(t, r.Close()) })
	return r
}
