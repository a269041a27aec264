package simulation

import (
	"math"
	"math/rand/v2"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/session"
)

// A program has one of two wordings, which give other answers to plain entries and other digests,
// although it declares no new version. The engine can't tell that from a changed rule. In some runs,
// some answers also vary by chance. The state is always correct, so an operator may go back or accept.
//
// verdicts.go has what a healthy cluster must do about such programs.

// programs is what a group's nodes run.
type programs struct {
	// reworded is the wording of the current release. Each node gets it at its next start.
	reworded bool
	// varying has the entries whose answers may vary.
	varying []variation
	// changed is set once any node has run another program than the first one.
	changed bool
	// accepts is set once an operator has asked for an acceptance. accepted is one that was asked for
	// while all nodes ran the same program for good, or 0.
	accepts  bool
	accepted codec.Index
	// scripted keeps the operator away.
	scripted bool
}

// variation makes one in oneIn of some entries have one of several answers.
type variation struct {
	first, last    codec.Index
	oneIn, answers uint64
}

// program is the one that a node runs.
type program struct {
	// odd makes the node's next life have the other wording than the release. reworded is that of this
	// life.
	odd, reworded bool
	// installs counts the states that the node has got from peers.
	installs int
}

// beginProgram is called when a node's life begins.
func (n *node) beginProgram() {
	p := &n.s.programs
	n.program.reworded = p.reworded != n.program.odd
	p.changed = p.changed || n.program.reworded
}

// wording returns a number for the wording of a node's program.
func (n *node) wording() uint64 {
	if n.program.reworded {
		return 1
	}
	return 0
}

// executable returns the checksum of a node's. In half of the runs, the wording is a setting.
func (n *node) executable() uint32 { return uint32(1 + n.wording()&mix(n.s.seed, 0xe8ec)) }

// Digest implements [contract.Digester].
func (m *machine) Digest() uint64 { return mix(m.hash, uint64(m.index)) + m.n.wording() }

// answer returns the answer to an entry: its index, and in the upper half whatever may differ. Answers
// in sessions never differ, because snapshots contain them.
func (m *machine) answer(at codec.Index) uint64 {
	n := m.n
	committed := n.s.check.historyOf(n).committed // a node of an earlier cluster may be ahead of it
	if int(at) > len(committed) || committed[at-1].kind != codec.EntryNormal {
		return uint64(at)
	}
	form := n.wording()
	for _, v := range n.s.programs.varying {
		if v.first <= at && at <= v.last && mix(n.s.seed, uint64(at))%v.oneIn == 0 {
			form += 2 * (n.lot(uint64(at)) % v.answers)
		}
	}
	return form<<32 | uint64(at)
}

// changeProgram restarts a node with another program, or makes results begin to vary.
func (a *admin) changeProgram(r *rand.Rand) {
	s, n := a.s, a.s.faults.victim(r)
	if s.shape.compare == contract.CompareOff || n.witness || !n.up || n.lost() {
		return
	}
	s.faults.count(ClassProgram)
	p := &s.programs
	switch kind := r.IntN(4); {
	case kind == 0 && len(p.varying) == 0 && s.shape.compare == contract.CompareDefault:
		v := variation{s.newEntry(), math.MaxUint64, []uint64{1, 30}[r.IntN(2)], []uint64{2, 1 << 30}[r.IntN(2)]}
		s.tracef("from entry %d on, one in %d results has one of %d forms", v.first, v.oneIn, v.answers)
		p.varying = append(p.varying, v)
		return
	case kind == 1:
		s.tracef("a release with another wording begins at node %d", n.id)
		p.reworded = !p.reworded
	default:
		s.tracef("node %d gets another program", n.id)
		n.program.odd = !n.program.odd
	}
	n.stop()
	n.startLater()
}

// newEntry returns the first index that no node has applied.
func (s *run) newEntry() codec.Index { return codec.Index(len(s.check.history.committed)) + 1 }

// endVariation makes the results of new entries equal again.
func (s *run) endVariation() {
	for i := range s.programs.varying {
		v := &s.programs.varying[i]
		v.last = min(v.last, s.newEntry()-1)
	}
}

// lacksRelease gives a node the current release from its next life on. It reports whether the node
// runs another program until then.
func (n *node) lacksRelease() bool {
	n.program.odd = false
	return n.program.reworded != n.s.programs.reworded
}

// noteDivergence checks a node's report of different states, and calls the operator.
func (s *run) noteDivergence(n *node, x contract.StatesDiverged) {
	p := &s.programs
	// A node with the files of an earlier cluster has another state, too.
	hasStranger := n.fromEarlierCluster || (!x.Withheld && s.hasNodeOfEarlierCluster())
	switch {
	case hasStranger:
		return
	case !p.changed && len(p.varying) == 0:
		s.violate("node %d reports different states, %+v, but all nodes run the same state machine", n.id, x)
	case x.Varies && len(p.varying) == 0 && !p.accepts:
		s.violate("node %d takes another program for results that vary, %+v", n.id, x)
	case x.Withheld && p.accepted != 0 && n.appliedTo() >= p.accepted:
		s.violate("node %d withholds its state, %+v, after the acceptance at %d", n.id, x, p.accepted)
	}
	if x.Varies {
		s.counts[CountVaried]++
	}
	if x.Withheld {
		s.counts[CountWithheld]++
		s.attendTo(n, n.life)
	}
}

func (s *run) hasNodeOfEarlierCluster() bool {
	for _, n := range s.nodes {
		if n.fromEarlierCluster {
			return true
		}
	}
	return false
}

// attendTo is the operator of a node that withholds its state. While faults go on, it takes its time,
// and may go back to the release.
func (s *run) attendTo(n *node, life int) {
	s.after(2*s.shape.timeout, func() {
		if !n.up || n.life != life || n.member.Withheld() == nil {
			return
		}
		switch r := s.faults.rolls[ClassProgram]; {
		case s.programs.scripted, !s.healing && r.IntN(4) > 0:
		case !s.healing && r.IntN(2) == 0 && n.lacksRelease():
			s.tracef("an operator gives node %d the release", n.id)
			n.stop()
			n.startLater()
		default:
			s.accept(func(error) {})
		}
		s.attendTo(n, life)
	})
}

// accept asks the leader, if there is one, to accept all differences.
func (s *run) accept(done func(error)) {
	p, l, isFinal := &s.programs, s.newestLeader(), s.healing
	p.accepts = true
	ask := func(c replica.Caller) replica.Request { return replica.Accept{Caller: c} }
	s.admin.request(l, s.faults.rolls[ClassProgram], ask, func(result contract.Result, err error) {
		s.tracef("an operator has accepted the differences: %v, %v", result.LogID, err)
		if err == nil {
			s.counts[CountAccepted]++
			s.check.answered(l, result.LogID, true)
			if isFinal && p.accepted == 0 {
				p.accepted = result.LogID.Index
			}
		}
		done(err)
	})
}

// checkGivesOut is called when a node gives out its state, or something that follows from it.
func (n *node) checkGivesOut(what string) {
	if err := n.applier.CheckAgrees(); err != nil {
		n.s.violate("node %d gives out %s, although %v", n.id, what, err)
	}
}

// checkAppendsNoCommand is called for each entry that a leader creates.
func (n *node) checkAppendsNoCommand(f codec.Frame) {
	if !f.Meta().Kind.Commands() || n.member == nil || n.member.Withheld() == nil || n.applier.Verdict() == nil {
		return
	}
	entries, _ := f.AppendEntries(nil) // it has just been made
	e, err := session.ReadEntry(entries[0].Data)
	if isRecord := f.Meta().Kind == codec.EntrySession && err == nil && e.Op == session.OpRecord; !isRecord {
		n.s.violate("node %d appends the command %v, although it withholds its state", n.id, entries[0].ID)
	}
}
