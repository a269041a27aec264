package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Wakes reports whether any of the packets must wake the loop, given the messages that idle defers.
func Wakes(idle *consensus.Idle, packets []codec.Packet) bool {
	for i := range packets {
		if !idle.Ignores(&packets[i].Message) {
			return true
		}
	}
	return false
}

// idle returns the events that need not wake the loop; see [Work].Idle. It narrows the core's
// answer, since open operations and proposals may also wait for acknowledgements or flushes.
func (r *Replica) idle() consensus.Idle {
	if r.status.Role != consensus.Leader || r.failure != nil {
		return consensus.Idle{}
	}
	if len(r.operations.open) > 0 || r.shutdown.draining || r.status.Blocked {
		return consensus.Idle{}
	}
	idle := r.core.Idle()
	// A flush must wake the loop if held messages or waiting writes need it. It must also while
	// bulk writes wait, since their window depends on how long flushes take.
	idle.Flush = idle.Flush && r.commits.HoldsNothing() &&
		r.admitting.waitReason() != waitDisk && !r.admitting.bulkWaits
	return idle
}
