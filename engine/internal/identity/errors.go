package identity

import (
	"fmt"

	"github.com/millrace/millrace/codec"
)

// IncarnationError rejects a peer because another data directory already uses its node ID. The
// rejected node does not learn that incarnation: its Seen is zero.
type IncarnationError struct {
	Node      codec.NodeID
	Seen, Got codec.Incarnation
}

// Error names both incarnations.
func (e *IncarnationError) Error() string {
	if e.Seen.IsZero() {
		return fmt.Sprintf("node %d has incarnation %v, but its peers know another one; open it with its original data directory, "+
			"or add it under a new ID", e.Node, e.Got)
	}
	return fmt.Sprintf("node %d has incarnation %v, want %v; open it with its original data directory, or add it under a new ID", e.Node, e.Got, e.Seen)
}
