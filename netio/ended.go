package netio

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// A peer's process has ended if its machine refuses a connection where it listened, and its own
// connections are gone. The second condition tells it from a running peer behind a firewall, and
// lets its last packets be delivered first.
//
// The end of any single connection may never arrive, though. A reset is sent only once and can be
// lost, and Wine sometimes keeps a socket of a killed process open. So each stream reports its
// refusals, and an incomplete set of connections that stays silent counts as gone.

// leftoverSilence is how long the remaining connections must be silent. It spans two heartbeats at
// the engine's default interval. A false report costs at most an election.
const leftoverSilence = 100 * time.Millisecond

// noteRefused calls Link.Ended if a refusal at the address shows that the peer's process has ended.
// Each attempt repeats that, since the last packets may be processed later than the report.
func (s *stream) noteRefused(address string) {
	listenedThere := address == s.where.get(fromPeer) || address == s.where.get(fromConnection)
	if s.t.link.Ended == nil || !listenedThere {
		return
	}
	if gone := s.t.noteSilence(s.peer, time.Now()); !gone {
		return
	}
	defer s.t.contain("Ended", func() {})
	s.t.link.Ended(s.peer)
}

// noteSilence starts to time the silence of the connections that remain from a peer, and reports
// whether all of them count as gone.
func (t *TCP) noteSilence(peer codec.NodeID, now time.Time) (gone bool) {
	remaining := t.connectionsOf(peer)
	// If no connection has ended, silence proves nothing: an idle peer may be silent for long.
	if len(remaining) == int(codec.LaneEnd-codec.LaneControl) {
		return false
	}
	gone = true
	for _, in := range remaining {
		since := in.silentSince.Load()
		if since == nil {
			since = &now
			in.silentSince.Store(since)
		}
		if now.Sub(*since) < leftoverSilence || in.outlived.Load() {
			gone = false
		}
	}
	return gone
}

// endSilence notes that bytes have arrived since a refusal. If they come too late to be the last
// ones of an ended process, the peer runs behind a firewall and sends rarely. Without that note,
// each gap between its heartbeats would start an election.
func (in *inConn) endSilence(since time.Time) {
	if time.Since(since) >= leftoverSilence {
		in.outlived.Store(true)
	}
	in.silentSince.Store(nil)
}

// connectionsOf returns the current connections from a peer, at most one per stream.
func (t *TCP) connectionsOf(peer codec.NodeID) (all []*inConn) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for stream := codec.LaneControl; stream < codec.LaneEnd; stream++ {
		if s := t.slots[slotKey{peer, stream}]; s != nil {
			if in := s.current.Load(); in != nil {
				all = append(all, in)
			}
		}
	}
	return all
}
