package netio

import "github.com/millrace/millrace/codec"

// Connected reports whether packets for a node can be sent now. Without a connection they are lost
// at once, and so they are after a loss, until Link.Down has reported that.
func (t *TCP) Connected(node codec.NodeID, id codec.Lane) bool {
	exists, refusing := t.connection(node, id)
	return exists && !refusing
}

// connection reports whether a stream has a connection, and whether it refuses packets.
func (t *TCP) connection(node codec.NodeID, id codec.Lane) (exists, refusing bool) {
	p := t.peer(node)
	if p == nil {
		return false, false
	}
	s := p.streams[id]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn != nil, s.refusing
}

// Connected reports whether the node is started and the link to it isn't cut.
func (p *Inproc) Connected(node codec.NodeID, id codec.Lane) bool {
	to, _, _, _ := p.network.find(p, routeStream{route{p.node, node}, id})
	return to != nil
}
