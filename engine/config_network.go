package engine

import (
	"fmt"
	"net"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal/vfs"
)

// checkTransport rejects an address that TCP would reject, before a log is created.
func (c *Config) checkTransport() error {
	if c.Transport != nil {
		return nil
	}
	if err := c.checkListen(); err != nil {
		return err
	}
	network := c.network()
	return network.Check()
}

// network returns the settings of the built-in transport.
func (c *Config) network() live.Network {
	// This node's limits apply to its own proposals. It must accept every entry in another node's
	// log, up to the largest possible frame.
	const message = codec.MessageHeaderSize + codec.FrameHeaderSize + codec.FrameBodyMax
	n := live.Network{
		Node: c.NodeID, ClusterID: c.ClusterID, Listen: c.Listen, Listener: c.Listener, TLS: c.TLS, Insecure: c.Insecure,
		MessageBytesMax: message, LaneBytesMax: 2*max(c.WindowBytesMax, c.SnapshotWindowBytes) + message,
		EventLoops: c.EventLoops, Logger: c.logger(ComponentNetwork), Advertise: c.Advertise, PeerAddress: c.PeerAddress,
	}
	if c.Dial != nil {
		n.Dialer = netio.DialFunc(c.Dial)
	}
	return n
}

// checkListen checks Listen, or that peers can be told where Listener is.
func (c *Config) checkListen() error {
	if c.Listener != nil {
		at := c.Listener.Addr().String()
		if c.Advertise == "" && !isHostPort(at) {
			want := fmt.Sprintf("the host:port for other nodes to dial, since Listener has the address %q", at)
			return fault.Config("Advertise", `""`, want)
		}
		if strings.HasSuffix(c.Advertise, ":0") && !isHostPort(at) {
			want := fmt.Sprintf("a port above 0, since Listener has none in its address %q", at)
			return fault.Config("Advertise", c.Advertise, want)
		}
		return nil
	}
	_, port, err := net.SplitHostPort(c.Listen)
	if err != nil {
		return fault.Config("Listen", c.Listen, "host:port")
	}
	if _, err := net.LookupPort("tcp", port); err != nil {
		return fault.Config("Listen", c.Listen, "a port from 0 to 65535, or the name of a service")
	}
	return nil
}

// advertiseBytesMax leaves room for the port that replaces port 0.
const advertiseBytesMax = codec.AddressBytesMax - len("65535") + len("0")

// checkAdvertise rejects an address that can't be dialed.
func (c *Config) checkAdvertise() error {
	if c.Advertise == "" {
		return nil
	}
	host, port, err := net.SplitHostPort(c.Advertise)
	// Port 0 can't be dialed, but is allowed here: the node's actual port replaces it.
	if err == nil && port != "0" {
		err = (*netio.TCP)(nil).CheckAddress(c.Advertise)
	}
	dialable := err == nil && host != "" && !live.IsUnspecified(c.Advertise)
	if !dialable || len(c.Advertise) > advertiseBytesMax {
		const want = "the host:port at which other nodes reach this one, such as 10.0.0.1:7001"
		return fault.Config("Advertise", c.Advertise, want)
	}
	return nil
}

// warnOfKey warns if other users can read the private key: with it they could connect as this node.
// [vfs.Owned] checks the data directory.
func (c *Config) warnOfKey() {
	if c.TLS == nil || c.TLS.Key == "" {
		return
	}
	if err := vfs.CheckPrivate(c.TLS.Key); err != nil {
		c.logger(ComponentNetwork).Warn("other users can read the private key", "file", c.TLS.Key, "error", err)
	}
}
