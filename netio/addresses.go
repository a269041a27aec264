package netio

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"sync/atomic"
	"syscall"
)

// source is where an address of a peer comes from. A stream tries the sources in this order.
type source int

const (
	// fromOperator is the result of [codec.Link].Locate, which is called before each attempt. It
	// comes first because an operator has set it.
	fromOperator source = iota
	// fromMembership is the latest address from SetPeers. Until SetPeers names the peer, it is the
	// address that the peer announced.
	fromMembership
	// fromPeer is the address that the peer announced in its latest hello, or in its answer to
	// [TCP.Ask].
	fromPeer
	// fromConnection is the host at the other end of that connection, with the announced port.
	fromConnection
	// fromMemory is where this node reached the peer before a restart, or where another member
	// reaches it; see [TCP.Where].
	fromMemory
	sourceEnd
)

// addresses is all that is known about where a peer listens, and what the log was told about its
// connections. It is kept for as long as the peer is known.
//
// Any address may be the newest: a member moves before its membership changes, and a name leads to
// its new address only when the caches of DNS have expired. Each attempt to connect therefore tries
// all, in the order of [stream.each], until the peer proves in its handshake that it is there.
type addresses struct {
	known [sourceEnd]atomic.Pointer[string]
	// connected is the address that the peer announced on the current control connection, nil
	// without one.
	connected atomic.Pointer[string]
	// noting makes the check and the store in [stream.noteReached] one step. The transport's lock
	// would do too, but a log handler can hold that one up, and with it a healthy stream.
	noting  sync.Mutex
	outage  outage
	unnamed atomic.Bool // SetPeers doesn't name it; see learned.go
}

// each calls try with the addresses of a peer until it returns false.
func (s *stream) each(ctx context.Context, try func(address string) bool) {
	located := s.locate(ctx)
	s.where.known[fromOperator].Store(&located)
	for from := range sourceEnd {
		// Read each address only now, because it may have changed during the earlier attempts.
		address := s.where.get(from)
		if address == "" {
			continue
		}
		if more := try(address); !more {
			return
		}
	}
}

// get returns the address from a source, "" if there is none.
func (w *addresses) get(from source) string {
	if address := w.known[from].Load(); address != nil {
		return *address
	}
	return ""
}

func (s *stream) locate(ctx context.Context) string {
	if s.t.link.Locate == nil {
		return ""
	}
	defer s.t.contain("Locate", func() {})
	return s.t.link.Locate(ctx, s.peer)
}

// heard notes the address that the peer announced, and the host that it came from.
func (w *addresses) heard(announced, remote string) {
	w.known[fromPeer].Store(&announced)
	if _, port, err := net.SplitHostPort(announced); err == nil && remote != "" {
		there := net.JoinHostPort(remote, port)
		w.known[fromConnection].Store(&there)
	}
}

// reached returns the address announced by the process that this node is connected to, or "".
func (w *addresses) reached() string {
	if connected := w.connected.Load(); connected != nil {
		return *connected
	}
	return ""
}

// reachable returns the address that a peer announced, or "" if that is invalid. The host is the
// one that its connection came from if the peer listens on all of its addresses, or on a link-local
// one: that needs the zone of this node.
func reachable(address, remote string) string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return ""
	}
	ip, err := netip.ParseAddr(host)
	listensOnAll := host == "" || (err == nil && ip.IsUnspecified())
	linkLocal := err == nil && ip.IsLinkLocalUnicast()
	if listensOnAll || linkLocal {
		host = remote
	}
	if host == "" {
		return ""
	}
	return net.JoinHostPort(host, port)
}

// hostOf returns the IP address of a connection's end, with its zone if it is a link-local one, or
// "" if it has none.
func hostOf(end net.Addr) string {
	if end == nil {
		return ""
	}
	at, err := netip.ParseAddrPort(end.String())
	if err != nil {
		return ""
	}
	return at.Addr().Unmap().String()
}

// socketOf returns the socket of a plain TCP connection, else nil. A wrapper is not looked into: it
// may hold bytes that it has read ahead, or encrypt.
func socketOf(c net.Conn) syscall.RawConn {
	if tcp, ok := c.(*net.TCPConn); ok {
		socket, _ := tcp.SyscallConn() // fails only for a nil connection
		return socket
	}
	return nil
}
