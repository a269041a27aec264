package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Wakes reports whether one of the packets needs a round of a member that is idle in this way.
func Wakes(idle consensus.Idle, packets []codec.Packet) bool {
	for i := range packets {
		if !idle.Ignores(&packets[i].Message) {
			return true
		}
	}
	return false
}

// idle returns what needs no round of its own; see [Work].Idle. The core knows that for itself. Requests wait for peers
// and for the disk too, and so may proposals.
func (r *Replica) idle() consensus.Idle {
	if r.status.Role != consensus.Leader || r.failure != nil || len(r.requests.open) > 0 || r.shutdown.draining || r.status.Blocked {
		return consensus.Idle{}
	}
	idle := r.core.Idle()
	// The window of bulk writes depends on how long flushes take.
	idle.Flush = idle.Flush && r.commits.HoldsNothing() && r.admitting.waitReason() != waitDisk && !r.admitting.bulkWaits
	return idle
}
