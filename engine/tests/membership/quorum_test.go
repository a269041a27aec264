package membership

import (
	"errors"
	"fmt"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// withQuorum makes clusters begin with this quorum system over all nodes.
func withQuorum(o testbed.Options, nodes int, q codec.QuorumSystem) testbed.Options {
	o.Nodes = nodes
	o.First = func(nodes []codec.Node) codec.Membership {
		m := codec.NewMembership(codec.OneLeaderPerTerm, nodes...)
		m.Configs[0].Quorum = q
		return m
	}
	return o
}

// TestEvenClusterWithUnequalQuorums: of four nodes three elect and two commit, so writes continue
// after the loss of two.
func TestEvenClusterWithUnequalQuorums(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, withQuorum(o, 4, codec.QuorumSystem{Kind: codec.QuorumFlexible, Election: 3, Write: 2}))
		c.Propose("0")
		leader := c.Leader()
		for _, id := range c.Others(leader.NodeID())[:2] {
			c.Close(id)
		}
		for n := range 20 {
			if _, err := leader.Propose(t.Context(), fmt.Append(nil, n)); err != nil {
				t.Fatalf("put %d after the loss of two of four: %v", n, err)
			}
		}
		c.Agree(21)
		if c.Leader() != leader {
			t.Error("the leader changed")
		}
	})
}

// TestHierarchicalQuorumSpansGroups: of three groups with two voters each, two groups commit with
// one voter each, and elect with both. A whole group may be lost, and each commit is in two groups.
func TestHierarchicalQuorumSpansGroups(t *testing.T) {
	t.Parallel()
	group := func(a, b codec.NodeID) codec.QuorumGroup {
		return codec.QuorumGroup{Voters: []codec.NodeID{a, b}, Election: 2, Write: 1}
	}
	groups := codec.QuorumSystem{
		Kind: codec.QuorumHierarchical, Election: 2, Write: 2, Groups: []codec.QuorumGroup{group(1, 2), group(3, 4), group(5, 6)},
	}
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, withQuorum(o, 6, groups))
		c.Propose("0")
		c.Agree(1)
		lost := groups.Groups[slices.IndexFunc(groups.Groups, func(g codec.QuorumGroup) bool {
			return slices.Contains(g.Voters, c.Leader().NodeID())
		})]
		for _, id := range lost.Voters {
			c.Close(id)
		}
		c.Succeed(c.Others())
		c.Propose("1")
		leader := c.Leader()
		// One more than what a commit needs in its own group may go; a third of the groups may not.
		for _, g := range groups.Groups {
			if slices.Contains(g.Voters, leader.NodeID()) {
				for _, id := range g.Voters {
					if id != leader.NodeID() {
						c.Close(id)
					}
				}
			}
		}
		if _, err := leader.Propose(t.Context(), []byte("2")); err != nil {
			t.Error(err)
		}
		c.Agree(3)
	})
}

// TestQuorumSystemIsChangedLikeAnything changes a cluster of three to each kind of quorum system,
// together with its voters.
func TestQuorumSystemIsChangedLikeAnything(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		total := 0
		put := func() {
			c.Propose(fmt.Sprint(total))
			total++
		}
		kind := func(want codec.QuorumKind) {
			t.Helper()
			for _, id := range c.Others() {
				c.AwaitMembership(id, want.String(), func(m engine.EffectiveMembership) bool {
					return m.Committed && !m.Transient && m.Configs[0].Quorum.Kind == want
				})
			}
			put()
		}
		c.Change(engine.SetQuorum(codec.QuorumSystem{Kind: codec.QuorumWeighted, Election: 3, Write: 3, Weights: []uint32{3, 1, 1}}))
		kind(codec.QuorumWeighted)
		_, err := c.Leader().ChangeMembership(t.Context(), engine.SetQuorum(codec.QuorumSystem{
			Kind: codec.QuorumWeighted, Election: 2, Write: 3, Weights: []uint32{3, 1, 1},
		}))
		var miss *engine.IntersectionError
		if !errors.As(err, &miss) || !errors.Is(err, engine.ErrMembership) || miss.Quorums[0] == nil {
			t.Errorf("weights whose quorums miss each other: %v, want the two quorums", err)
		}
		fourth := c.Add(4)
		c.Change(engine.AddVoter(fourth), engine.SetQuorum(codec.QuorumSystem{Kind: codec.QuorumHierarchical, Election: 2, Write: 1, Groups: []codec.QuorumGroup{
			{Voters: []codec.NodeID{1, 2}, Election: 1, Write: 2}, {Voters: []codec.NodeID{3, 4}, Election: 1, Write: 2},
		}}))
		kind(codec.QuorumHierarchical)
		c.Change(engine.SetConfigs(c.Leader().Membership().Configs[0], codec.MajorityConfig(1, 2, 3)))
		if m := c.Leader().Membership(); m.Transient || len(m.Configs) != 2 {
			t.Errorf("a list of two configs became %+v", m)
		}
		put()
		if _, err := c.Leader().ChangeMembership(t.Context(), engine.ReplaceVoters(1, 2)); !errors.Is(err, engine.ErrMembership) {
			t.Errorf("new voters among two configs: %v, want one that wraps ErrMembership", err)
		}
		c.Change(engine.SetConfigs(codec.MajorityConfig(1, 2, 3)), engine.Remove(4))
		c.Close(4)
		kind(codec.QuorumMajority)
		c.Agree(total)
	})
}

// TestJointMembershipIsFinishedByTheNextLeader: the leader dies once its joint membership has
// reached the old voters but not the new ones, so it can't be committed yet.
func TestJointMembershipIsFinishedByTheNextLeader(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		fourth, fifth := c.Add(4), c.Add(5)
		c.Change(engine.AddLearner(fourth), engine.AddLearner(fifth))
		c.Propose("0")
		leader := c.Leader()
		// The leader writes down whose disks these are: an entry of its own, which must not meet
		// the cut below.
		c.AwaitMembership(leader.NodeID(), "to name the disk of each", func(m engine.EffectiveMembership) bool {
			return m.Committed && !slices.ContainsFunc(m.Nodes, func(n codec.Node) bool { return n.Incarnation.IsZero() })
		})
		if err := leader.WaitCaughtUp(t.Context(), 4, 5); err != nil {
			t.Fatal(err)
		}
		c.Agree(1)
		var old []codec.NodeID
		for _, id := range []codec.NodeID{1, 2, 3} {
			if id != leader.NodeID() {
				old = append(old, id)
			}
		}
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, []codec.NodeID{4, 5})
		fate := make(chan error, 1)
		go func() {
			_, err := leader.ChangeMembership(t.Context(), engine.ReplaceVoters(old[0], 4, 5), engine.Remove(leader.NodeID()), engine.Remove(old[1]))
			fate <- err
		}()
		for _, id := range old {
			c.AwaitMembership(id, "a joint config", func(m engine.EffectiveMembership) bool { return m.Transient })
		}
		c.Close(leader.NodeID())
		var unknown *engine.UnknownError
		if err := <-fate; !errors.As(err, &unknown) {
			t.Errorf("the dead leader's caller was told %v, want an UnknownError", err)
		}
		c.Succeed(c.Others())
		want := []codec.NodeID{old[0], 4, 5}
		slices.Sort(want)
		settled(c, want, want...)
		c.Close(old[1])
		c.Propose("1")
		c.Agree(2)
	})
}

// TestRemovedLeaderHandsOver: it transfers its leadership. Elections by timeout are off, so there
// would be no other leader.
func TestRemovedLeaderHandsOver(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.NoElections
		c := testbed.Start(t, o)
		c.AwaitConnections()
		c.Propose("0")
		c.Agree(1)
		leader := c.Leader()
		if _, err := leader.ChangeMembership(t.Context(), engine.Remove(leader.NodeID())); err != nil {
			t.Fatal(err)
		}
		rest := c.Others(leader.NodeID())
		next := c.LeaderAmong(rest)
		if _, err := next.Propose(t.Context(), []byte("1")); err != nil {
			t.Error(err)
		}
		settled(c, rest, rest...)
		_, err := leader.Propose(t.Context(), nil)
		if _, ok := errors.AsType[*engine.NotLeaderError](err); !ok {
			t.Errorf("the removed leader answers %v", err)
		}
		c.Close(leader.NodeID())
		c.Agree(2)
	})
}
