package netio

import "net"

// advertised is a listener that others reach at another address.
type advertised struct {
	net.Listener
	host, port string // port 0: that of the listener
}

// Addr implements [net.Listener].
func (a advertised) Addr() net.Addr {
	port := a.port
	if port == "0" {
		_, port, _ = net.SplitHostPort(a.Listener.Addr().String())
	}
	return namedAddr(net.JoinHostPort(a.host, port))
}

type namedAddr string

// Network implements [net.Addr].
func (namedAddr) Network() string { return "tcp" }

// String implements [net.Addr].
func (a namedAddr) String() string { return string(a) }

// Advertise makes the node announce this host and port to peers instead of those of its listener.
// Port 0 means the listener's port. It must be called before Start.
func (t *TCP) Advertise(host, port string) {
	wrap := t.wrapListener
	t.wrapListener = func(l net.Listener) net.Listener {
		if wrap != nil {
			l = wrap(l)
		}
		return advertised{l, host, port}
	}
}
