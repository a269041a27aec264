package host

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/blocks"
)

// Outbox collects the packets of several groups, so that those for the same peer go out in one
// write.
//
// Owner: one worker of the host.
type Outbox struct {
	transport contract.Transport
	peers     []peerBox
	flushes   uint
}

// peerBox has the packets for one peer.
type peerBox struct {
	node  codec.NodeID
	lanes [codec.LaneEnd][]codec.Packet
	// used is set if the peer got a packet since the last sweep.
	used bool
}

// NewOutbox returns an empty outbox for a transport.
func NewOutbox(to contract.Transport) *Outbox { return &Outbox{transport: to} }

// Send copies the packets, to be sent by the next Flush.
func (o *Outbox) Send(lane codec.Lane, packets []codec.Packet) {
	for i := range packets {
		box := o.box(packets[i].Node)
		box.used = true
		blocks.Add(&box.lanes[lane], &packets[i])
	}
}

func (o *Outbox) box(node codec.NodeID) *peerBox {
	for i := range o.peers {
		if o.peers[i].node == node {
			return &o.peers[i]
		}
	}
	o.peers = append(o.peers, peerBox{node: node})
	return &o.peers[len(o.peers)-1]
}

// keptPackets is the capacity that a lane keeps after a Flush.
const keptPackets = 1024

// Flush sends everything.
func (o *Outbox) Flush() {
	for i := range o.peers {
		box := &o.peers[i]
		for lane := codec.LaneControl; lane < codec.LaneEnd; lane++ {
			packets := box.lanes[lane]
			if len(packets) == 0 {
				continue
			}
			o.transport.Send(lane, packets)
			// The slice is reused, and would otherwise keep the data of sent packets in memory.
			clear(packets)
			box.lanes[lane] = packets[:0]
			if cap(packets) > keptPackets {
				box.lanes[lane] = nil
			}
		}
	}
	o.flushes++
	if o.flushes%sweepEvery == 0 {
		o.sweep()
	}
}

// sweepEvery is the number of flushes after which a peer that got nothing loses its box.
const sweepEvery = 1024

// sweep drops unused boxes. Otherwise each packet and each flush would scan the boxes of all nodes
// that were ever replaced.
func (o *Outbox) sweep() {
	o.peers = slices.DeleteFunc(o.peers, func(box peerBox) bool { return !box.used })
	for i := range o.peers {
		o.peers[i].used = false
	}
}
