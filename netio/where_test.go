package netio

import (
	"net"
	"net/netip"
	"strings"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

// TestOwnHost: on a machine with several networks, only its connections show at which address
// others reach it.
func TestOwnHost(t *testing.T) {
	t.Parallel()
	hosts := func(text string) (all []netip.Addr) {
		for host := range strings.FieldsSeq(text) {
			all = append(all, netip.MustParseAddr(host))
		}
		return all
	}
	for _, c := range []struct{ connected, machine, want string }{
		{"", "127.0.0.1 ::1 10.0.0.5 fe80::1", "10.0.0.5"},
		{"", "127.0.0.1 ::1 10.0.0.5 fd00::5 fe80::1", "10.0.0.5"},
		{"", "127.0.0.1 ::1 fd00::5 fe80::1", "fd00::5"},
		{"", "127.0.0.1 10.0.0.5 192.168.7.5 fd00::5", ""},
		{"", "127.0.0.1 fd00::5 fd01::5", ""},
		{"", "127.0.0.1 ::1 169.254.1.1 fe80::1", ""},
		{"127.0.0.1 192.168.7.5", "127.0.0.1 10.0.0.5 192.168.7.5", "192.168.7.5"},
		{"127.0.0.1", "127.0.0.1 10.0.0.5", "10.0.0.5"},
	} {
		want := netip.Addr{}
		if c.want != "" {
			want = netip.MustParseAddr(c.want)
		}
		if got := ownHost(hosts(c.connected), hosts(c.machine)); got != want {
			t.Errorf("connected by %q, with %q: %v, want %v", c.connected, c.machine, got, want)
		}
	}
}

// everywhere is a loopback listener that claims to listen on all addresses, like one on 0.0.0.0.
type everywhere struct{ net.Listener }

func (e everywhere) Addr() net.Addr {
	return &net.TCPAddr{IP: net.IPv6unspecified, Port: e.Listener.Addr().(*net.TCPAddr).Port}
}

// startAs starts a transport after a change to it.
func startAs(t *testing.T, cfg Config, change func(*TCP)) *TCP {
	t.Helper()
	tr, err := NewTCP(cfg)
	if err != nil {
		t.Fatal(err)
	}
	change(tr)
	if err := tr.Start(newSink().link()); err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { tr.Close() })
	return tr
}

// TestNodeThatListensEverywhere: it learns its address from its connections. It never returns an
// address that would lead other machines to themselves.
func TestNodeThatListensEverywhere(t *testing.T) {
	t.Parallel()
	a := startAs(t, testConfig(1), func(tr *TCP) { tr.wrapListener = func(l net.Listener) net.Listener { return everywhere{l} } })
	b := start(t, testConfig(2), newSink())
	connect(t, a, 2, b.Addr())
	if by := a.connectedBy(); len(by) != 1 || by[0] != netip.MustParseAddr("127.0.0.1") {
		t.Errorf("its connections have the local addresses %v", by)
	}
	var want, reached string
	until(t, "the machine's networks to stay the same", func() bool { // containers add and remove some
		want = a.PeerAddr()
		reached, _ = a.Where(codec.Node{ID: 1, Address: a.Addr()}, "")
		return a.PeerAddr() == want
	})
	if strings.HasPrefix(want, "[::]") {
		want = "" // this machine has several networks, or none
	}
	if reached != want {
		t.Errorf("with %q in the membership it is reached at %q, want %q", a.Addr(), reached, want)
	}
}

// TestPeerIsLookedForWhereItWas: a peer that isn't at its address in the membership is found where
// it was reached before this node's restart.
func TestPeerIsLookedForWhereItWas(t *testing.T) {
	t.Parallel()
	a, b := start(t, testConfig(1), newSink()), start(t, testConfig(2), newSink())
	named := codec.Node{ID: 2, Address: loopback.Address(t)}
	a.SetPeers([]codec.Node{named})
	until(t, "a connection", func() bool { reached, _ := a.Where(named, b.Addr()); return reached == b.Addr() })
}

// TestCorrectedAddressIsDialed: a connection survives the correction of its peer's address. The
// next one uses only the new address.
func TestCorrectedAddressIsDialed(t *testing.T) {
	t.Parallel()
	old := codec.Node{ID: 2, Address: loopback.Address(t)}
	cfg := testConfig(2)
	cfg.Listen = loopback.Address(t)
	a, b := start(t, testConfig(1), newSink()), start(t, cfg, newSink())
	a.SetPeers([]codec.Node{old})
	until(t, "all streams to find the peer", func() bool { a.Where(old, b.Addr()); return int(b.Stats().ConnectionsIn) == streams })
	a.SetPeers([]codec.Node{{ID: 2, Address: b.Addr()}})
	var dialed atomic.Bool
	cfg3 := testConfig(3)
	cfg3.Listen = old.Address
	startAs(t, cfg3, func(tr *TCP) {
		tr.wrapListener = func(l net.Listener) net.Listener { return noting{l, &dialed} }
	})
	if err := b.Close(); err != nil {
		t.Fatal(err)
	}
	b = start(t, cfg, newSink())
	until(t, "all streams to find it again", func() bool { return int(b.Stats().ConnectionsIn) == streams })
	if dialed.Load() {
		t.Error("the peer's old address was dialed")
	}
}

// noting is a listener that records whether anything connected.
type noting struct {
	net.Listener
	came *atomic.Bool
}

func (n noting) Accept() (net.Conn, error) {
	c, err := n.Listener.Accept()
	if err == nil {
		n.came.Store(true)
	}
	return c, err
}
