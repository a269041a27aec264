package simulation

import (
	"errors"
	"math/rand/v2"
	"slices"

	"github.com/millrace/millrace/codec"
	notice "github.com/millrace/millrace/engine/internal/event"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/pipeline"
)

// A node may run another version of the state machine, whose answers to plain entries and whose
// digest differ. Its snapshots are correct, so the node can continue with the right version, and no
// other node gets a wrong state.

// program is the version that a node runs.
type program struct {
	other  bool // not the version of all others
	before bool // it once ran the other version
	split  bool // the node has reported in this life that states differ
	life   int  // of split
}

// skew changes a number on a node with the other version.
func (m *machine) skew(v uint64) uint64 {
	if m.n.program.other {
		return ^v
	}
	return v
}

// Digest implements [pipeline.Digester].
func (m *machine) Digest() uint64 { return m.skew(mix(m.hash, uint64(m.index))) }

// answer returns the answer to an entry. Answers in sessions are correct, because snapshots contain
// them.
func (m *machine) answer(at codec.Index) uint64 {
	committed := m.n.s.check.historyOf(m.n).committed // a node of an earlier cluster may be ahead of it
	if int(at) <= len(committed) && committed[at-1].kind == codec.EntryNormal {
		m.plain = at
		return m.skew(uint64(at))
	}
	return uint64(at)
}

// startOtherVersion restarts a node with the other version, if none runs it yet and nodes compare
// their states.
func (a *admin) startOtherVersion(r *rand.Rand) {
	n := a.s.faults.victim(r)
	if a.s.shape.compare == pipeline.CompareOff || n.witness || !n.up || n.lost() || a.s.nodeWithOtherVersion() != nil {
		return
	}
	a.s.tracef("node %d gets another version of the state machine", n.id)
	a.s.faults.count(ClassProgram)
	n.stop()
	n.program = program{other: true, before: true}
	n.startLater()
}

// nodeWithOtherVersion returns the node that runs the other version, or nil.
func (s *run) nodeWithOtherVersion() *node {
	for _, n := range s.nodes {
		if n.program.other && !n.gone {
			return n
		}
	}
	return nil
}

// diverged handles a node that stopped because its state differs, and reports whether that is
// right. Its operator restarts it with the right version.
func (n *node) diverged(err error) bool {
	if !n.program.other || !errors.As(err, new(*replica.DivergedError)) {
		return false
	}
	n.s.tracef("node %d stops, and gets the right state machine: %v", n.id, err)
	n.s.counts[CountDiverged]++
	n.program.other = false
	n.startLater()
	return true
}

// checkDivergenceReport compares a report of different states with the versions that have run.
func (s *run) checkDivergenceReport(n *node, x notice.StatesDiverged) {
	// A node with the files of an earlier cluster has another state, too.
	known := x.Alone != 0 && (s.node(x.Alone).program.before || s.node(x.Alone).fromEarlierCluster)
	for _, o := range s.nodes {
		known = known || x.Alone == 0 && o.program.before
	}
	if !known {
		s.violate("node %d reports different states, %+v, but all nodes run the same state machine", n.id, x)
	}
	if x.Alone == 0 {
		n.program.split, n.program.life = true, n.life
	}
}

// awaitSameVersion waits until a node with the other version was noticed and restarted. Only
// results that all nodes have had since they loaded their states are compared. A host that restarts
// for another group may leave none, until the next write.
func (s *run) awaitSameVersion() {
	for {
		s.await("the same state machine everywhere", func() bool {
			return s.settled() && !s.workload.pending() && (s.unnoticed() == "" || !s.comparable())
		})
		if s.over() || s.unnoticed() == "" {
			return
		}
		s.freshWrite()
	}
}

// comparable reports whether nodes that have applied the same log have something to compare:
// digests, or their results for the last plain entry.
func (s *run) comparable() bool {
	return s.shape.compare == pipeline.CompareDigests || !slices.ContainsFunc(s.nodes, func(n *node) bool {
		return s.member(n) && !n.witness && n.machine.plain == 0
	})
}

// unnoticed names a node that still runs the other version in a healthy cluster although others
// could have detected it, or returns "".
func (s *run) unnoticed() string {
	odd := s.nodeWithOtherVersion()
	if odd == nil || !s.member(odd) {
		return ""
	}
	var others []*node
	for _, n := range s.nodes {
		if n != odd && !n.witness && s.member(n) {
			others = append(others, n)
		}
	}
	tells := func(n *node) bool { return n.program.split && n.program.life == n.life }
	if len(others) == 0 || len(others) == 1 && tells(odd) && tells(others[0]) {
		return ""
	}
	return "the node with another state machine does not stop"
}
