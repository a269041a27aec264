package netio

import (
	"cmp"
	"slices"

	"github.com/millrace/millrace/codec"
)

// Accept limits apply only to unknown peers: nodes that completed a handshake but aren't named by
// SetPeers. One of them may be a member that this node doesn't know yet because it lags behind,
// perhaps even the leader. So a new one is always accepted, and the one that has been silent for
// longest is disconnected.

const (
	// unknownPeersMax limits the connected unknown peers: as many as a cluster can have members.
	unknownPeersMax = codec.MembershipNodesMax
	// unknownBytesMax limits the incomplete messages of all unknown peers together to about the
	// size of the largest message. A single one may always complete its message, since it may be
	// the leader.
	unknownBytesMax = 64 << 20
	// pendingSmall is the size up to which an incomplete message disconnects nobody, and needs no
	// look at the others.
	pendingSmall = 64 << 10
)

// named reports whether SetPeers named a node. t.mu is held.
func (t *TCP) named(id codec.NodeID) bool {
	p := t.peer(id)
	return p != nil && !p.where.unnamed.Load()
}

type unknownPeer struct {
	id    codec.NodeID
	heard uint64 // latest of its connections; see inConn
	here  bool   // one of them comes from the address in question
}

// makeRoom returns the connections to close before an unknown peer is accepted: if a limit is
// reached, those of the one that has been silent for longest. t.mu is held.
func (t *TCP) makeRoom(in *inConn) (leaving []*inConn, limit Cause) {
	in.heard.Store(t.arrivals.Add(1))
	// With so few connections in all, no limit can be reached.
	if len(t.slots) < min(unknownPeersMax, t.cfg.ConnectionsPerAddressMax) {
		return nil, 0
	}
	unknownPeers := map[codec.NodeID]*unknownPeer{}
	total, here := 0, 0
	for key, s := range t.slots {
		c := s.current.Load()
		if c == nil || key.peer == in.parser.from || t.named(key.peer) {
			continue
		}
		x := unknownPeers[key.peer]
		if x == nil {
			x = &unknownPeer{id: key.peer}
			unknownPeers[key.peer] = x
		}
		x.heard = max(x.heard, c.heard.Load())
		total++
		if c.remote == in.remote {
			x.here = true
			here++
		}
	}
	switch {
	case here >= t.cfg.ConnectionsPerAddressMax:
		limit = AcceptTooManyFromAddress
	case total >= t.cfg.ConnectionsMax || len(unknownPeers) >= unknownPeersMax:
		limit = AcceptTooMany
	default:
		return nil, 0
	}
	var quietest *unknownPeer
	for _, x := range unknownPeers {
		// At the limit for one address, only a peer from that address makes room.
		if limit == AcceptTooManyFromAddress && !x.here {
			continue
		}
		if quietest == nil || x.heard < quietest.heard {
			quietest = x
		}
	}
	for stream := codec.LaneControl; stream < codec.LaneEnd; stream++ {
		if s := t.slots[slotKey{quietest.id, stream}]; s != nil {
			if c := s.current.Load(); c != nil {
				leaving = append(leaving, c)
			}
		}
	}
	return leaving, limit
}

// notePending records the size of the connection's incomplete message, and closes connections of
// other unknown peers if all such messages together are too large. It runs where the connection is
// read, without the slot's lock.
func (in *inConn) notePending() {
	pendingBytes := int64(cap(in.parser.pending))
	before := in.pendingBytes.Load()
	if pendingBytes == before {
		return
	}
	if pendingBytes < before || pendingBytes <= pendingSmall {
		in.pendingBytes.Store(pendingBytes)
		return
	}
	// Connections record their size and make room one at a time. Otherwise the newest one could be
	// closed for the others.
	in.t.memoryMu.Lock()
	in.pendingBytes.Store(pendingBytes)
	leaving := in.t.overLimit(in)
	for _, other := range leaving {
		in.t.counters.count(AcceptTooMuch, 1)
		other.slot.clear(other)
	}
	in.t.memoryMu.Unlock()
	for _, other := range leaving {
		in.t.logLimit(AcceptTooMuch, other.remote)
	}
}

// overLimit returns the connections of unknown peers to close so that in may keep its incomplete
// message, longest silent first. Members may always keep theirs.
func (t *TCP) overLimit(in *inConn) (leaving []*inConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.named(in.parser.from) {
		return nil
	}
	total := in.pendingBytes.Load()
	var others []*inConn
	for key, s := range t.slots {
		c := s.current.Load()
		if c == nil || c == in {
			continue
		}
		if c.pendingBytes.Load() > 0 && !t.named(key.peer) {
			total += c.pendingBytes.Load()
			others = append(others, c)
		}
	}
	slices.SortFunc(others, func(a, b *inConn) int { return cmp.Compare(a.heard.Load(), b.heard.Load()) })
	for _, c := range others {
		if total <= t.unknownBytesMax {
			break
		}
		total -= c.pendingBytes.Load()
		leaving = append(leaving, c)
	}
	return leaving
}
