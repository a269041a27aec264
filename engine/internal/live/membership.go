package live

import (
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/optional"
	"github.com/millrace/millrace/engine/internal/replica"
)

func (srv *Server) Initialize(ctx context.Context, m codec.Membership) error {
	if len(m.Nodes) == 0 {
		return fmt.Errorf("%w: it has no nodes, want the nodes that the cluster begins with, as NewMembership takes them",
			consensus.ErrMembership)
	}
	if err := PrepareFirst(&m); err != nil {
		return err
	}
	if !m.IsVoter(srv.Config.Node) {
		return fmt.Errorf("%w: node %d is not among its voters, want the node that is initialized to be one",
			consensus.ErrMembership, srv.Config.Node)
	}
	if n, _ := m.Node(srv.Config.Node); n.Witness != srv.Config.Witness {
		return fmt.Errorf("%w: node %d has Witness %t, but was opened with %t",
			consensus.ErrMembership, n.ID, n.Witness, srv.Config.Witness)
	}
	if err := CheckAddresses(srv.Owner.Transport, nil, &m); err != nil {
		return err
	}
	m = m.Clone()
	c := NewCaller("the first membership to be durable")
	if len(m.Nodes) == 1 && srv.isUnreachable() {
		// The node has nobody to ask, and no member of an earlier cluster can be dialing it.
		return srv.RequestDurable(ctx, c, replica.Initialize{Caller: c, Membership: &m})
	}
	request := replica.Bootstrap{Caller: c, Membership: &m}
	if len(m.Nodes) == 1 && srv.mayHaveLostItsDisk() {
		// A lone node listens only once its state machine is open. A host listens from its start.
		if srv.Hosted == nil {
			request.ListensSince = srv.listensSince
		} else if err := srv.Hosted.host.checkDisowned(); err != nil {
			return fmt.Errorf("%s was not initialized: %w", srv.Name(), err)
		}
		// No predecessor had a port that the system has only just chosen.
		if srv.Owner.cfg.GeneratedID && !srv.Owner.cfg.hasNewAddress() {
			request.LastSought = srv.Owner.LastSought.Load
		}
	}
	return srv.RequestDurable(ctx, c, request)
}

// mayHaveLostItsDisk reports whether the node could be a member that returns with an empty disk. A
// host that already belongs to a group is known to its cluster. It must be able to create groups
// while others still dial the host that it has replaced.
func (srv *Server) mayHaveLostItsDisk() bool {
	return srv.Hosted == nil || !srv.Hosted.host.belongsToAny()
}

// listened returns for how long other nodes have been able to connect before this member starts.
func (srv *Server) listened() time.Duration {
	if srv.Hosted == nil {
		return 0
	}
	return time.Since(srv.Hosted.host.listensSince)
}

// isUnreachable reports whether no node outside the membership can find this one. On a host they
// can, since its other groups dial them.
func (srv *Server) isUnreachable() bool { return srv.Hosted == nil && srv.Owner.cfg.hasNewAddress() }

// hasNewAddress reports whether the system chooses the node's port, and no setting leads peers to
// it.
func (c *OwnerConfig) hasNewAddress() bool {
	n := &c.Network
	peersCanFindIt := n.Advertise != "" || n.Dialer != nil || n.PeerAddress != nil || len(c.Join) > 0
	return strings.HasSuffix(n.Listen, ":0") && !peersCanFindIt
}

// PrepareFirst gives the first membership of a cluster the level that it needs, and validates it.
func PrepareFirst(m *codec.Membership) error {
	m.RaiseLevelForData()
	if err := m.Validate(); err != nil {
		return fmt.Errorf("%w: %w", consensus.ErrMembership, err)
	}
	return nil
}

// Edit returns the membership that a caller wants in place of the present one.
type Edit = func(now *codec.Membership) (replica.Wanted, error)

func (srv *Server) Change(ctx context.Context, c *Caller, edit Edit) replica.Change {
	editMembership := func(now *codec.Membership) (replica.Wanted, error) {
		wanted, err := edit(now)
		if err != nil {
			return replica.Wanted{}, err
		}
		srv.fillOwnAddress(&wanted.Membership)
		return wanted, CheckAddresses(srv.Owner.Transport, now, &wanted.Membership)
	}
	return replica.Change{Caller: c, Timeout: TimeLeft(ctx), Edit: editMembership}
}

// fillOwnAddress gives this node its address if it began alone without one, and now gets peers
// that must dial it.
func (srv *Server) fillOwnAddress(m *codec.Membership) {
	_, dialed := srv.Owner.Transport.(optional.AddressChecker)
	n, member := m.Node(srv.Config.Node)
	needsAddress := dialed && member && len(m.Nodes) > 1
	if needsAddress && n.Address == "" {
		n.Address = srv.Transport.Addr()
		replica.SetNode(m, n)
	}
}

// CheckAddresses returns an error if the transport can't dial the address of a node, or if two new
// nodes have the same one. A membership takes effect before it is committed, so a wrong address
// could keep the group from ever correcting it.
func CheckAddresses(transport any, now, m *codec.Membership) error {
	t, ok := transport.(optional.AddressChecker)
	if !ok {
		return nil
	}
	taken := map[string]codec.Node{}
	for _, n := range m.Nodes {
		// The only member needs no address, since no peer dials it.
		if n.Address == "" && len(m.Nodes) == 1 {
			continue
		}
		if err := t.CheckAddress(n.Address); err != nil {
			return fmt.Errorf("%w: node %d: %w", consensus.ErrMembership, n.ID, err)
		}
		// An existing member may be dead, and a new node may reuse its address.
		if now != nil {
			if _, member := now.Node(n.ID); member {
				continue
			}
		}
		for _, place := range equivalentAddresses(n.Address) {
			if other, is := taken[place]; is && other.ID != n.ID {
				return errSameAddress(other, n)
			}
			taken[place] = n
		}
	}
	return nil
}

// errSameAddress returns the error for two new nodes whose addresses are equivalent.
func errSameAddress(first, second codec.Node) error {
	at := fmt.Sprintf("%q", second.Address)
	if first.Address != second.Address {
		at = fmt.Sprintf("%q, which is %q", second.Address, first.Address)
	}
	want := "a different one for each"
	if IsUnspecified(second.Address) || IsUnspecified(first.Address) {
		want += ", which other machines can reach: set Config.Advertise if Raft.Addr does not return one"
	}
	return fmt.Errorf("%w: nodes %d and %d both have address %s, want %s", consensus.ErrMembership, first.ID, second.ID, at, want)
}

// IsUnspecified reports whether an address covers all addresses of a machine, as 0.0.0.0:7001 does.
func IsUnspecified(address string) bool {
	host, _, err := net.SplitHostPort(address)
	ip, _ := netip.ParseAddr(host)
	return err == nil && (host == "" || ip.IsUnspecified())
}

// equivalentAddresses returns the addresses that an address stands for, without a DNS lookup:
// localhost and the unspecified address are this machine under both protocols.
func equivalentAddresses(address string) []string {
	host, port, err := net.SplitHostPort(address)
	if err != nil {
		return []string{address}
	}
	host = strings.ToLower(strings.TrimSuffix(host, "."))
	ip, err := netip.ParseAddr(host)
	isIP := err == nil
	isLocalhost := host == "localhost" || strings.HasSuffix(host, ".localhost")
	switch {
	case isLocalhost || (isIP && ip.IsUnspecified()):
		return []string{net.JoinHostPort("127.0.0.1", port), net.JoinHostPort("::1", port)}
	case isIP:
		host = ip.Unmap().String()
	}
	return []string{net.JoinHostPort(host, port)}
}
