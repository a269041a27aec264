package simulation

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
)

// A node may run another program, whose answers to plain entries and whose digest differ although
// it declares no new version. Its state is correct, so the node can continue with the right
// program.
//
// What such a node records as leader, or saves in a snapshot, makes the right program differ. The
// operator then does what the error says, and turns the comparison off.

// program is the one that a node runs.
type program struct {
	other  bool // not that of all others
	before bool // it once ran the other one
	led    bool // with the other one, so that the log has its results
	split  bool // the node has reported in this life that states differ
	life   int  // of split
}

// skew changes a number on a node with the other program.
func (m *machine) skew(v uint64) uint64 {
	if m.n.program.other {
		return ^v
	}
	return v
}

// Digest implements [contract.Digester].
func (m *machine) Digest() uint64 { return m.skew(mix(m.hash, uint64(m.index))) }

// answer returns the answer to an entry. Answers in sessions are correct, because snapshots contain
// them.
func (m *machine) answer(at codec.Index) uint64 {
	committed := m.n.s.check.historyOf(m.n).committed // a node of an earlier cluster may be ahead of it
	if int(at) <= len(committed) && committed[at-1].kind == codec.EntryNormal {
		return m.skew(uint64(at))
	}
	return uint64(at)
}

// startOtherVersion restarts a node with the other program, if none runs it yet and nodes compare
// their states.
func (a *admin) startOtherVersion(r *rand.Rand) {
	n := a.s.faults.victim(r)
	if a.s.shape.compare == contract.CompareOff || n.witness || !n.up || n.lost() || a.s.nodeWithOtherVersion() != nil {
		return
	}
	a.s.tracef("node %d gets another state machine", n.id)
	a.s.faults.count(ClassProgram)
	n.stop()
	n.program = program{other: true, before: true}
	n.startLater()
}

// nodeWithOtherVersion returns the node that runs the other program, or nil.
func (s *run) nodeWithOtherVersion() *node {
	for _, n := range s.nodes {
		if n.program.other && !n.gone {
			return n
		}
	}
	return nil
}

// notePreserved is called when a node may preserve what its state machine has computed.
func (n *node) notePreserved() { n.s.misrecorded = n.s.misrecorded || n.program.other }

// diverged handles a node that stopped because its state differs, and reports whether that is
// right.
func (n *node) diverged(err error) bool {
	s := n.s
	stop, is := errors.AsType[*contract.DivergedError](err)
	if !is || !(n.program.other || s.misrecorded || n.fromEarlierCluster) {
		return false
	}
	// A leader may stop for its replay, which no client has seen.
	live := n.member.Difference()
	if n.status.Role == consensus.Leader && n.status.Established && live != nil && *live == *stop {
		s.violate("node %d stops for its results, although clients have got them", n.id)
	}
	s.tracef("node %d stops, and gets the right state machine: %v", n.id, err)
	s.counts[CountDiverged]++
	if !n.program.other {
		s.shape.compare = contract.CompareOff
	}
	n.program.other = false
	n.startLater()
	return true
}

// checkDivergenceReport compares a report of different states with the programs that have run.
func (s *run) checkDivergenceReport(n *node, x contract.StatesDiverged) {
	// A node with the files of an earlier cluster has another state, too.
	mayDiffer := func(o *node) bool {
		return (x.Alone == 0 || x.Alone == o.id) && (o.program.before || o.fromEarlierCluster)
	}
	if !s.misrecorded && !slices.ContainsFunc(s.nodes, mayDiffer) {
		s.violate("node %d reports different states, %+v, but all nodes run the same state machine", n.id, x)
	}
	if x.Alone == 0 {
		n.program.split, n.program.life = true, n.life
	}
}

// comparisonsMax is how many writes may pass until the other program is noticed. The first record
// after a start may cover entries that a state machine on disk does not apply again.
const comparisonsMax = 4

// awaitSameVersion waits until a node with the other program was noticed, and gives all nodes the
// right one.
func (s *run) awaitSameVersion() {
	for tries := 0; !s.over() && s.unnoticed(); tries++ {
		if tries == comparisonsMax {
			s.violate("nobody notices that node %d has another state machine%s", s.nodeWithOtherVersion().id, s.describeNodes())
			return
		}
		s.freshWrite()
		s.within(replica.RecordInterval*3+4*s.shape.timeout, func() bool { return !s.unnoticed() })
	}
	odd := s.nodeWithOtherVersion()
	if s.over() || (odd == nil && !s.misrecorded) {
		return
	}
	if s.misrecorded {
		s.shape.compare = contract.CompareOff
	}
	for _, n := range s.nodes {
		if n.up && (n == odd || s.misrecorded) {
			n.stop()
		}
		n.program.other = false
		n.start()
	}
	s.await("the same state machine everywhere", func() bool { return s.settled() && !s.workload.pending() })
}

// unnoticed reports whether a member runs the other program although it could have been noticed.
func (s *run) unnoticed() bool {
	odd := s.nodeWithOtherVersion()
	if odd == nil || !s.member(odd) || s.shape.compare == contract.CompareOff || odd.program.led {
		return false
	}
	reported := func(n *node) bool { return n != nil && n.program.split && n.program.life == n.life }
	// While the other followers are out of reach, the leader reports it, and the node is not ready.
	return !reported(odd) && !(reported(s.leader()) && odd.up && odd.member.CheckAgrees() != nil)
}
