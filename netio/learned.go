package netio

import (
	"maps"

	"github.com/millrace/millrace/codec"
)

// A node without a membership must be able to answer a candidate, and one that lags behind a change
// the new leader. So a node also dials peers that SetPeers didn't name, at the address from their
// handshake, while they stay connected. If SetPeers drops a peer that it had named, that ends at
// once, or two removed nodes would stay connected for ever. unknown.go limits the number of such
// peers.

// learn notes where a peer is after its handshake, and adds one that SetPeers didn't name.
func (t *TCP) learn(in *inConn) {
	id, address := in.parser.from, in.address
	t.mu.Lock()
	defer t.mu.Unlock()
	old := *t.peers.Load()
	p := old[id]
	switch {
	case t.closed != nil || address == "":
		return
	case p != nil:
		if p.where.unnamed.Load() {
			p.where.known[fromMembership].Store(&address)
		}
		p.where.heard(address, in.remote)
		return
	case t.connectionOf(id) == nil:
		return // it has disconnected again
	}
	peers := maps.Clone(old)
	where := new(addresses)
	where.unnamed.Store(true)
	where.heard(address, in.remote)
	p = t.newPeer(codec.Node{ID: id, Address: address}, where)
	peers[id] = p
	t.peers.Store(&peers)
	t.startStreams(p)
}

// learnAgain adds a connected node for which there are packets. SetPeers drops a removed member,
// but after being added again, it may lead before this node knows that, and need an answer.
func (t *TCP) learnAgain(id codec.NodeID) {
	t.mu.Lock()
	in := t.connectionOf(id)
	t.mu.Unlock()
	if in != nil {
		t.learn(in)
	}
}

// keepLearned adds the learned peers to the new list of SetPeers. t.mu is held.
func (t *TCP) keepLearned(old, peers map[codec.NodeID]*peer) {
	for id, p := range old {
		if peers[id] == nil && p.where.unnamed.Load() {
			peers[id] = p
		}
	}
}

// unlearn drops a learned peer when its last connection has ended. t.mu is held.
func (t *TCP) unlearn(id codec.NodeID) {
	p := t.peer(id)
	if t.closed != nil || p == nil {
		return
	}
	if learned := p.where.unnamed.Load(); !learned || t.connectionOf(id) != nil {
		return
	}
	peers := maps.Clone(*t.peers.Load())
	delete(peers, id)
	t.peers.Store(&peers)
	p.stop()
}

// connectionOf returns a connection of a node that is connected to this one and announced an
// address, or nil. t.mu is held.
func (t *TCP) connectionOf(id codec.NodeID) *inConn {
	for stream := codec.LaneControl; stream < codec.LaneEnd; stream++ {
		if s := t.slots[slotKey{id, stream}]; s != nil {
			if c := s.current.Load(); c != nil && c.address != "" {
				return c
			}
		}
	}
	return nil
}
