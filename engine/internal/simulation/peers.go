package simulation

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/wal"
)

// A host's knowledge of its peers outside of the core: their incarnations and addresses.

// disks is a log's record of incarnations in one life.
type disks struct {
	h    *host
	log  *wal.Log
	life int
}

// Incarnation implements [identity.Log].
func (d disks) Incarnation() codec.Incarnation { return d.log.Incarnation() }

// Peers implements [identity.Log].
func (d disks) Peers() map[codec.NodeID]codec.Incarnation { return d.log.Peers() }

// RememberPeer implements [identity.Log].
func (d disks) RememberPeer(peer codec.NodeID, incarnation codec.Incarnation, done func(error)) {
	h := d.h
	d.log.RememberPeer(peer, incarnation, func(err error) {
		if d.life == h.life && !h.dying && !h.stopping {
			if err == nil {
				h.known[peer] = incarnation
			}
			done(err)
		}
	})
	h.pump()
}

// admits reports whether a host accepts a connection from a peer with this incarnation.
func (h *host) admits(peer codec.NodeID, incarnation codec.Incarnation) bool {
	if h.met[peer] == incarnation {
		return true
	}
	if err := h.registry.Verify(peer, incarnation); err != nil {
		h.s.counts[CountStrangers]++
		h.s.tracef("node %d refuses node %d: %v", h.id, peer, err)
		for _, n := range h.members {
			if n.up && n.s.node(peer) != nil {
				n.post(func(m *replica.Inbox) { m.Refused = append(m.Refused, replica.RefusedPeer{Peer: peer, Cause: err}) })
			}
		}
		return false
	}
	h.met[peer] = incarnation
	return true
}

// hears checks that a node counts messages of a member only after recording its incarnation, or
// with that in the membership. After a crash it could otherwise accept another disk, which has
// forgotten what those messages promised.
func (k *checker) hears(n *node, have *seen) {
	if n.in.Kind != consensus.InputMessage || have.member == nil {
		return
	}
	if p, member := have.member.Node(n.in.Peer); member && p.Incarnation.IsZero() && n.known[p.ID].IsZero() {
		k.s.violate("node %d hears member %d before its incarnation is durable", n.id, p.ID)
	}
}

// finds reports whether a node can connect to a peer: the peer listens at its address in the
// membership or at the one that it last announced, either of which may be newer, and has the right
// incarnation. After the faults, operators may let a node listen at its address in any membership.
func (n *node) finds(peer codec.NodeID) bool {
	o := n.s.host(peer)
	if o.up && !n.admits(peer, o.incarnation) {
		return false
	}
	return n.s.healing || n.named[peer] == o.address || n.heard[peer] == o.address
}
