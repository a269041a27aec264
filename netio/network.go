package netio

import (
	"errors"
	"fmt"
	"maps"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
)

// Network connects transports inside one process. The sender's goroutine calls the receiver's
// Link.Deliver directly. Frames and data are shared, not copied or encoded. Tests and
// demonstrations can cut links, one direction at a time.
//
// Owner: shared. A lock and not an owner, because each sender's goroutine reads the routes, and a
// network has no goroutine.
type Network struct {
	mu    sync.RWMutex
	nodes map[codec.NodeID]*Inproc // started
	cut   map[route]bool
	// lost holds the streams whose last packets were refused; true if more were refused after Down
	// had been called.
	lost map[routeStream]bool
	// known holds the pairs of started nodes that accepted each other, the smaller id first, with
	// their incarnations.
	known map[route]identities
}

type route struct{ from, to codec.NodeID }

type routeStream struct {
	route
	stream codec.Lane
}

type identities struct{ from, to codec.Incarnation }

func pair(a, b *Inproc) (route, identities) {
	if a.node > b.node {
		a, b = b, a
	}
	return route{a.node, b.node}, identities{a.incarnation, b.incarnation}
}

// NewNetwork returns a network without nodes.
func NewNetwork() *Network {
	return &Network{
		nodes: make(map[codec.NodeID]*Inproc),
		cut:   make(map[route]bool),
		lost:  make(map[routeStream]bool),
		known: make(map[route]identities),
	}
}

// Transport returns a new transport for a node. It is part of the network from Start to Close. A
// restarted node needs a new one; both sides then verify each other again.
func (n *Network) Transport(node codec.NodeID, clusterID string, incarnation codec.Incarnation) *Inproc {
	if node == 0 {
		panic("BUG: node id 0")
	}
	return &Inproc{network: n, node: node, clusterID: clusterID, incarnation: incarnation}
}

// Cut drops all packets from one node to another, beginning with the next Send. The other direction
// is unaffected.
func (n *Network) Cut(from, to codec.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	n.cut[route{from, to}] = true
}

// Partition cuts all links between the nodes of the two sides, in both directions.
func (n *Network) Partition(one, other []codec.NodeID) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, a := range one {
		for _, b := range other {
			n.cut[route{a, b}], n.cut[route{b, a}] = true, true
		}
	}
}

// Heal restores one link. If packets were lost on it, Heal calls the sender's Link.Down, so that
// the sender tries again.
func (n *Network) Heal(from, to codec.NodeID) {
	n.mu.Lock()
	delete(n.cut, route{from, to})
	n.mu.Unlock()
	n.retell(func(r route) bool { return r == route{from, to} })
}

// HealAll restores all links; see [Network.Heal].
func (n *Network) HealAll() {
	n.mu.Lock()
	clear(n.cut)
	n.mu.Unlock()
	n.retell(func(route) bool { return true })
}

// retell calls Down for streams that lost packets and work again, so that their senders try again.
func (n *Network) retell(which func(route) bool) {
	type call struct {
		from   *Inproc
		to     codec.NodeID
		stream codec.Lane
	}
	var calls []call
	n.mu.Lock()
	for l := range n.lost {
		from := n.nodes[l.from]
		works := !n.cut[l.route] && from != nil && n.nodes[l.to] != nil
		if works && which(l.route) {
			delete(n.lost, l)
			calls = append(calls, call{from, l.to, l.stream})
		}
	}
	n.mu.Unlock()
	for _, c := range calls {
		if c.from.gate.TryRLock() {
			if c.from.up {
				c.from.link.Down(c.to, c.stream)
			}
			c.from.gate.RUnlock()
		}
	}
}

// leave removes a node with its connections and returns the nodes that it was connected to. After a
// restart it must verify everybody again, as over TCP, because a crash may have erased the peers it
// had stored. Packets that others lost are still reported.
func (n *Network) leave(p *Inproc) (met []*Inproc) {
	n.mu.Lock()
	defer n.mu.Unlock()
	node := p.node
	delete(n.nodes, node)
	for _, other := range n.nodes {
		if key, ids := pair(p, other); n.known[key] == ids {
			met = append(met, other)
		}
	}
	maps.DeleteFunc(n.known, func(pair route, _ identities) bool { return pair.from == node || pair.to == node })
	maps.DeleteFunc(n.lost, func(l routeStream, _ bool) bool { return l.from == node })
	return met
}

// find returns the receiver of a stream, or nil if the link is down; whether both sides have
// verified each other; whether the stream's last packets were lost; and whether more were lost
// after Down was called for that.
func (n *Network) find(from *Inproc, l routeStream) (to *Inproc, known, lost, more bool) {
	n.mu.RLock()
	defer n.mu.RUnlock()
	to = n.nodes[l.to]
	// Even a lookup in an empty map costs a call.
	if to == nil || (len(n.cut) > 0 && n.cut[l.route]) {
		return nil, false, false, false
	}
	key, ids := pair(from, to)
	met, ok := n.known[key]
	if len(n.lost) > 0 {
		more, lost = n.lost[l]
	}
	return to, ok && met == ids, lost, more
}

// lose notes that packets of a stream were refused and reports whether Down must be called.
func (n *Network) lose(l routeStream) bool {
	n.mu.Lock()
	defer n.mu.Unlock()
	_, notified := n.lost[l]
	n.lost[l] = notified
	return !notified
}

// settle notes that the sender knows of all losses on a stream.
func (n *Network) settle(l routeStream) {
	n.mu.Lock()
	defer n.mu.Unlock()
	delete(n.lost, l)
}

// Inproc is one node's transport in a [Network].
//
// Owner: shared. gate is held for reading during each call of Link, including calls by other nodes'
// senders, and for writing by Start and Close, so that nothing is called after Close. An owner
// couldn't wait for calls on other goroutines. Senders only try to lock it, so that two nodes that
// close while they send to each other don't deadlock.
type Inproc struct {
	network     *Network
	node        codec.NodeID
	clusterID   string
	incarnation codec.Incarnation
	counters    counters
	batches     sync.Pool // of *[]codec.Packet

	gate   sync.RWMutex
	link   codec.Link
	up     bool
	closed bool

	peers atomic.Pointer[map[codec.NodeID]bool] // replaced by SetPeers, never modified
}

// Start connects the node to the network. Errors: [ErrClosed], [ErrStarted], [ErrConfig] if the
// link has another incarnation, and one that names the node if its id is already in use in this
// network.
func (p *Inproc) Start(link codec.Link) error {
	if link.Verify == nil || link.Deliver == nil || link.Down == nil {
		panic("BUG: a link needs Verify, Deliver and Down")
	}
	if err := p.join(link); err != nil {
		return err
	}
	p.network.retell(func(r route) bool { return r.to == p.node })
	return nil
}

func (p *Inproc) join(link codec.Link) error {
	p.gate.Lock()
	defer p.gate.Unlock()
	switch {
	case p.closed:
		return ErrClosed
	case p.up:
		return ErrStarted
	}
	if err := checkIncarnation(p.node, p.incarnation, &link); err != nil {
		return err
	}
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	if p.network.nodes[p.node] != nil {
		return fmt.Errorf("address %q is already in use; close the node's other transport first", p.Addr())
	}
	p.network.nodes[p.node] = p
	p.link, p.up = link, true
	return nil
}

// SetPeers sets the nodes that packets may go to, in addition to those that sent packets to this
// node. As over TCP, handshakes take place at once and not with the first packet, which the
// receiver could drop because it doesn't know this node yet. Addresses are ignored.
func (p *Inproc) SetPeers(nodes []codec.Node) {
	peers := make(map[codec.NodeID]bool, len(nodes))
	for _, n := range nodes {
		peers[n.ID] = n.ID != p.node
	}
	p.peers.Store(&peers)
	if !p.gate.TryRLock() {
		return
	}
	defer p.gate.RUnlock()
	for _, n := range nodes {
		to, known, _, _ := p.network.find(p, routeStream{route{p.node, n.ID}, codec.LaneControl})
		if n.ID != p.node && to != nil && !known {
			p.handshake(to)
		}
	}
}

// handshake verifies a started node. p.gate is held for reading.
func (p *Inproc) handshake(to *Inproc) {
	// If either node is starting or closing, the first packet does the handshake instead.
	if !p.up {
		return
	}
	if !to.gate.TryRLock() {
		return
	}
	defer to.gate.RUnlock()
	if to.up {
		p.meet(to)
	}
}

func (p *Inproc) isPeer(id codec.NodeID) bool {
	peers := p.peers.Load()
	return peers != nil && (*peers)[id]
}

// Send delivers packets on the caller's goroutine. Packets are lost if the link is cut, or the
// receiver isn't started, isn't a peer, or refuses this node. Send then calls Link.Down once before
// it returns. If more packets are lost, Down is called once more when the link works again.
func (p *Inproc) Send(stream codec.Lane, packets []codec.Packet) {
	if stream == 0 || stream >= codec.LaneEnd {
		panic(fmt.Sprintf("BUG: send on %v", stream))
	}
	if !p.gate.TryRLock() {
		return
	}
	defer p.gate.RUnlock()
	if !p.up {
		return
	}
	for len(packets) > 0 {
		node, n := packets[0].Node, 1
		for n < len(packets) && packets[n].Node == node {
			n++
		}
		p.deliver(stream, node, packets[:n])
		packets = packets[n:]
	}
}

// deliver passes packets to one node. p.gate is held for reading.
func (p *Inproc) deliver(stream codec.Lane, node codec.NodeID, packets []codec.Packet) {
	l := routeStream{route{p.node, node}, stream}
	cause := DropUnknownPeer
	to, known, lost, more := p.network.find(p, l)
	if known || p.isPeer(node) {
		cause = DropNotConnected
		switch {
		case to == nil:
		case more:
			// The sender doesn't know yet that earlier packets are missing, so these must not
			// arrive. Settling the stream makes their loss a new one, for which Down is called.
			p.network.settle(l)
		default:
			if delivered := p.hand(to, known, packets); delivered {
				if lost {
					p.network.settle(l)
				}
				return
			}
		}
	}
	p.counters.count(cause, len(packets))
	if first := p.network.lose(l); first {
		p.link.Down(node, stream)
	}
}

// hand delivers packets to a started node and reports whether it accepted them.
func (p *Inproc) hand(to *Inproc, known bool, packets []codec.Packet) bool {
	if !to.gate.TryRLock() {
		return false
	}
	defer to.gate.RUnlock()
	if !to.up {
		return false
	}
	if !known {
		if accepted := p.meet(to); !accepted {
			return false
		}
	}
	batch, _ := p.batches.Get().(*[]codec.Packet)
	if batch == nil {
		batch = new([]codec.Packet)
	}
	*batch = append(*batch, packets...)
	bytes := 0
	for i := range *batch {
		packet := &(*batch)[i]
		bytes += wireSize(packet)
		packet.Node = p.node
	}
	to.link.Deliver(*batch)
	clear(*batch)
	*batch = (*batch)[:0]
	p.batches.Put(batch)

	p.counters.messagesOut.Add(uint64(len(packets)))
	p.counters.bytesOut.Add(uint64(bytes))
	to.counters.messagesIn.Add(uint64(len(packets)))
	to.counters.bytesIn.Add(uint64(bytes))
	return true
}

// meet does the handshake: both nodes must belong to the same cluster and accept each other's
// incarnation. Both gates are held for reading.
func (p *Inproc) meet(to *Inproc) bool {
	if p.clusterID != to.clusterID {
		to.counters.count(RefusedWrongCluster, 1)
		p.counters.count(DialRefused, 1)
		p.refused(to, codec.HandshakeWrongCluster)
		return false
	}
	if err := to.link.Verify(p.node, p.incarnation); err != nil {
		cause, verdict := RefusedUnknownPeer, codec.HandshakeUnknownPeer
		if errors.Is(err, codec.ErrOtherCluster) {
			cause, verdict = RefusedWrongCluster, codec.HandshakeWrongCluster
		} else if to.isPeer(p.node) {
			cause, verdict = RefusedWrongIncarnation, codec.HandshakeWrongIncarnation
		}
		to.counters.count(cause, 1)
		p.refused(to, verdict)
		p.counters.count(DialRefused, 1)
		return false
	}
	if err := p.link.Verify(to.node, to.incarnation); err != nil {
		p.counters.count(DialRefused, 1)
		return false
	}
	p.counters.dialed.Add(1)
	to.counters.accepted.Add(1)
	p.network.mu.Lock()
	defer p.network.mu.Unlock()
	key, ids := pair(p, to)
	p.network.known[key] = ids
	return true
}

func (p *Inproc) refused(by *Inproc, verdict codec.HandshakeStatus) {
	if p.link.Refused != nil {
		p.link.Refused(by.node, codec.Handshake{
			Status: verdict, From: by.node, To: p.node, Incarnation: by.incarnation, ClusterID: by.clusterID,
		})
	}
}

// Addr returns "inproc:" and the node's id.
func (p *Inproc) Addr() string { return fmt.Sprint("inproc:", p.node) }

// Stats returns the counters. Bytes are those that the packets would have on the wire.
func (p *Inproc) Stats() Stats { return p.counters.snapshot() }

// Close removes the node from the network and returns when no function of its Link is running. It
// must not be called from such a function. The node's peers get Link.Down, as over TCP.
func (p *Inproc) Close() error {
	for _, peer := range p.end() {
		if peer.gate.TryRLock() {
			for stream := codec.LaneControl; peer.up && stream < codec.LaneEnd; stream++ {
				peer.link.Down(p.node, stream)
			}
			peer.gate.RUnlock()
		}
	}
	return nil
}

func (p *Inproc) end() (met []*Inproc) {
	p.gate.Lock()
	defer p.gate.Unlock()
	if p.up {
		met = p.network.leave(p)
	}
	p.up, p.closed = false, true
	return met
}
