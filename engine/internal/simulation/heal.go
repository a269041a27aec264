package simulation

import (
	"bytes"
	"fmt"
	"strings"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/pipeline"
)

// healTimeouts is the number of election timeouts within which a cluster must recover after the
// last fault, and again for freshWrites new writes.
const (
	healTimeouts = 50
	freshWrites  = 10
)

func (n *node) leads() bool {
	return n.up && !n.fromEarlierCluster && n.status.Role == consensus.Leader
}

// heal ends all faults and expects a healthy cluster: one leader, successful writes, equal logs and
// states, every acknowledged write in place, and nothing pending.
func (s *cluster) heal() {
	if s.over() {
		return
	}
	s.endFaults()
	for _, g := range s.groups {
		g.recover()
	}
	for _, g := range s.groups {
		g.setBackHealthyNode()
	}
	for _, g := range s.groups {
		g.await("equal logs in the end", g.settled)
		g.finally()
	}
	last := s.groups[len(s.groups)-1]
	last.overload()
	last.catchUpAfterSlowRestore()
	last.endUnderBacklog()
	last.needPeerThatIsBehind()
	last.rotUnderHealthyLeader()
	last.repairHealthyFollower()
	last.reuseLogIDs()
	last.loseAcknowledged()
	last.stallHealthyLeader()
	last.electOnSlowDisks()
}

// endFaults ends the faults of all hosts and links, and starts the nodes that are down.
func (s *cluster) endFaults() {
	s.tracef("all faults end")
	s.healing = true
	for _, a := range s.hosts {
		for _, b := range s.hosts {
			if l := s.net.links[[2]codec.NodeID{a.id, b.id}]; l != nil {
				l.cuts, l.clogged, l.slow = 0, 0, 0
			}
		}
	}
	for _, g := range s.groups {
		g.endVariation()
		for _, n := range g.nodes {
			n.program.odd = false // before any host starts
		}
	}
	for _, g := range s.groups {
		for _, n := range g.nodes {
			n.endFaults()
		}
	}
}

// healAfterEnduring ends the lasting faults too, and checks that no write of that time is lost.
func (s *cluster) healAfterEnduring() {
	if s.over() {
		return
	}
	s.endFaults()
	for _, g := range s.groups {
		for _, n := range g.nodes {
			n.free()
		}
	}
	for _, g := range s.groups {
		if g.keepsQuorum() {
			g.await("equal logs after the lasting faults", g.settled)
			g.freshWrite()
			g.await("equal logs in the end", g.settled)
			g.finally()
		}
	}
}

// keepsQuorum reports whether the run goes on, and enough nodes are left for that.
func (s *run) keepsQuorum() bool {
	if !s.over() && s.lacksQuorum() {
		if s.abandoned = s.limitReached(); s.abandoned == LimitNone {
			s.violate("too many nodes were lost for %v", describe(s.check.newest()))
		}
	}
	return !s.over()
}

// recover expects a healthy group after the faults.
func (s *run) recover() {
	if !s.keepsQuorum() {
		return
	}
	if s.trial != nil {
		s.trial.end()
		return
	}
	// A leader that was paused or isolated considers itself the leader until it hears of another.
	s.within(4*2*s.shape.timeout, func() bool { return false })
	s.await("a leader that everybody follows", s.settled)
	if s.over() {
		return
	}
	for range freshWrites {
		s.freshWrite()
	}
	for _, n := range s.nodes {
		if s.member(n) && !n.witness {
			s.freshRead(n)
		}
	}
	s.awaitMemberData()
	s.await("equal logs after fresh writes", func() bool { return s.settled() && !s.workload.pending() })
	s.checkDigests()
	s.changeHealthyPrograms()
	s.closeWithSessions()
	s.hangHealthyLeader()
	s.restartWithSlowState()
}

// checkDigests checks that the members of a healthy group could tell if their logs differed.
func (s *run) checkDigests() {
	if s.over() {
		return
	}
	l := s.leader()
	last := l.status.LastLog.Index
	want := l.member.DigestAt(last)
	for _, n := range s.nodes {
		if n == l || !s.member(n) || n.witness || !n.up || s.over() {
			continue
		}
		// A leader takes no digest from a learner, and a learner gives up none that covers the whole log.
		got := n.member.DigestAt(last)
		isBetter := peers.IsFromBeginning(got) && want.Origin != 0 && !peers.IsFromBeginning(want) &&
			!l.core.Membership().IsVoter(n.id)
		if !isBetter && (got.Origin == 0 || got != want) {
			s.violate("node %d has the digest %+v of entry %d, and its leader %+v", n.id, got, last, want)
		}
	}
}

// endFaults ends all faults of a node. One with a damaged disk is restarted, so that it detects the
// damage, and so is one with another program than the newest.
func (n *node) endFaults() {
	d := n.disk
	n.paused, d.until, d.full, d.eio, d.short, d.badRead, d.lose, d.stray = 0, 0, 0, false, false, false, false, false
	n.load, d.filled = load{}, 0
	if n.up && (d.damaged || n.tooOld() || n.lacksRelease()) {
		n.stop()
	}
	n.start()
	n.switches.NoElections, n.switches.NoHeartbeats = false, false
	n.s.admin.put(n, consensus.Input{Kind: consensus.InputSwitch, Switches: n.switches}, func(bool, error) {})
}

// await runs until so is true, or fails after a timeout. See limits.go for the exceptions.
func (s *run) await(what string, so func() bool) {
	s.runUntil(so)
	// That a learner's floor is in vain may show only once the voters have elected a leader.
	for i := 0; i < 2 && !s.over() && !so() && s.liftFloors(); i++ {
		s.runUntil(so)
	}
	if s.over() || so() {
		return
	}
	if s.abandoned = s.limitReached(); s.abandoned == LimitNone {
		s.violate("%d election timeouts after the faults ended there is not yet %s: %s%s", healTimeouts, what, s.remainingProblem(), s.describeNodes())
	}
}

// runUntil runs until so is true, no events are left, or the time for a recovery is over.
func (s *run) runUntil(so func() bool) {
	end := s.now + healTimeouts*2*int64(s.shape.timeout) + int64(s.catchUpTime())
	next := s.now
	s.loop(func() bool {
		if s.now < next {
			return false
		}
		if s.trial == nil { // otherwise ticks are so frequent that each look may come just before the followers learn of one
			next = s.now + int64(s.shape.timeout)/10
		}
		return so() || s.now > end
	})
}

// catchUpTime is enough for a node to receive every frame from the beginning.
func (s *run) catchUpTime() time.Duration {
	return time.Duration(len(s.check.pasts)) * 8 * (s.shape.delay + s.shape.flush)
}

// lacksQuorum reports whether too few nodes are left for the newest membership.
func (s *run) lacksQuorum() bool {
	return !hasQuorums(s.check.newest(), func(id codec.NodeID) bool { return !s.node(id).lost() })
}

func (s *run) describeNodes() string {
	var b strings.Builder
	for _, n := range s.nodes {
		switch st := &n.status; {
		case n.gone:
		case !n.up:
			fmt.Fprintf(&b, "; node %d: down", n.id)
		default:
			fmt.Fprintf(&b, "; node %d: %v, vote %v, last %v, flushed %d, commit %d, wiped %v, in %v (%v)", n.id, st.Role, st.Vote,
				st.LastLog, st.Flushed.Index, st.Commit, n.wiped, describe(s.check.seen[n.id].member), st.MemberAt)
		}
	}
	return b.String()
}

// leader returns the leader, or nil if there is none or more than one.
func (s *run) leader() *node {
	var found *node
	for _, n := range s.nodes {
		if n.leads() && s.member(n) {
			if found != nil {
				return nil
			}
			found = n
		}
	}
	return found
}

// newestLeader returns the node with the greatest vote among those that think they lead, or nil. It
// may be a removed member whose removal is not committed yet.
func (s *run) newestLeader() *node {
	var newest *node
	for _, n := range s.nodes {
		if n.leads() && (newest == nil || n.status.Vote.Leader.Compare(newest.status.Vote.Leader) > 0) {
			newest = n
		}
	}
	return newest
}

// member reports whether a node belongs to the newest committed membership, has its disk, and has
// not diverged.
func (s *run) member(n *node) bool {
	if s.rejectedAsDiverged(n) {
		return false
	}
	m := s.check.newest()
	if m == nil {
		_, ok := s.shape.membership.Node(n.id)
		return ok && !n.lost()
	}
	_, ok := m.Node(n.id)
	return ok && !n.lost()
}

// freshWrite proposes one entry to the leader and waits for success. It retries if the leader
// changes, because of a slow network or disk, or for a node of greater priority.
func (s *run) freshWrite() { s.freshWriteTo(func(*node) bool { return true }) }

// freshWriteTo is [run.freshWrite] while only some nodes are able to answer. A leader that is not
// would hold the write for ever.
func (s *run) freshWriteTo(able func(*node) bool) {
	outcome := waiting
	for range 4 {
		s.await("one leader", func() bool {
			l := s.leader()
			return l != nil && able(l)
		})
		if s.over() {
			return
		}
		number := s.workload.add(op{})
		s.workload.submit(s.leader(), number)
		s.await("an answer to a fresh write", func() bool { return s.workload.ops[number].outcome != waiting })
		if s.over() {
			return
		}
		if outcome = s.workload.ops[number].outcome; outcome == acked {
			return
		}
	}
	s.violate("a new write in a healthy cluster ends as %d", outcome)
}

// freshRead reads from a node and waits for the answer. A leader may refuse it during a transfer.
func (s *run) freshRead(n *node) {
	for range 4 {
		asked, answered, ok := false, false, false
		s.await("an answer to a fresh read", func() bool {
			if !asked && s.settled() {
				asked = true
				s.workload.read(n, s.shape.leaseReads, func(good bool) { answered, ok = true, good })
			}
			return answered
		})
		if ok || s.over() {
			return
		}
	}
	s.violate("node %d answers no read in a healthy cluster", n.id)
}

func (s *run) settled() bool { return s.remainingProblem() == "" }

// remainingProblem returns what is still missing for a healthy cluster, or "".
func (s *run) remainingProblem() string {
	l := s.leader()
	if l == nil {
		return "no leader, or more than one"
	}
	want := l.ghost.mem.last()
	m := s.check.seen[l.id].member
	switch {
	case m.Transient:
		return "a joint membership is not left"
	case l.status.Blocked || l.status.Transferee != 0:
		return "the leadership is being handed over"
	case s.promotes(m):
		return "a learner waits to be promoted"
	}
	for _, n := range s.nodes {
		if !s.member(n) {
			continue
		}
		switch {
		case !n.up:
			return fmt.Sprintf("node %d is down", n.id)
		case n.status.Leader != l.id:
			return fmt.Sprintf("node %d follows no leader, or another one", n.id)
		case n.ghost.mem.last() != want || n.ghost.disk.last() != want || len(n.ghost.pending) > 0:
			return fmt.Sprintf("log of node %d differs, or is not durable", n.id)
		case n.status.MemberAt != l.status.MemberAt:
			return fmt.Sprintf("node %d uses another membership", n.id)
		case n.out.Commit != want.Index || n.fed != want.Index || n.appliedTo() != want.Index:
			return fmt.Sprintf("not everything is committed and applied at node %d", n.id)
		case hasVerdict(n) && !s.programs.scripted:
			return fmt.Sprintf("node %d withholds its state", n.id)
		case n.snaps.State().Collecting:
			return fmt.Sprintf("node %d takes no snapshots, because it waits for the rest of a state that no administrator sends", n.id)
		case n.pending() || len(n.outstanding) > 0 || n.disk.busy || n.core.Status().Flushed != want:
			return fmt.Sprintf("work is pending at node %d", n.id)
		}
	}
	for _, p := range l.core.Peers(nil) {
		if n := s.node(p.Node); !n.lost() && !s.rejectedAsDiverged(n) && (p.InflightBytes != 0 || !p.Streaming || p.Match != want.Index || p.Lost) {
			return fmt.Sprintf("stream to node %d is not idle", p.Node)
		}
	}
	return ""
}

func (n *node) pending() bool {
	g := n.member.Gauges(n.now)
	return g.OpenBytes+g.ForwardedBytes+g.TakenBytes+g.Callers+g.ReadRequests > 0
}

// promotes reports whether a leader still has to promote a learner.
func (s *run) promotes(m *codec.Membership) bool {
	for _, n := range m.Nodes {
		if o := s.node(n.ID); n.Promote && !o.lost() && !s.rejectedAsDiverged(o) {
			next := m.Clone()
			next.Configs = next.Configs[len(next.Configs)-1:]
			if next.Configs[0].Quorum.Kind != codec.QuorumMajority {
				return false
			}
			next.Configs[0] = codec.MajorityConfig(append(next.Configs[0].Voters, n.ID)...)
			return unsafeQuorums(&next) == ""
		}
	}
	return false
}

// finally compares the nodes with each other and with what clients were told.
func (s *run) finally() {
	if s.over() {
		return
	}
	first := s.leader()
	s.check.taken(first)
	for _, n := range s.nodes {
		if !s.member(n) {
			continue
		}
		last := n.ghost.disk.last().Index
		same := n.witness || n.machine.index == first.machine.index && n.machine.hash == first.machine.hash && bytes.Equal(n.sessions(), first.sessions())
		if n.ghost.disk.chainAt(last) != first.ghost.disk.chainAt(first.ghost.disk.last().Index) || !same {
			s.violate("nodes %d and %d differ: state %+v and %+v, or their sessions", n.id, first.id, n.machine.index, first.machine.index)
		}
	}
	h := s.check.historyOf(first)
	for serial, o := range s.workload.ops {
		if o.outcome == acked && h.isKept(o.at) && (o.at.index == 0 || o.at.index > first.fed) {
			s.violate("entry %d was acknowledged and is missing", serial)
		}
	}
	s.note(60, first.machine.hash, uint64(s.events), uint64(time.Duration(s.now)))
}

func (n *node) sessions() (b []byte) {
	if n.s.trial != nil {
		return nil // its clients have none, and a tested state machine may be unable to capture its state
	}
	n.applier.Capture(func(c pipeline.Captured, err error) {
		if err != nil {
			n.s.violate("node %d can't capture its state: %v", n.id, err)
		}
		b = pipeline.WithoutSums(c.Sessions)
	})
	n.applier.Pump()
	if n.s.opts.OnDisk {
		return n.withoutAnswers(b)
	}
	return b
}
