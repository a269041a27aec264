package simulation

import (
	"math"

	"github.com/millrace/millrace/codec"
)

// These tests need a healthy cluster. While other faults occur, it is unknown which node should
// lead.

// answerTimeouts is the number of maximum election timeouts within which a node with a working
// state machine must lead.
const answerTimeouts = 15

func (n *node) hang() { n.load.hangs = math.MaxInt64 }

func (n *node) free() {
	n.load = load{}
	if n.up {
		n.wake()
	}
}

// successors returns the nodes that could replace a healthy cluster's leader.
func (s *run) successors(l *node) (others []*node) {
	for _, n := range s.nodes {
		if n != l && s.member(n) && ordinaryVoter(s.check.seen[l.id].member, n.id) {
			others = append(others, n)
		}
	}
	return others
}

// hangHealthyLeader hangs the state machine of a healthy cluster's leader, and often those of all
// other nodes but one.
func (s *run) hangHealthyLeader() {
	r := s.faults.rolls[ClassHang]
	if !s.faults.on[ClassHang] || s.shape.diskStall == 0 || s.over() {
		return
	}
	l := s.leader()
	others := s.successors(l)
	if len(others) == 0 {
		return
	}
	able, alone := others[r.IntN(len(others))], r.IntN(2) == 0
	for _, n := range s.nodes {
		if n == l || alone && n != able {
			n.hang()
		}
	}
	s.faults.count(ClassHang)
	s.workload.submit(l, s.workload.add(op{}))
	end := s.now + 2*int64(s.shape.diskStall) + answerTimeouts*2*int64(s.shape.timeout)
	s.answers(end, func(n *node) bool { return n.load.hangs == 0 })
	s.release()
}

// answers waits for an answer from a leader that is able to give one.
func (s *run) answers(end int64, able func(*node) bool) {
	leads := func() bool {
		l := s.leader()
		return l != nil && able(l)
	}
	s.loop(func() bool { return s.now > end || leads() })
	// A leader may have hidden that restored nodes wait for a lost voter, and so elect nobody.
	if s.failure == nil && !leads() && s.liftFloors() {
		s.runUntil(leads)
	}
	if s.failure == nil && !leads() {
		s.violate("no node that can answer becomes leader, although there is one%s", s.describeNodes())
		return
	}
	s.freshWriteTo(able)
}

func (s *run) release() {
	for _, n := range s.nodes {
		n.free()
	}
	s.await("equal states after state machines had hung", func() bool { return s.settled() && !s.workload.pending() })
}

// restartWithSlowState restarts the leader of a healthy cluster, whose state machine takes long to
// load. Another node must lead meanwhile. The old leader may win one election after a split vote,
// but not two in a row.
func (s *run) restartWithSlowState() {
	if !s.faults.on[ClassReading] {
		return
	}
	for range 2 {
		l := s.leader()
		if s.over() || len(s.successors(l)) == 0 || l.disk.busy {
			return
		}
		l.stop()
		l.start()
		l.hang()
		s.faults.count(ClassReading)
		if !l.up || l.applier.Applied() >= l.core.Status().Commit {
			s.release()
			return // there is no state to load
		}
		var first codec.NodeID
		end := s.now + answerTimeouts*2*int64(s.shape.timeout)
		s.loop(func() bool {
			if n := s.leader(); n != nil && first == 0 {
				first = n.id
			}
			return s.now > end || first != 0
		})
		s.answers(end, func(n *node) bool { return n != l || l.load.hangs == 0 })
		if l.load.hangs == 0 { // its host was restarted for another group
			s.release()
			return
		}
		s.within(8*s.shape.timeout, l.leads)
		if l.leads() && l.load.hangs != 0 && l.transferred == l.status.Vote.Leader {
			s.violate("node %d gets the leadership while it is still loading its state", l.id)
		}
		s.release()
		if first != l.id {
			return
		}
	}
	s.violate("a node that is still loading its state is elected twice in a row")
}
