package netio

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/loopback"
)

// TestNameWithSeveralAddresses: one that drops packets doesn't keep the node from the next, nor
// does one where somebody else answers.
func TestNameWithSeveralAddresses(t *testing.T) {
	t.Parallel()
	tr := start(t, testConfig(1), newSink())
	peer := must[*net.TCPListener](t)(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer peer.Close()
	other := must[*net.TCPListener](t)(net.ListenTCP("tcp", &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1)}))
	defer other.Close()
	silent := &net.TCPAddr{IP: net.IPv4(192, 0, 2, 1), Port: 1}
	at, elsewhere := peer.Addr().(*net.TCPAddr), other.Addr().(*net.TCPAddr)
	refused := errors.New("another node")
	for what, to := range map[string][]*net.TCPAddr{
		"one": {at}, "silent first": {silent, at}, "other first": {elsewhere, at}, "all": {silent, elsewhere, silent, at, elsewhere},
	} {
		t.Run(what, func(t *testing.T) {
			var found []string
			dial := func(ctx context.Context, to *net.TCPAddr) (*net.TCPConn, error) {
				if to == silent { // nothing leaves this machine
					<-ctx.Done()
					return nil, ctx.Err()
				}
				return tr.dialOne(ctx, to)
			}
			err := race(t.Context(), to, dial, func(c *net.TCPConn) error {
				defer c.Close()
				if found = append(found, c.RemoteAddr().String()); found[len(found)-1] != at.String() {
					return refused
				}
				return nil
			})
			if err != nil || found[len(found)-1] != at.String() {
				t.Errorf("connected to %v: %v", found, err)
			}
		})
	}
	err := race(t.Context(), []*net.TCPAddr{elsewhere, at}, tr.dialOne, func(c *net.TCPConn) error { return errors.Join(refused, c.Close()) })
	if !errors.Is(err, refused) {
		t.Errorf("without a usable address: %v", err)
	}
}

// TestPeerIsFoundWhereItComesFrom: a pod has a new address, but the name that it announces still
// leads to the old one.
func TestPeerIsFoundWhereItComesFrom(t *testing.T) {
	t.Parallel()
	cfg := testConfig(2)
	cfg.Listen = loopback.Address(t)
	listen := netip.MustParseAddrPort(cfg.Listen)
	host := listen.Addr().As4()
	host[1] ^= 0x80 // no other process uses this one either
	old := netip.AddrPortFrom(netip.AddrFrom4(host), listen.Port()).String()
	a := start(t, testConfig(1), newSink())
	a.SetPeers([]codec.Node{{ID: 2, Address: old}})
	b := startAs(t, cfg, func(tr *TCP) { tr.Advertise(netip.AddrFrom4(host).String(), "0") })
	connect(t, b, 1, a.Addr())
	waitAllUp(t, a, 2)
	if reached, named := a.Where(codec.Node{ID: 2, Address: old}, ""); reached != cfg.Listen || named != old {
		t.Errorf("reached at %q, named %q; want %q, %q", reached, named, cfg.Listen, old)
	}
}

// TestListenOnAllAddressesOfAName: localhost has two on most machines, and peers may use either.
func TestListenOnAllAddressesOfAName(t *testing.T) {
	t.Parallel()
	cfg := testConfig(1)
	cfg.Listen = "localhost:0"
	want, err := lookup(t.Context(), "localhost", 0)
	if err != nil {
		t.Fatal(err)
	}
	startAs(t, cfg, func(tr *TCP) {
		if !slices.EqualFunc(tr.listen, want, func(a, b *net.TCPAddr) bool { return a.IP.Equal(b.IP) }) {
			t.Errorf("it wants to listen on %v, want %v", tr.listen, want)
		}
	})
	for _, second := range []string{"127.0.0.2", "::1"} { // most machines have at least one of them
		t.Run(second, func(t *testing.T) {
			loopback.Require(t, second)
			tr := startAs(t, cfg, func(tr *TCP) {
				tr.listen = []*net.TCPAddr{{IP: net.IPv4(127, 0, 0, 1)}, {IP: net.ParseIP(second)}}
			})
			_, port, err := net.SplitHostPort(tr.Addr())
			if err != nil {
				t.Fatal(err)
			}
			for _, host := range []string{"127.0.0.1", second} {
				_, status := rawPeer(t, net.JoinHostPort(host, port), helloFrom(2, 1, codec.LaneControl))
				if status != codec.HandshakeAccepted {
					t.Errorf("%s answers %v", host, status)
				}
			}
		})
	}
}
