package search

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// input is something that happens to one node.
type input struct {
	kind inputKind
	peer uint16
	arg  uint32
}

type inputKind uint16

// The steps of the same name say what most of these mean.
const (
	inputStart inputKind = iota // arg is the disk, and peer the clock and the number of the life
	inputClose
	inputInitialize
	inputTell
	inputHighestGroup // arg is that of peer
	inputPackets      // arg is the queue that arrives from peer
	inputDisconnect   // from peer
	inputHeartbeat
	inputWait
	inputTimeout
	inputLapse
	inputCampaign
	inputForget
	inputWrite // arg is the value
	inputRead
	inputTransfer // to peer
	inputChange   // arg is a position in [cluster].changes
	inputSnapshot
	inputPurge
	inputStall
	inputFlushOne
	inputFlush // ends the stall
)

// feed gives a node an input.
func (m *memo) feed(n *node, in input) {
	n.sent, n.observer.facts = n.sent[:0], n.observer.facts[:0]
	peer := codec.NodeID(in.peer)
	switch in.kind {
	case inputStart:
		n.fail(n.start(&m.disks.values[in.arg], uint8(in.peer), uint8(in.peer>>8)))
	case inputClose:
		n.member.End(&n.work)
		n.member.SaveCommit()
		n.storage.flush(len(n.storage.pending))
	case inputInitialize:
		first := n.cluster.membership(n.cluster.first)
		n.inbox.Requests = append(n.inbox.Requests, replica.Initialize{Caller: n, Membership: first})
		n.run()
	case inputTell:
		n.observer.add(fact{kind: factTold})
		n.metadata.CountRollback()
		n.run()
	case inputHighestGroup:
		n.metadata.SaveHighestGroup(peer, codec.GroupID(in.arg))
		n.run()
	case inputPackets:
		for _, p := range m.network.items[in.arg] {
			n.observer.noteArrival(peer, p)
			n.inbox.Packets = append(n.inbox.Packets, m.network.arriving(p, peer, n.now))
		}
		n.run()
	case inputDisconnect:
		n.inbox.Downs = append(n.inbox.Downs, peer)
		n.run()
	case inputHeartbeat:
		n.pass(heartbeatInterval)
	case inputWait:
		n.pass(electionTimeout * 6 / 10)
	case inputTimeout:
		n.pass(electionTimeout + heartbeatInterval)
	case inputLapse:
		// A leader takes the first leap for a pause of its process, and waits a little longer.
		n.pass(electionTimeout + heartbeatInterval)
		n.pass(3 * heartbeatInterval)
		n.checkSteppedDown()
	case inputStall:
		n.stalled = true
	case inputFlushOne:
		n.storage.flushOne()
		n.run()
	case inputFlush:
		n.stalled = false
		n.run()
	default:
		n.request(in)
	}
}

// request passes on a request of a client or an operator.
func (n *node) request(in input) {
	switch in.kind {
	case inputCampaign:
		n.command(consensus.Input{Kind: consensus.InputElect})
	case inputForget:
		n.command(consensus.Input{Kind: consensus.InputForgetLeader})
	case inputWrite:
		n.fail(n.member.Propose(&pipeline.Proposal{Data: []byte{byte(in.arg)}}, n.Answer))
		// Any request ends the wait for further proposals.
		n.command(consensus.Input{Kind: consensus.InputTick})
	case inputRead:
		n.inbox.Reads = append(n.inbox.Reads, replica.Read{Lease: n.cluster.leases})
		n.run()
	case inputTransfer:
		n.command(consensus.Input{Kind: consensus.InputTransfer, Peer: codec.NodeID(in.peer)})
	case inputChange:
		next := n.cluster.membership(n.cluster.changes[in.arg])
		n.command(consensus.Input{Kind: consensus.InputChange, Membership: next})
	case inputSnapshot:
		n.snapshots.requested = true
		n.run()
	case inputPurge:
		// The core must find out by itself how much may go.
		n.command(consensus.Input{Kind: consensus.InputPurge, Index: n.member.Status().LastLog.Index})
	default:
		panic("BUG: unknown input")
	}
}
