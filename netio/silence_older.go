package netio

import (
	"slices"

	"github.com/millrace/millrace/codec"
)

// Peers before 0.7 send no receipts. The nearest thing is their reply to a heartbeat, which waits
// for neither a disk nor a large message. If there is none for Config.PeerTimeout, all connections
// to the peer are replaced. A peer may also ignore heartbeats, for example those of a group that it
// hasn't opened, so this isn't repeated before it has replied again.

// The values of addresses.heartbeat.
const (
	heartbeatAnswered int32 = iota
	heartbeatSent
	heartbeatOverdue // a check has found it unanswered
	heartbeatGivenUp // the connections were replaced
)

// noteHeartbeats notes that the peer owes a reply if the packets have a heartbeat. The engine's
// control messages borrow that kind, but have no reply.
func (s *stream) noteHeartbeats(packets []codec.Packet) {
	needsReply := func(p codec.Packet) bool {
		return p.Message.Kind == codec.MessageHeartbeat && p.Message.Group&controlBit == 0
	}
	if slices.ContainsFunc(packets, needsReply) {
		s.where.heartbeat.CompareAndSwap(heartbeatAnswered, heartbeatSent)
	}
}

// forgetHeartbeats is called for a new control connection, which owes nothing yet.
func (w *addresses) forgetHeartbeats() {
	if state := w.heartbeat.Load(); state != heartbeatGivenUp {
		w.heartbeat.CompareAndSwap(state, heartbeatAnswered)
	}
}

// noteReplies marks the peer's heartbeat as answered if the last read contained a reply.
func (in *inConn) noteReplies() {
	if p := in.t.peer(in.parser.from); p != nil && in.parser.replied {
		p.where.heartbeat.Store(heartbeatAnswered)
	}
}

// checkHeartbeats takes the place of [outConn.checkSilence] for a peer without receipts.
func (o *outConn) checkHeartbeats() {
	s := o.stream
	state := &s.where.heartbeat
	// Heartbeats use the control stream, so its checks decide for all connections to the peer.
	if s.id != codec.LaneControl {
		o.silent = 0
		return
	}
	// The heartbeat may have been sent just now, so the silence counts only from the first check
	// that finds it unanswered.
	if state.CompareAndSwap(heartbeatSent, heartbeatOverdue) {
		o.silent = 0
		return
	}
	if state.Load() != heartbeatOverdue {
		o.silent = 0
		return
	}
	o.silent += s.t.checkInterval()
	p := s.t.peer(s.peer)
	if p == nil || o.silent < s.t.cfg.PeerTimeout {
		return
	}
	// The swap fails if the reply has arrived since the load above. The connections then stay.
	if !state.CompareAndSwap(heartbeatOverdue, heartbeatGivenUp) {
		return
	}
	for _, other := range p.streams[codec.LaneControl:] {
		other.mu.Lock()
		conn := other.conn
		other.mu.Unlock()
		if conn != nil {
			_ = conn.to.raw.Close() // its reader reports the end
		}
	}
}
