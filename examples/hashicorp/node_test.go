package hashicorp

import (
	"context"
	"crypto/tls"
	"crypto/x509"
	"errors"
	"io"
	"maps"
	"net"
	"os"
	"testing"
	"time"

	"github.com/hashicorp/raft"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/internal/loopback"
	"github.com/millrace/millrace/internal/trust"
)

const forRaft = 'R'

// muxLayer is a [raft.StreamLayer] for the connections of a port whose first byte is forRaft.
type muxLayer struct{ net.Listener }

func listenShared(t *testing.T, address string) *muxLayer {
	port, err := net.Listen("tcp", address)
	check(t, err)
	t.Cleanup(func() { port.Close() })
	return &muxLayer{Listener: port}
}

func (l *muxLayer) Accept() (net.Conn, error) {
	for {
		conn, err := l.Listener.Accept()
		if err != nil {
			return nil, err
		}
		var first [1]byte
		if _, err := io.ReadFull(conn, first[:]); err == nil && first[0] == forRaft {
			return conn, nil
		}
		conn.Close()
	}
}

func (l *muxLayer) Dial(address raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	conn, err := net.DialTimeout("tcp", string(address), timeout)
	if err != nil {
		return nil, err
	}
	if _, err := conn.Write([]byte{forRaft}); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

func open(t *testing.T, cfg engine.Config) newNode {
	n := newNode{store: newStore()}
	n.machine = NewMachine(n.store)
	var err error
	n.Raft, err = engine.Open(cfg, n.machine)
	check(t, err)
	t.Cleanup(func() { n.Close() })
	return n
}

func waitForVoters(t *testing.T, nodes []newNode) {
	for _, n := range nodes {
		_, err := n.Wait(t.Context(), engine.When("all are voters", func(m engine.Metrics) bool {
			configs := m.Membership.Configs
			return m.Membership.Committed && len(configs) == 1 && len(configs[0].Voters) == len(nodes)
		}))
		check(t, err)
	}
}

func TestMoveAClusterThatSharesItsPorts(t *testing.T) {
	addresses := loopback.Addresses(t, 3)
	old, dirs := fillOldCluster(t, func(i int) *raft.NetworkTransport {
		return raft.NewNetworkTransport(listenShared(t, addresses[i]), 2, time.Minute, io.Discard)
	})

	var nodes []newNode
	var configs []engine.Config
	for i, address := range addresses {
		dir := t.TempDir()
		if i == 0 {
			// The import opens no port, so it needs no layer.
			cfg := engine.Config{ClusterID: "store", Dir: dir, Listen: address, Join: addresses}
			check(t, Import(cfg, stores, dirs...))
		}
		layer := listenShared(t, address)
		cfg := engine.Config{
			ClusterID: "store", Dir: dir, Join: addresses,
			Listener: layer, Dial: Dial(layer), Advertise: address,
		}
		nodes, configs = append(nodes, open(t, cfg)), append(configs, cfg)
	}
	waitForVoters(t, nodes)
	for i, n := range nodes {
		until(t, func() error { return n.Ready(t.Context()) })
		if got, want := n.store.all(), old.store.all(); !maps.Equal(got, want) {
			t.Errorf("node %d has %v, want %v", i, got, want)
		}
		membership := nodes[2].Membership()
		if member, _ := membership.Node(n.NodeID()); member.Address != addresses[i] {
			t.Errorf("node %d has the address %q, want %s", i, member.Address, addresses[i])
		}
	}

	last, removed := nodes[2], make(chan error, 1)
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	if err := WaitRemoved(ended, last.Raft); err == nil {
		t.Error("a member counts as removed")
	}
	go func() { removed <- WaitRemoved(t.Context(), last.Raft) }()
	atLeader(t, nodes, func(n newNode) error {
		_, err := n.ChangeMembership(t.Context(), engine.Remove(last.NodeID()))
		return err
	})
	check(t, <-removed)
	check(t, WaitRemoved(t.Context(), last.Raft))

	check(t, last.Close())
	layer := listenShared(t, addresses[2])
	configs[2].Listener, configs[2].Dial = layer, Dial(layer)
	check(t, WaitRemoved(t.Context(), open(t, configs[2]).Raft))
}

// slowLayer returns the connections that the test sends.
type slowLayer struct {
	net.Listener
	conns chan net.Conn
}

func (l slowLayer) Dial(raft.ServerAddress, time.Duration) (net.Conn, error) { return <-l.conns, nil }

func TestDialEndsWithItsContext(t *testing.T) {
	layer := slowLayer{conns: make(chan net.Conn)}
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := Dial(layer)(ctx, "127.0.0.1:1"); !errors.Is(err, context.Canceled) {
		t.Errorf("Dial returns %v, want that it was canceled", err)
	}
	late, other := net.Pipe()
	layer.conns <- late
	if _, err := other.Read(make([]byte, 1)); err != io.EOF {
		t.Errorf("reading returns %v, want that the late connection is closed", err)
	}
}

// useOwnTLS puts the program's own mutual TLS below a node; docs/security.md shows it.
func useOwnTLS(cfg *engine.Config, port net.Listener, certFile, keyFile, caFile string) error {
	own, err := tls.LoadX509KeyPair(certFile, keyFile)
	if err != nil {
		return err
	}
	ca, err := os.ReadFile(caFile)
	if err != nil {
		return err
	}
	pool := x509.NewCertPool()
	if !pool.AppendCertsFromPEM(ca) {
		return errors.New("no certificate in " + caFile)
	}
	mutual := &tls.Config{
		Certificates: []tls.Certificate{own}, RootCAs: pool,
		ClientCAs: pool, ClientAuth: tls.RequireAndVerifyClientCert,
	}
	cfg.Listener = tls.NewListener(port, mutual)
	cfg.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return (&tls.Dialer{Config: mutual}).DialContext(ctx, "tcp", address)
	}
	cfg.Insecure = true // The node can't tell that its connections are protected.
	return nil
}

func TestCertificatesThatNameOnlyAHost(t *testing.T) {
	authority, err := trust.NewAuthority("company")
	check(t, err)
	addresses := loopback.Addresses(t, 3)
	var nodes []newNode
	for _, address := range addresses {
		port, err := net.Listen("tcp", address)
		check(t, err)
		issued, err := authority.Issue("", 0, func(c *x509.Certificate) {
			c.URIs, c.IPAddresses = nil, []net.IP{port.Addr().(*net.TCPAddr).IP}
		})
		check(t, err)
		files, err := issued.Write(t.TempDir(), "host", authority)
		check(t, err)
		cfg := engine.Config{ClusterID: "store", Dir: t.TempDir(), Join: addresses, JoinExpect: 3}
		check(t, useOwnTLS(&cfg, port, files.Certificate, files.Key, files.Authorities))
		nodes = append(nodes, open(t, cfg))
	}
	waitForVoters(t, nodes)
}
