package consensus

import "github.com/millrace/millrace/codec"

// Raft elects any candidate with a complete log, but clients get an answer only once the leader's
// state machine has applied their write. A node that still loads gigabytes of state could win, and
// a leader whose state machine hangs would block the others with its heartbeats.
//
// The caller therefore reports with [InputApply] how its state machine is doing. Then
//
//   - a follower that is not current lets the others campaign first, once, as with voters of
//     greater priority;
//   - its answers tell the leader, which can transfer to a current node;
//   - a leader whose state machine has stalled transfers its leadership to such a node.
//
// Votes do not depend on this, because the longest log may be on a node that is still loading. If
// every node is behind, the election takes a little longer.
//
// A follower whose state machine is slower than the writes can't purge its log. It may ask for a
// snapshot to skip the entries, in the same way as a node that has lost its own. Meanwhile it
// acknowledges entries as before, since a quorum may need it.

// ApplyState says how well a node's state machine keeps up with the committed entries.
type ApplyState uint8

// The states, best first.
const (
	// ApplyCurrent: it applies committed entries in less time than an election takes.
	ApplyCurrent ApplyState = iota
	// ApplyBehind: it takes longer than an election.
	ApplyBehind
	// ApplyStalled: it hangs, or is still loading its state after a start. This node can't answer
	// writes soon.
	ApplyStalled
)

// String returns the state's name.
func (s ApplyState) String() string {
	return [...]string{"current", "behind", "stalled"}[min(s, ApplyStalled)]
}

func (c *Core) noteApply(in *Input) {
	c.apply, c.skipTo = min(in.Apply, ApplyStalled), min(in.Index, c.commit)
	c.withholds = in.Withholds
	if c.role != Leader {
		c.election.rerank(c)
	}
}

// skips reports whether a snapshot is one that this node has asked for, to skip entries that it has
// not applied.
func (c *Core) skips(in *Input) bool {
	return c.skipTo != 0 && in.Base.ID.Index >= c.skipTo && c.role != Leader
}

// applyOf returns the state of the sender's state machine from an answer. A node that wants a
// snapshot has no state and uses the field for something else.
func applyOf(m *codec.Message) ApplyState {
	if m.WantSnapshot || m.Commit > codec.Index(ApplyStalled) {
		return ApplyStalled
	}
	return ApplyState(m.Commit)
}

// othersCanLead reports whether another member is a voter and no witness.
func (c *Core) othersCanLead() bool {
	for i := range c.members.voter {
		if i != c.members.self && c.members.voter[i] && !c.members.witness[i] {
			return true
		}
	}
	return false
}
