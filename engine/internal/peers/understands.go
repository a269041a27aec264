package peers

import "github.com/millrace/millrace/codec"

// Understands reports whether messages of a protocol level may be sent to a peer.
func (t *Table) Understands(id codec.NodeID, level codec.Level) bool {
	return t.find(id).level.understands(level)
}
