package contract

import "github.com/millrace/millrace/codec"

// Transport carries packets between nodes in place of TCP; see Config. Its methods may be called
// from any goroutine. Example_ownLogAndTransport has a minimal one.
//
// Nodes exchange control messages in addition to Raft's; engine/internal/control lists them. Most
// have bit 63 of [codec.Message].Group set, and use the other fields for their own purposes. A
// Transport must deliver every packet unchanged, including all 64 bits of the group, on the stream
// that it was sent on. It must not filter packets by group or kind. [codec.AppendMessage] and
// [codec.ReadMessage] encode and decode all of them.
//
// A Transport may also have these methods of netio.TCP; see "Optional methods" at [Log]. An
// unwrapped TCP does not need the marker OffersReports.
//
//	Connected(codec.NodeID, codec.Lane) bool
//	    writes are forwarded to a leader that is down, which leaves their outcome unknown
//	CheckAddress(string) error
//	    addresses in a membership are not checked, and a node's missing one is not filled in
//	Where(codec.Node, string) (string, string)
//	    the addresses of members that have moved are neither stored nor passed on
//	CheckCertificate(*tls.ConnectionState) error
//	    engine/admin accepts no certificate as a credential
//	Alive() error
//	OffersReports()
//	    a node counts as alive although its listener has failed
//	Stats() netio.Stats
//	    the metrics have no counters of the transport
type Transport interface {
	// Start starts listening, and reports to the callbacks in link. To peers, the transport
	// identifies itself with the incarnation in link.
	Start(link codec.Link) error

	// SetPeers replaces the list of nodes to keep connections to, with their addresses, without
	// this node.
	SetPeers(peers []codec.Node)

	// Send queues packets, each for the node that it names, and never blocks. The caller may reuse
	// the slice; frames are shared and must not change. A lane is one of three independent streams
	// to a peer. The packets of a stream arrive in order, unchanged and at most once. The transport
	// reports packets that it can't queue, or that may be lost, by calling Link.Down, and drops all
	// later packets on that stream until it has done so.
	//
	// That order holds across connections and restarts: once a newer connection has delivered a
	// packet, an older one of that stream must deliver no more. Otherwise a node could take a
	// peer's former protocol level for its current one.
	Send(lane codec.Lane, packets []codec.Packet)

	// Addr returns the address at which peers reach this node, once Start has returned.
	Addr() string

	// Close ends all connections, and returns when all goroutines of the transport have ended.
	Close() error
}
