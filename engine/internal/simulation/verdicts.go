package simulation

import (
	"math"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
)

// These scenarios change the programs of a healthy cluster; see programs.go. No node may serve a state
// that differs. The group must write while a node that agrees can lead, and otherwise after one
// acceptance.

// comparisonsMax is how many writes may pass until another program is noticed. The first record after
// a start may cover entries that a state machine on disk does not apply again.
const comparisonsMax = 4

// changeHealthyPrograms runs the scenarios in some of the runs that change programs.
func (s *run) changeHealthyPrograms() {
	r := s.faults.rolls[ClassProgram]
	if !s.faults.on[ClassProgram] || s.shape.compare == contract.CompareOff || s.over() || r.IntN(2) == 0 {
		return
	}
	s.programs.scripted = true
	defer func() { s.programs.scripted = false }()
	if slices.ContainsFunc(s.withState(), func(n *node) bool { return n.applier.Differs() }) || len(s.programs.varying) > 0 {
		s.acceptOnce() // so that results count again
	}
	s.programs.accepted = 0
	if s.shape.compare == contract.CompareDefault && r.IntN(3) == 0 {
		s.letResultsVary()
	} else {
		s.forgetVersion(r)
	}
}

// withState returns the members that run a state machine.
func (s *run) withState() []*node {
	return slices.DeleteFunc(slices.Clone(s.nodes), func(n *node) bool { return !n.up || !s.member(n) || n.witness })
}

func hasVerdict(n *node) bool { return n.up && n.applier.Verdict() != nil }

// writeAndRecord writes, and waits until all members have compared that.
func (s *run) writeAndRecord() {
	s.freshWrite()
	s.pass(3 * replica.RecordInterval)
	s.await("equal logs after a record", s.settled)
}

// forgetVersion rolls another program over some or all followers.
func (s *run) forgetVersion(r *rand.Rand) {
	l, all := s.leader(), r.IntN(2) == 0
	for _, n := range s.withState() {
		if !s.over() && n != l && (all || r.IntN(2) == 0) {
			s.tracef("node %d gets another program", n.id)
			n.program.odd = true
			n.stop()
			n.start()
			s.await("a node with another program", s.settled)
		}
	}
	s.awaitVerdicts()
	for _, n := range s.withState() {
		if !s.over() && hasVerdict(n) && r.IntN(2) == 0 {
			s.restartWithVerdict(n, r)
		}
	}
	s.loseLeaderBesideVerdicts()
	if s.over() {
		return
	}
	s.programs.reworded = r.IntN(2) == 0
	for _, n := range s.nodes {
		if n.lacksRelease() {
			n.stop()
		}
		n.start()
	}
	s.acceptOnce()
	s.writeAndRecord()
	s.readEverywhere()
}

// awaitVerdicts writes until each member has had a verdict whose wording is not the leader's.
func (s *run) awaitVerdicts() {
	noticed := map[*node]bool{}
	unnoticed := func(n *node) bool {
		noticed[n] = noticed[n] || hasVerdict(n)
		l := s.leader()
		return !noticed[n] && (l == nil || n.program.reworded != l.program.reworded)
	}
	// A node that gets a write inside a snapshot has nothing to compare, so that round doesn't count.
	compared := map[*node]int{}
	for range 2 * comparisonsMax {
		if s.over() || !slices.ContainsFunc(s.withState(), unnoticed) {
			return
		}
		installs := map[*node]int{}
		for _, n := range s.withState() {
			installs[n] = n.program.installs
		}
		s.freshWriteTo(func(l *node) bool { return !hasVerdict(l) })
		s.within(3*replica.RecordInterval+4*s.shape.timeout, func() bool {
			return len(slices.DeleteFunc(s.withState(), func(n *node) bool { return !unnoticed(n) })) == 0
		})
		for _, n := range s.withState() {
			if n.program.installs == installs[n] {
				compared[n]++
			}
			if compared[n] >= comparisonsMax && unnoticed(n) && !s.over() {
				s.violate("node %d does not notice that it has another program%s", n.id, s.describeNodes())
			}
		}
	}
}

// restartWithVerdict checks that only a peer's state ends a verdict, and no restart.
func (s *run) restartWithVerdict(n *node, r *rand.Rand) {
	installs := n.program.installs
	if r.IntN(2) == 0 {
		n.stop()
	} else {
		s.await("a verdict that is durable", s.settled)
		n.crash(r, false)
	}
	n.start()
	s.await("a node with a verdict that has started again", s.settled)
	if !s.over() && s.member(n) && !hasVerdict(n) && n.program.installs == installs {
		s.violate("node %d has lost its verdict in a restart", n.id)
	}
}

// loseLeaderBesideVerdicts stops the leader, if the others have a quorum and a node that agrees.
func (s *run) loseLeaderBesideVerdicts() {
	s.pass(3 * replica.RecordInterval)
	s.await("equal logs beside verdicts", s.settled)
	if s.over() {
		return
	}
	l := s.leader()
	agrees := func(n *node) bool { return !hasVerdict(n) }
	remains := func(id codec.NodeID) bool { return id != l.id && s.member(s.node(id)) && !s.node(id).restored }
	if !slices.ContainsFunc(s.successors(l), agrees) || !hasQuorums(s.check.newest(), remains) {
		return
	}
	l.stop()
	s.answers(s.now+answerTimeouts*2*int64(s.shape.timeout), agrees)
	l.start()
}

// acceptOnce asks for an acceptance until one has succeeded. All nodes must then serve their states.
func (s *run) acceptOnce() {
	for range 4 {
		answered, accepted := false, false
		s.await("a leader that can accept", func() bool { return s.leader() != nil })
		if s.over() {
			return
		}
		s.accept(func(err error) { answered, accepted = true, err == nil })
		s.await("an acceptance on all nodes", func() bool { return answered && s.settled() })
		if accepted {
			s.readEverywhere()
			return
		}
	}
	s.violate("a healthy cluster accepts no difference")
}

func (s *run) readEverywhere() {
	for _, n := range s.withState() {
		if !s.over() && hasVerdict(n) {
			s.violate("node %d needs another acceptance: %v", n.id, n.applier.CheckAgrees())
		}
		s.freshRead(n)
	}
}

// letResultsVary gives each node its own results. With two followers, that needs no operator.
func (s *run) letResultsVary() {
	if len(s.withState()) < 3 {
		return
	}
	s.writeAndRecord() // it covers the entries whose sums were loaded
	s.programs.varying = append(s.programs.varying, variation{s.newEntry(), math.MaxUint64, 1, 1 << 30})
	s.writeAndRecord()
	s.pass(2 * s.shape.timeout)
	s.await("equal logs after results have varied", s.settled)
	s.readEverywhere()
	s.writeAndRecord()
	s.endVariation()
	for _, n := range s.withState() {
		n.stop()
		n.start()
	}
	s.await("equal logs after a replay of results that vary", s.settled)
	s.readEverywhere()
}
