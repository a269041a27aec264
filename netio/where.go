package netio

import (
	"maps"
	"net"
	"net/netip"
	"slices"

	"github.com/millrace/millrace/codec"
)

// A node that listens on all of its addresses announces no host, and peers use the one that its
// connections come from (see reachable). That can't be stored in a membership, which every node
// reads.

// PeerAddr returns an address that other nodes can dial. If the node listens on all of its
// addresses, the host is the one that it uses to reach peers on other machines, or the machine's
// only one. If neither is known it returns Addr.
func (t *TCP) PeerAddr() string {
	address := t.Addr()
	host, port, err := net.SplitHostPort(address)
	ip, _ := netip.ParseAddr(host)
	listensOnAll := host == "" || ip.IsUnspecified()
	if err != nil || !listensOnAll {
		return address
	}
	if own := ownHost(t.connectedBy(), interfaceHosts()); own.IsValid() {
		return net.JoinHostPort(own.String(), port)
	}
	return address
}

// connectedBy returns the local addresses of the connections to peers, in order of their ids.
func (t *TCP) connectedBy() (hosts []netip.Addr) {
	peers := *t.peers.Load()
	for _, id := range slices.Sorted(maps.Keys(peers)) {
		s := peers[id].streams[codec.LaneControl]
		s.mu.Lock()
		var local net.Addr
		if s.conn != nil {
			local = s.conn.to.raw.LocalAddr()
		}
		s.mu.Unlock()
		if tcp, ok := local.(*net.TCPAddr); ok {
			hosts = append(hosts, tcp.AddrPort().Addr().Unmap())
		}
	}
	return hosts
}

func interfaceHosts() (hosts []netip.Addr) {
	all, _ := net.Interfaces() // none if the system doesn't tell
	for _, i := range all {
		addresses, _ := i.Addrs()
		for _, a := range addresses {
			if prefix, ok := a.(*net.IPNet); ok && i.Flags&net.FlagRunning != 0 {
				ip, _ := netip.AddrFromSlice(prefix.IP)
				hosts = append(hosts, ip.Unmap())
			}
		}
	}
	return hosts
}

// ownHost returns the address at which other machines reach this one: the first one used to connect
// to another machine, or else the machine's only IPv4 address or, if there is none, its only IPv6
// address. It returns the zero Addr if that is ambiguous.
func ownHost(connected, machine []netip.Addr) netip.Addr {
	if i := slices.IndexFunc(connected, netip.Addr.IsGlobalUnicast); i >= 0 {
		return connected[i]
	}
	for _, family := range []func(netip.Addr) bool{netip.Addr.Is4, netip.Addr.Is6} {
		found := slices.DeleteFunc(slices.Clone(machine), func(ip netip.Addr) bool {
			return !family(ip) || !ip.IsGlobalUnicast()
		})
		if len(found) == 1 {
			return found[0]
		} else if len(found) > 1 {
			break
		}
	}
	return netip.Addr{}
}

// Where returns the address at which this node is connected to a member, and the one that the
// member announces; "" if unknown. last is where the member was reached before this node started,
// or where another member reaches it, or "". It is tried after the other addresses.
//
// For this node itself, both are the address at which others can reach it: the one in the
// membership while the node listens there.
func (t *TCP) Where(n codec.Node, last string) (reached, named string) {
	if n.ID == t.cfg.Node {
		return t.whereSelf(n.Address)
	}
	p := t.peer(n.ID)
	if p == nil {
		return "", ""
	}
	p.where.known[fromMemory].Store(&last)
	s := p.streams[codec.LaneControl]
	s.mu.Lock()
	if s.conn != nil {
		reached = s.conn.remote
	}
	s.mu.Unlock()
	t.mu.Lock()
	defer t.mu.Unlock()
	if in := t.connectionOf(n.ID); in != nil {
		named = in.address
	}
	return reached, named
}

// whereSelf returns the address at which others can reach this node. It returns "" if the node
// advertises an address that it doesn't listen on: only the others know whether that works.
func (t *TCP) whereSelf(address string) (reached, named string) {
	if t.listensAt(address) {
		return address, address
	}
	own := t.PeerAddr()
	at, err := netip.ParseAddrPort(own)
	hostUnknown := err == nil && at.Addr().IsUnspecified()
	if own == address || hostUnknown {
		return "", ""
	}
	return own, own
}

// listensAt reports whether this node listens at an address. It returns true for host names, which
// could resolve to anything.
func (t *TCP) listensAt(address string) bool {
	at, err := netip.ParseAddrPort(address)
	return slices.ContainsFunc(t.listeners, func(l net.Listener) bool {
		if a, ok := l.(advertised); ok {
			l = a.Listener
		}
		bound, boundErr := netip.ParseAddrPort(l.Addr().String())
		if err != nil || boundErr != nil {
			return true
		}
		return at.Port() == bound.Port() && acceptsAt(bound.Addr().Unmap(), at.Addr().Unmap())
	})
}

// acceptsAt reports whether a listener that is bound to one IP address accepts connections at ip.
func acceptsAt(bound, ip netip.Addr) bool {
	if !bound.IsUnspecified() {
		return ip == bound
	}
	// The listener is bound to all addresses of this machine. The unspecified address itself is not
	// among them, because other nodes can't dial it.
	return ip.IsLoopback() || slices.Contains(interfaceHosts(), ip)
}
