package consensus

import (
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/testenv"
)

// withNewcomer returns a membership with node 4 as a learner to promote, at the address of another
// member.
func withNewcomer(m *codec.Membership, address string) *codec.Membership {
	next := m.Clone()
	next.Nodes = append(next.Nodes, codec.Node{ID: 4, Address: address, Promote: true})
	return &next
}

func votersOf(c *testCluster) []codec.NodeID {
	if l := c.leader(); l != nil && !l.core.Membership().Transient && l.core.commit >= l.core.members.at.Index {
		return l.core.Membership().Configs[0].Voters
	}
	return nil
}

// TestLostVoterIsReplacedAtItsAddress, though leaders crash at any moment. There are never more
// voters than before.
func TestLostVoterIsReplacedAtItsAddress(t *testing.T) {
	seeds := testenv.Pick[uint64](60, 200)
	interrupted := uint64(0)
	for seed := uint64(1); seed <= seeds; seed++ {
		c := newTestCluster(t, seed, 4)
		for _, n := range c.nodes[:3] {
			c.start(n)
		}
		m := testMembership(codec.VoteMode(1+seed%2), 3)
		m.Nodes[2].Priority = 1
		c.initialize(c.nodes[0], m)
		c.elect()
		c.propose(c.leader(), 3)
		c.run(time.Second, nil)
		c.crash(c.nodes[2], 0) // its disk is lost
		leader := c.elect()
		c.step(leader, &Input{Kind: InputChange, Membership: withNewcomer(leader.core.Membership(), "node3")})
		c.start(c.nodes[3])

		c.run(time.Duration(c.rng.Int64N(int64(2*testTimeouts))), nil)
		if l := c.leader(); l != nil && !slices.Equal(votersOf(c), []codec.NodeID{1, 2, 4}) {
			interrupted++
			c.crash(l, c.rng.IntN(len(l.writes)+1))
			c.run(time.Duration(c.rng.Int64N(int64(testTimeouts))), nil)
			c.start(l)
		}
		if !c.run(time.Minute, func() bool {
			if l := c.leader(); l != nil {
				for _, config := range l.core.Membership().Configs {
					want(t, "voters of a config", len(config.Voters), 3)
				}
			}
			return slices.Equal(votersOf(c), []codec.NodeID{1, 2, 4})
		}) {
			l := c.leader()
			if l == nil { // the change may have been lost with its leader
				t.Fatalf("seed %d: no leader", seed)
			}
			if _, added := l.core.Membership().Node(4); added {
				t.Fatalf("seed %d: the membership is %s", seed, membershipString(l.core.Membership()))
			}
			continue
		}
		last, _ := c.leader().core.Membership().Node(4)
		want(t, "priority", last.Priority, 1)
	}
	if interrupted < seeds/4 {
		t.Errorf("%d of %d replacements were interrupted, want more", interrupted, seeds)
	}
}

// TestMemberThatAnswersIsNotReplaced: two members may share an address, such as that of a proxy.
func TestMemberThatAnswersIsNotReplaced(t *testing.T) {
	c := newTestCluster(t, 1, 4)
	for _, n := range c.nodes {
		c.start(n)
	}
	c.initialize(c.nodes[0], testMembership(one, 3))
	leader := c.elect()
	c.step(leader, &Input{Kind: InputChange, Membership: withNewcomer(leader.core.Membership(), "node3")})
	c.run(time.Minute, nil)
	want(t, "voters", len(votersOf(c)), 4)
}

// moveLearner changes the address of the last node through the leader of the moment, once that
// accepts it.
func (c *testCluster) moveLearner(address string) {
	c.t.Helper()
	id := c.nodes[len(c.nodes)-1].id
	if !c.run(time.Minute, func() bool {
		l := c.leader()
		if l == nil || l.core.members.at.Index > l.core.commit {
			return false
		}
		next := l.core.Membership().Clone()
		next.Nodes[len(next.Nodes)-1].Address = address
		c.step(l, &Input{Kind: InputChange, Membership: &next})
		return !l.out.Refused
	}) {
		c.t.Fatalf("node %d can't move to %s", id, address)
	}
}

// TestLostVoterIsReplacedAfterTheLearnerMoved, though the leader crashes around the move.
func TestLostVoterIsReplacedAfterTheLearnerMoved(t *testing.T) {
	for seed := uint64(1); seed <= 100; seed++ {
		c := newTestCluster(t, seed, 4)
		c.startFirst(3, codec.VoteMode(1+seed%2))
		c.elect()
		c.crash(c.nodes[2], 0)
		leader := c.elect()
		c.step(leader, &Input{Kind: InputChange, Membership: withNewcomer(leader.core.Membership(), "node3")})
		c.run(time.Second, nil)
		again := func() {
			c.run(time.Duration(c.rng.Int64N(int64(testTimeouts))), nil)
			l := c.elect()
			c.crash(l, len(l.writes))
			c.start(l)
		}
		again()
		c.moveLearner("new")
		again()
		c.moveLearner("newer")
		c.start(c.nodes[3])
		if !c.run(time.Minute, func() bool { return slices.Equal(votersOf(c), []codec.NodeID{1, 2, 4}) }) {
			t.Fatalf("seed %d: the membership is %s", seed, membershipString(c.leader().core.Membership()))
		}
	}
}

// TestLearnerAtTheAddressOfAnotherVoter: a learner that moves to an address which another voter has
// just left replaces the lost one, and not both.
func TestLearnerAtTheAddressOfAnotherVoter(t *testing.T) {
	c := newTestCluster(t, 1, 6)
	c.startFirst(5, one)
	leader := c.elect()
	lost, away := c.nodes[leader.id%5], c.nodes[(leader.id+1)%5]
	c.crash(lost, 0)
	c.run(time.Second, nil)
	next := leader.core.Membership().Clone()
	next.Nodes = append(next.Nodes, codec.Node{ID: 6, Address: next.Nodes[lost.id-1].Address, Promote: true})
	c.step(leader, &Input{Kind: InputChange, Membership: &next})
	c.run(time.Second, nil)
	c.moveLearner(next.Nodes[away.id-1].Address)
	c.crash(away, 0)
	c.run(time.Second, nil)
	c.start(c.nodes[5])
	c.run(time.Minute, nil)
	m := leader.core.Membership()
	want(t, "voters", len(m.Configs[0].Voters), 5)
	if m.IsVoter(lost.id) || !m.IsVoter(away.id) || !m.IsVoter(6) {
		t.Errorf("node 6 came after node %d was lost, while node %d was away: the membership is %s", lost.id, away.id, membershipString(m))
	}
}

// TestLearnerLeavesAMemberThatAnswers: that one keeps its address, though the learner moves before
// a new leader has heard it.
func TestLearnerLeavesAMemberThatAnswers(t *testing.T) {
	c := newTestCluster(t, 1, 4)
	c.startFirst(3, one)
	leader := c.elect()
	c.step(leader, &Input{Kind: InputChange, Membership: withNewcomer(leader.core.Membership(), "node3")})
	c.run(time.Second, nil)
	c.crash(c.nodes[0], 0)
	c.start(c.nodes[0])
	c.moveLearner("new")
	third, _ := c.leader().core.Membership().Node(3)
	want(t, "address of node 3", third.Address, "node3")
	c.start(c.nodes[3])
	c.run(time.Minute, nil)
	want(t, "voters", len(votersOf(c)), 4)
}
