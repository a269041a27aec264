package consensus

import (
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
)

// applies reports the state of a node's state machine to its core.
func (c *testCluster) applies(n *testNode, s ApplyState) {
	c.step(n, &Input{Kind: InputApply, Apply: s})
}

// ready returns a cluster with a leader that has heard every follower.
func ready(t *testing.T, seed uint64, priorities ...uint8) (*testCluster, *testNode) {
	c := newTestCluster(t, seed, 3)
	c.delay = func(*testPacket) (time.Duration, bool) { return ms, true }
	for _, n := range c.nodes {
		c.start(n)
	}
	m := testMembership(several, 3)
	for i, p := range priorities {
		m.Nodes[i].Priority = p
	}
	c.initialize(c.nodes[0], m)
	c.elect()
	c.run(10*testTimeouts, nil)
	return c, c.leader()
}

// When the leader fails, a follower whose state machine is current takes over, whatever the
// priorities.
func TestFollowerThatIsBehindLetsOthersLead(t *testing.T) {
	for seed := range uint64(50) {
		for _, state := range []ApplyState{ApplyBehind, ApplyStalled} {
			c, l := ready(t, seed)
			behind, current := c.node(l.id%3+1), c.node((l.id+1)%3+1)
			c.applies(behind, state)
			c.crash(l, len(l.writes))
			c.elect()
			want(t, "leader", c.leader().id, current.id)
		}
	}
}

// If every node is behind, one is still elected soon, even if their states keep changing.
func TestNodesThatAreAllBehindElectALeader(t *testing.T) {
	for seed := range uint64(50) {
		c, l := ready(t, seed)
		c.crash(l, len(l.writes))
		state := ApplyCurrent
		var change func()
		change = func() {
			state = ApplyStalled - state
			for _, n := range c.nodes {
				if n.up() {
					c.applies(n, state)
				}
			}
			c.after(testTimeout/3, change)
		}
		if seed%2 == 0 {
			change()
		} else {
			c.applies(c.node(l.id%3+1), ApplyStalled)
			c.applies(c.node((l.id+1)%3+1), ApplyStalled)
		}
		if !c.run(10*testTimeouts, func() bool { return c.leader() != nil }) {
			t.Fatalf("seed %d: no leader in 10 timeouts", seed)
		}
	}
}

// A leader whose state machine stalls transfers its leadership to a current node, and keeps it if
// there is none.
func TestStalledLeaderTransfersLeadership(t *testing.T) {
	for seed := range uint64(20) {
		c, l := ready(t, seed, uint8(seed%3), 1, 2)
		behind, current := c.node(l.id%3+1), c.node((l.id+1)%3+1)
		c.applies(behind, ApplyStalled)
		c.applies(current, ApplyStalled)
		c.run(4*testTimeouts, nil) // every answer carries the state by then
		c.applies(l, ApplyStalled)
		c.run(20*testTimeouts, nil)
		want(t, "leader where all have stalled", c.leader().id, l.id)
		c.applies(current, ApplyCurrent)
		c.run(10*testTimeouts, func() bool { return c.leader() == current })
		want(t, "leader", c.leader(), current)
		want(t, "why the old one ended", l.core.Status().Ended, EndedApply)
		c.run(20*testTimeouts, nil)
		want(t, "leader later", c.leader().id, current.id)
	}
}

// A returning node of greater priority gets the leadership only once its state machine is current.
func TestPriorityWaitsForTheStateMachine(t *testing.T) {
	c, l := ready(t, 1, 0, 0, 1)
	want(t, "leader", l.id, codec.NodeID(3))
	c.crash(l, len(l.writes))
	c.elect()
	c.start(l)
	c.applies(l, ApplyStalled)
	c.run(40*testTimeouts, func() bool { return c.leader() == l })
	want(t, "the node that is not ready leads", c.leader() == l, false)
	c.applies(l, ApplyCurrent)
	c.run(10*testTimeouts, func() bool { return c.leader() == l })
	want(t, "leader once it is ready", c.leader().id, l.id)
}

// A leader that is closed prefers the follower with the best state machine over priority and log
// length.
func TestSuccessorIsCurrent(t *testing.T) {
	for _, states := range [][2]ApplyState{{ApplyCurrent, ApplyBehind}, {ApplyCurrent, ApplyStalled}, {ApplyBehind, ApplyStalled}} {
		c, l := ready(t, 2, 1, 1, 1)
		best, other := c.node(l.id%3+1), c.node((l.id+1)%3+1)
		for range 2 {
			c.applies(best, states[0])
			c.applies(other, states[1])
			c.run(4*testTimeouts, nil)
			want(t, "successor", l.core.Successor(), best.id)
			best, other = other, best
		}
	}
}

// A former leader campaigns early only once its state machine is current, and campaigns
// later than others if that takes long. An only voter does not wait.
func TestFormerLeaderCampaignsWhenItsStateMachineIsReady(t *testing.T) {
	for _, voters := range []int{1, 3} {
		st := logOf(won(1, 1), testMembership(one, voters), by(1, 1))
		cfg := testConfig(1)
		cfg.RestoreLeader = true
		c, err := New(cfg, st, 0)
		if err != nil {
			t.Fatal(err)
		}
		l := &testCore{t: t, c: c, node: 1}
		l.step(Input{Kind: InputApply, Apply: ApplyStalled})
		out := l.step(Input{Kind: InputTick})
		want(t, "campaigns at once", c.role == Candidate, voters == 1)
		if voters == 1 {
			continue
		}
		want(t, "questions", len(out.Now), 0)
		want(t, "waits longer than others", out.Deadline > Instant(testTimeouts), true)
		l.step(Input{Kind: InputApply, Apply: ApplyCurrent})
		l.now = l.out.Deadline
		want(t, "questions when it is ready", len(l.step(Input{Kind: InputTick}).Now), 2)
		l.hear(2, wouldGrant(asked(2, 1)))
		want(t, "campaigns", c.role, Candidate)
	}
}

// A requested transfer waits until the target's state machine is ready, and proposals continue
// meanwhile. A leader that is being closed or has stalled itself does not wait.
func TestTransferWaitsForTheStateMachine(t *testing.T) {
	for _, ready := range []bool{true, false} {
		for _, own := range []ApplyState{ApplyBehind, ApplyStalled} {
			c, l := following(t, ApplyStalled)
			target := c.node(l.id%3 + 1)
			c.applies(l, own)
			c.step(l, &Input{Kind: InputTransfer, Peer: target.id, Timeout: 8 * testTimeouts, Ready: ready})
			waits := ready && own != ApplyStalled
			want(t, "transferee", l.core.Status().Transferee, target.id)
			want(t, "blocked", l.core.Status().Blocked, !waits)
			c.run(4*testTimeouts, func() bool { return c.leader() == target })
			want(t, "target leads", c.leader() == target, !waits)
			if waits {
				want(t, "proposal taken", c.propose(l, 1), true)
				c.applies(target, ApplyCurrent)
				c.run(4*testTimeouts, func() bool { return c.leader() == target })
				want(t, "target leads when it is ready", c.leader(), target)
			}
		}
	}
}

// following returns a cluster whose leader knows the state of both followers.
func following(t *testing.T, s ApplyState) (*testCluster, *testNode) {
	c, l := ready(t, 3)
	for _, n := range c.nodes {
		if n != l {
			c.applies(n, s)
		}
	}
	c.run(4*testTimeouts, nil)
	return c, l
}

// In a permanent joint membership the voters of every config may take over, in a transient one only
// those of the last.
func TestVotersOfAJointMembershipTakeOver(t *testing.T) {
	for _, transient := range []bool{true, false} {
		m := testMembership(one, 3)
		m.Configs = []codec.VoterConfig{codec.MajorityConfig(1, 2), codec.MajorityConfig(1, 3)}
		m.Transient = transient
		l := open(t, 1, logOf(codec.Vote{}, m))
		l.lead(2, 3)
		l.flush()
		want(t, "transfer to a voter of the first config alone is refused", l.step(Input{Kind: InputTransfer, Peer: 2}).Refused, transient)
	}
}
