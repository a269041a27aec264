package search

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// nodesMax is the size of the largest cluster. Node i+1 has position i.
const nodesMax = 4

func idOf(position int) codec.NodeID { return codec.NodeID(position + 1) }
func positionOf(id codec.NodeID) int { return int(id) - 1 }

// world is a state of the whole cluster. It consists of numbers, so it is cheap to copy and to
// hash.
type world struct {
	ghost
	nodes [nodesMax]stateID
	// queues are indexed by sender and receiver.
	queues [nodesMax][nodesMax]queueID
	// copies are the copies of the nodes' disks, 0 for none.
	copies [nodesMax]diskID
	// lives counts each node's restarts, from which it draws its random numbers.
	lives [nodesMax]uint8
	// clocks has what each node's wall clock shows at a start, counted in terms.
	clocks [nodesMax]uint8
}

// run is a world to which steps are applied. A copy continues independently.
type run struct {
	*memo
	world
	// left has the steps that the bounds still allow.
	left bounds
	// down is the node that the healing must do without, 0 for none.
	down codec.NodeID
	// fault says which rule was broken, "" for none. Steps have no effect after a fault.
	fault string
	// trace is nil except in a replay.
	trace *trace
}

// deliveriesMax bounds the turns of an exchange. A real one takes a few for each lost entry.
const deliveriesMax = 100

func (r *run) violate(format string, args ...any) {
	if r.fault == "" {
		r.fault = fmt.Sprintf(format, args...)
	}
}

func (r *run) size() int { return r.cluster.size() }

// node returns the state of a node. The result must not be changed.
func (r *run) node(i int) *nodeState { return &r.states[r.nodes[i]] }

func (r *run) diskOf(i int) *disk { return &r.disks.values[r.node(i).disk] }

func (r *run) leads(i int) bool { return r.node(i).role == consensus.Leader }

func (r *run) runs(i int) bool { return idOf(i) != r.down }

// give gives a node an input, and checks the result.
func (r *run) give(i int, in input) {
	if r.fault != "" {
		return
	}
	before := r.node(i)
	t := r.step(i, r.nodes[i], in)
	if t.fault != 0 {
		r.fault = r.faults.values[t.fault]
		return
	}
	r.nodes[i] = t.next
	for to, sent := range t.sent {
		if sent != 0 && r.runs(to) {
			r.queues[i][to] = r.network.join(r.queues[i][to], sent)
		}
	}
	for _, f := range r.facts.items[t.facts] {
		r.checkFact(i, &f)
	}
	if now := r.node(i); now.log != before.log || now.commit != before.commit {
		r.checkLog(i, before)
	}
}

// deliver delivers the packets between two positions of a queue, and reports whether there were
// any.
func (r *run) deliver(from, to, begin, end int) bool {
	if begin == end || r.fault != "" {
		return false
	}
	var taken queueID
	taken, r.queues[from][to] = r.network.take(r.queues[from][to], begin, end)
	if r.trace != nil {
		r.trace.notePackets(from, to, r.network.items[taken])
	}
	r.give(to, input{kind: inputPackets, peer: uint16(idOf(from)), arg: uint32(taken)})
	return true
}

// messages returns the number of packets in a queue that are not snapshots.
func (r *run) messages(from, to int) int {
	count, _ := r.network.span(r.queues[from][to], codec.LaneSnapshot)
	return count
}

// talk lets two nodes take turns to receive all of the other's messages, j first. It stops when
// both are silent or after turnsMax deliveries, and returns their number.
func (r *run) talk(i, j, turnsMax int) (turns int) {
	for turns < turnsMax && r.fault == "" && r.messages(i, j)+r.messages(j, i) > 0 {
		if r.deliver(i, j, 0, r.messages(i, j)) {
			turns++
		}
		i, j = j, i
	}
	if turns == deliveriesMax {
		r.violate("nodes %d and %d exchange messages without end", idOf(min(i, j)), idOf(max(i, j)))
	}
	return turns
}

// settle delivers packets until none is left.
func (r *run) settle() {
	for range deliveriesMax {
		if r.fault != "" || r.queues == [nodesMax][nodesMax]queueID{} {
			return
		}
		for i := range r.size() {
			for j := i + 1; j < r.size(); j++ {
				r.talk(i, j, deliveriesMax)
				r.deliverOne(i, j, codec.LaneSnapshot)
				r.deliverOne(j, i, codec.LaneSnapshot)
			}
		}
	}
	r.violate("the nodes exchange messages without end")
}

// deliverOne delivers the oldest packet of a lane, if there is one.
func (r *run) deliverOne(from, to int, lane codec.Lane) {
	begin, end := r.network.span(r.queues[from][to], lane)
	r.deliver(from, to, begin, min(begin+1, end))
}

// disconnect drops the messages from i to j, and tells i. Snapshots have a connection of their own.
func (r *run) disconnect(i, j int) {
	_, r.queues[i][j] = r.network.take(r.queues[i][j], 0, r.messages(i, j))
	r.unaware[i].offered = 0
	r.give(i, input{kind: inputDisconnect, peer: uint16(idOf(j))})
}

// restart ends a node's life and begins the next on a disk. No step is needed for a node that stays
// down or is cut off, since that is a node to which nobody talks.
func (r *run) restart(i int, d diskID) {
	for j := range r.size() {
		if j != i {
			r.queues[i][j], r.queues[j][i] = 0, 0
			r.disconnect(j, i)
		}
	}
	r.lives[i]++
	r.readNeeds[i] = 0
	r.start(i, d)
}

func (r *run) start(i int, d diskID) {
	if r.fault == "" {
		r.nodes[i] = stateID(i)
		r.give(i, input{kind: inputStart, peer: uint16(r.clocks[i])<<8 | uint16(r.lives[i]), arg: uint32(d)})
	}
}

// closed returns the disk that a node would leave if it were closed now.
func (r *run) closed(i int) diskID {
	t := r.step(i, r.nodes[i], input{kind: inputClose})
	if t.fault != 0 {
		r.violate("%s", r.faults.values[t.fault])
	}
	return t.closed
}

// passTimeout lets an election timeout pass. A leader's clock stands still meanwhile, as if its
// process were frozen, unless it has a lease, which relies on the clocks.
func (r *run) passTimeout() {
	for i := range r.size() {
		if r.runs(i) && (!r.leads(i) || r.cluster.leases) {
			r.noteTimeout(i)
			r.give(i, input{kind: inputTimeout})
		}
	}
}
