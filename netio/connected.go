package netio

import "github.com/millrace/millrace/codec"

// Connected reports whether packets for a node can be sent now. Without a connection they are lost
// at once.
func (t *TCP) Connected(node codec.NodeID, id codec.Lane) bool {
	p := t.peer(node)
	if p == nil {
		return false
	}
	s := p.streams[id]
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.conn != nil
}

// Connected reports whether the node is started and the link to it isn't cut.
func (p *Inproc) Connected(node codec.NodeID, id codec.Lane) bool {
	to, _, _, _ := p.network.find(p, routeStream{route{p.node, node}, id})
	return to != nil
}
