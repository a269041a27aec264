package simulation

import (
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/codec"
)

// A transport may drop the heartbeats and vote requests of a leader whose append streams can't
// connect; see [codec.Link].Uncommitted. Package netio decides when. Here it begins and ends at
// random times, since safety must not depend on them.

// stall is an obstacle to the append streams of one node. The zero value is none.
type stall struct {
	node *node
	// blocked has the senders and receivers that can't connect.
	blocked map[[2]codec.NodeID]bool
	// withheld has the peers that get neither heartbeats nor vote requests from the node.
	withheld map[codec.NodeID]bool
}

func (o *stall) drops(from *node, lane codec.Lane, p *codec.Packet) bool {
	if lane == codec.LaneAppend {
		return o.blocked[[2]codec.NodeID{from.id, p.Node}]
	}
	kind := p.Message.Kind
	return from == o.node && o.withheld[p.Node] && (kind == codec.MessageHeartbeat || kind == codec.MessageVote)
}

// stallHealthyLeader stalls the leader of a healthy cluster. The others must replace it if they are
// a quorum. Half of the stalls are interrupted instead, some by a crash.
func (s *run) stallHealthyLeader() {
	if !s.faults.on[ClassReset] || s.trial != nil || s.over() || !s.settled() {
		return
	}
	l, voters, m := s.restorable()
	if l == nil {
		return
	}
	r := s.faults.rolls[ClassReset]
	s.beginStall(l, voters, r)
	others := func(id codec.NodeID) bool { return slices.Contains(voters, s.node(id)) }
	// A witness may get an entry that only the leader could pass on, and then votes for nobody
	// else.
	hasWitness := slices.ContainsFunc(voters, func(n *node) bool { return isWitness(m, n.id) })
	if r.IntN(2) == 0 && elects(m, others) && writes(m, others) && !hasWitness {
		s.answers(s.now+answerTimeouts*2*int64(s.shape.timeout), func(n *node) bool { return n != l })
		s.counts[CountStalls]++
	} else {
		s.within(exponential(r, 3*s.shape.timeout), func() bool { return false })
		if n := s.faults.victim(r); n.up && r.IntN(2) == 0 && !s.over() {
			n.crash(r, r.IntN(2) == 0)
			n.start()
		}
	}
	s.net.stall = stall{}
	s.await("equal logs after a leader could not replicate", s.settled)
	s.freshWrite()
}

// beginStall blocks the entries to each voter, or its acknowledgements. It then gives the leader a
// write, and withholds its messages from one voter after the other.
func (s *run) beginStall(l *node, voters []*node, r *rand.Rand) {
	s.tracef("node %d can't replicate", l.id)
	o := &s.net.stall
	*o = stall{node: l, blocked: map[[2]codec.NodeID]bool{}, withheld: map[codec.NodeID]bool{}}
	for _, n := range voters {
		ends := [2]codec.NodeID{l.id, n.id}
		if r.IntN(2) == 0 {
			slices.Reverse(ends[:])
		}
		o.blocked[ends] = true
	}
	s.workload.submit(l, s.workload.add(op{}))
	for _, n := range voters {
		s.within(exponential(r, s.shape.timeout/2), func() bool { return false })
		s.workload.read(l, s.shape.leaseReads, func(bool) {})
		o.withheld[n.id] = true
	}
}
