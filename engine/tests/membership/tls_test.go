package membership

import (
	"errors"
	"os"
	"strings"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/trust"
	"github.com/millrace/millrace/netio"
)

// authority returns a new one.
func authority(t testing.TB, name string) *trust.Authority {
	t.Helper()
	a, err := trust.NewAuthority(name)
	if err != nil {
		t.Fatal(err)
	}
	return a
}

// certified writes the files of a node, with a certificate by one authority and trust in all that
// are named.
func certified(t testing.TB, id codec.NodeID, by *trust.Authority, taken ...*trust.Authority) *engine.TLS {
	t.Helper()
	i, err := by.Issue("test", id)
	if err != nil {
		t.Fatal(err)
	}
	s, err := i.Write(t.TempDir(), "node", append(taken, by)...)
	if err != nil {
		t.Fatal(err)
	}
	return &engine.TLS{Certificate: s.Certificate, Key: s.Key, Authorities: s.Authorities}
}

// roll changes and restarts one node after the other while clients write. The others continue each
// time, and so do all three afterwards.
func roll(c *testbed.Cluster, change func(*engine.Config)) {
	c.T.Helper()
	for id := codec.NodeID(1); id <= codec.NodeID(c.Kind.Nodes); id++ {
		load := startLoad(c, 4)
		c.Close(id)
		load.await(load.count() + 50)
		cfg := c.Configs[id]
		change(&cfg)
		c.Configs[id] = cfg
		c.Open(id)
		load.await(load.count() + 50)
		load.stop()
		for _, err := range load.errs {
			c.T.Errorf("a put was answered with %v", err)
		}
		c.AwaitApplied()
		c.AwaitConnections()
	}
}

// secured returns how many connections of all nodes have TLS, and how many do not.
func secured(c *testbed.Cluster) (with, without int64) {
	for _, n := range c.Nodes {
		s := n.Metrics().Transport
		with, without = with+s.ConnectionsTLS, without+s.ConnectionsIn+s.ConnectionsOut-s.ConnectionsTLS
	}
	return with, without
}

// awaitSecured waits until all connections have TLS: one that has ended still counts for a while.
func awaitSecured(c *testbed.Cluster) {
	c.T.Helper()
	testbed.Until(c.T, "connections with TLS alone", func() bool {
		with, without := secured(c)
		return with > 0 && without == 0
	})
}

// TestPlainToTLS: two rolling restarts introduce TLS in a cluster.
func TestPlainToTLS(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: testbed.LongTimeouts})
		own := authority(t, "own")
		if with, _ := secured(c); with != 0 {
			t.Fatalf("%d connections have TLS at first", with)
		}
		roll(c, func(cfg *engine.Config) {
			cfg.TLS = certified(t, cfg.NodeID, own)
			cfg.TLS.AllowPlain = true
		})
		roll(c, func(cfg *engine.Config) {
			strict := *cfg.TLS
			strict.AllowPlain = false
			cfg.TLS = &strict
		})
		awaitSecured(c)
	})
}

// TestNextAuthority: rolling restarts replace the authority of a cluster; in between, nodes trust
// both.
func TestNextAuthority(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		old, next := authority(t, "old"), authority(t, "next")
		c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			cfg.TLS = certified(t, cfg.NodeID, old)
		}})
		roll(c, func(cfg *engine.Config) { cfg.TLS = certified(t, cfg.NodeID, old, next) })
		roll(c, func(cfg *engine.Config) { cfg.TLS = certified(t, cfg.NodeID, next, old) })
		roll(c, func(cfg *engine.Config) { cfg.TLS = certified(t, cfg.NodeID, next) })
		awaitSecured(c)
	})
}

// TestUntrustedPeerIsToldOf by an event on the nodes that reject it.
func TestUntrustedPeerIsToldOf(t *testing.T) {
	t.Parallel()
	own, other := authority(t, "own"), authority(t, "another")
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Memory: true, Adjust: func(cfg *engine.Config) {
		testbed.LongTimeouts(cfg)
		cfg.TLS = certified(t, cfg.NodeID, own)
	}})
	refused := testbed.Events(t, c.Leader(), engine.EventPeerRefused)
	stranger := c.Configs[1]
	stranger.NodeID, stranger.Listen, stranger.TLS = 4, "127.0.0.1:0", certified(t, 4, other)
	c.Configs[4] = stranger
	c.Open(4)
	leader := c.Leader()
	c.Change(engine.AddLearner(c.Node(4)))
	testbed.AwaitEvent(t, refused, func(e engine.PeerRefused) bool { return e.Peer == 4 && errors.Is(e.Cause, netio.ErrUntrusted) })
	testbed.Until(t, "the refusal to be counted", func() bool { return leader.Metrics().Transport.By[netio.DialRefused] > 0 })
}

// TestTLSIsLookedAtFirst: the error for unusable files names the file and what is expected, before
// a log is created.
func TestTLSIsLookedAtFirst(t *testing.T) {
	own := certified(t, 1, authority(t, "own"))
	t.Chdir(t.TempDir())
	for want, change := range map[string]func(*engine.Config){
		"peer/2":        func(c *engine.Config) { c.NodeID = 2 },
		own.Certificate: func(c *engine.Config) { c.ClusterID = "prod" },
		"nowhere.pem":   func(c *engine.Config) { c.TLS.Authorities = "nowhere.pem" },
	} {
		files := *own
		cfg := engine.Config{NodeID: 1, ClusterID: "test", Dir: "data", Listen: "127.0.0.1:0", TLS: &files}
		change(&cfg)
		if _, err := engine.Open(cfg, testbed.NewRegister()); err == nil || !strings.Contains(err.Error(), want) || engine.ClassOf(err) != engine.ClassRefused {
			t.Errorf("error %v, want %q in it", err, want)
		}
		if names, err := os.ReadDir("."); err != nil || len(names) > 0 {
			t.Fatalf("%s: a refused configuration left %v, %v", want, names, err)
		}
	}
	if _, err := os.Stat(own.Key); err != nil {
		t.Error(err)
	}
}
