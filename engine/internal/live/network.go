package live

import (
	"context"
	"errors"
	"fmt"
	"net"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/join/search"
	"github.com/millrace/millrace/engine/internal/node"
	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/netio"
)

// Network describes the built-in transport.
type Network struct {
	netio.Config // without its Incarnation
	Advertise    string
	PeerAddress  func(context.Context, codec.NodeID) string
}

// placeholderIncarnation is for a transport that is created without an open log. TCP rejects the
// zero incarnation.
var placeholderIncarnation = codec.Incarnation{1}

// Check returns the error with which the transport would refuse the settings.
func (n *Network) Check() error {
	t, err := n.open(placeholderIncarnation)
	if err != nil {
		return err
	}
	return t.Close()
}

func (n Network) open(incarnation codec.Incarnation) (contract.Transport, error) {
	n.Incarnation = incarnation
	t, err := netio.NewTCP(n.Config)
	if err != nil {
		return nil, err
	}
	// The split fails only if Advertise is empty, since package engine has rejected other mistakes.
	if host, port, err := net.SplitHostPort(n.Advertise); err == nil {
		t.Advertise(host, port)
	}
	return located{t, n.locator(t)}, nil
}

// AwaitLeaders returns nil once all groups have shown that they have a quorum without this node.
func (c *OwnerConfig) AwaitLeaders(groups []codec.GroupID) error {
	asking := c.Network
	// Closing this transport would close the program's listener, which the repaired node needs.
	if asking.Listener != nil {
		asking.Listener = newUnusedListener(asking.Listener.Addr())
	}
	transport, err := asking.open(placeholderIncarnation)
	if err != nil {
		return err
	}
	defer transport.Close()
	err = transport.Start(codec.Link{
		Incarnation: placeholderIncarnation,
		Verify:      func(codec.NodeID, codec.Incarnation) error { return errors.New("this node is damaged") },
		Deliver:     func([]codec.Packet) {},
		Down:        func(codec.NodeID, codec.Lane) {},
	})
	if err != nil {
		return err
	}
	requests := make([]codec.GroupID, len(groups))
	for i, group := range groups {
		requests[i] = asked(group)
	}
	return search.AwaitLeaders(c.Join, asking.Dialer != nil, requests, transport.(located).Ask, c.ElectionTimeoutMax)
}

// located is the TCP transport with Config.PeerAddress.
type located struct {
	*netio.TCP
	locate func(context.Context, codec.NodeID) string // nil without PeerAddress
}

// OffersReports implements [optional.LivenessReporter].
func (located) OffersReports() {}

func (t located) Start(link codec.Link) error {
	link.Locate = t.locate
	return t.TCP.Start(link)
}

// Addr implements [contract.Transport]. It returns the address for memberships, since the listen
// address may not be reachable.
func (t located) Addr() string { return t.PeerAddr() }

// unusedListener has an address, but no connections.
type unusedListener struct {
	addr   net.Addr
	closed chan struct{}
}

func (l unusedListener) Addr() net.Addr { return l.addr }

func (l unusedListener) Accept() (net.Conn, error) {
	<-l.closed
	return nil, net.ErrClosed
}

func (l unusedListener) Close() error {
	close(l.closed)
	return nil
}

func newUnusedListener(addr net.Addr) unusedListener {
	return unusedListener{addr, make(chan struct{})}
}

// newRegistry returns the registry of peers. It records their addresses if the transport knows
// them.
func newRegistry(id codec.NodeID, log contract.Log, transport contract.Transport) *identity.Registry {
	srv := identity.NewRegistry(id, log)
	if t, ok := transport.(optional.Locator); ok {
		srv.SetLocator(t.Where)
	}
	return srv
}

// link returns the functions through which the transport reports to this member.
func (srv *Server) link() codec.Link {
	return codec.Link{
		Deliver: srv.Box.Deliver,
		Down: func(id codec.NodeID, lane codec.Lane) {
			switch lane {
			case codec.LaneAppend:
				srv.Box.NoteDown(id)
			case codec.LaneSnapshot:
				srv.Box.Post(func(m *node.Mail) { m.Broken = append(m.Broken, id) })
			}
		},
		Ended: func(id codec.NodeID) {
			// With NoTransferOnClose, a closed leader is expected to return and lead, so the end
			// of its process must not start an early election.
			if !srv.Config.NoTransferOnClose {
				srv.Box.Post(func(m *node.Mail) { m.Ended = append(m.Ended, id) })
			}
		},
		Refused:   srv.refusedBy,
		Untrusted: func(id codec.NodeID, err error) { srv.reportRefused(replica.RefusedPeer{Peer: id, Cause: err}) },
	}
}

// refusedBy handles a peer's rejection of this node's handshake.
func (srv *Server) refusedBy(peer codec.NodeID, answer codec.Handshake) {
	switch {
	case answer.Status == codec.HandshakeWrongIncarnation:
		disowned := &contract.IncarnationError{Node: srv.Config.Node, Got: srv.Owner.Log.Incarnation()}
		srv.Box.Post(func(m *node.Mail) {
			m.Refused = append(m.Refused, replica.RefusedPeer{Peer: peer, Cause: disowned})
		})
	case answer.Status == codec.HandshakeWrongCluster:
		srv.reportRefused(replica.RefusedPeer{Peer: peer, Cause: srv.Owner.cfg.Network.wrongPeer(peer, &answer)})
	case answer.Status == codec.HandshakeWrongNode:
		srv.reportRefused(replica.RefusedPeer{Peer: peer, Cause: srv.Owner.cfg.Network.wrongPeer(peer, &answer), Other: answer.From})
	}
}

// wrongPeer returns an error if a rejection shows that this node has reached another cluster or
// another node than it dialed, and otherwise nil.
func (c *Network) wrongPeer(peer codec.NodeID, answer *codec.Handshake) error {
	switch {
	case answer.Status == codec.HandshakeWrongCluster && answer.ClusterID != c.ClusterID:
		return &contract.OtherClusterError{Node: peer, ClusterID: answer.ClusterID, Want: c.ClusterID}
	case answer.Status == codec.HandshakeWrongNode:
		got := fmt.Sprintf("an address of node %d at which node %d answers", peer, answer.From)
		return fault.Argument("ChangeMembership", got, "the address of that node")
	}
	return nil
}

// reportRefused reports that a connection with a peer was refused. A host reports it once for all
// groups.
func (srv *Server) reportRefused(p replica.RefusedPeer) {
	srv.Events.Emit(contract.GroupEvent{Group: srv.Group, Event: contract.PeerRefused{Peer: p.Peer, Cause: p.Cause}})
	// These refusals won't end by themselves, so the calls that wait for the peer are told too.
	permanent := errors.As(p.Cause, new(*contract.IncarnationError)) ||
		errors.As(p.Cause, new(*contract.OtherClusterError)) ||
		errors.As(p.Cause, new(*contract.ArgumentError))
	if permanent {
		srv.Box.Post(func(m *node.Mail) { m.Refused = append(m.Refused, p) })
	}
}

// watchedTransport is the transport as the member sees it.
type watchedTransport struct {
	contract.Transport
	l *loop
}

// Connected reports whether the transport has a connection to a peer, or true if it can't tell.
func (w *watchedTransport) Connected(id codec.NodeID, lane codec.Lane) bool {
	t, knows := w.l.srv.Owner.Transport.(optional.ConnectionReporter)
	if knows && !t.Connected(id, lane) {
		return false
	}
	// The report of an earlier loss may have come since this round began. The next round would take
	// it for the loss of a proposal that is sent now, whose outcome would then be unknown.
	return lane != codec.LaneAppend || !w.l.srv.Box.HasDown(id)
}

// Send implements [contract.Transport]. It records when sampled writes are sent.
func (w *watchedTransport) Send(lane codec.Lane, packets []codec.Packet) {
	w.l.Stages.Sent(packets, w.l.time)
	if w.l.out != nil {
		w.l.out.Send(lane, packets)
		return
	}
	w.Transport.Send(lane, packets)
}
