package consensus

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/codec"
)

func incarnated() *codec.Membership {
	m := testMembership(one, 3)
	for i := range m.Nodes {
		m.Nodes[i].Incarnation = codec.Incarnation{byte(i + 1)}
	}
	return m
}

// A change that omits a member's incarnation keeps it, and can't change it.
func TestChangeKeepsIncarnations(t *testing.T) {
	l := leading(t, nil)
	if out := l.step(Input{Kind: InputChange, Membership: incarnated()}); out.Refused {
		t.Fatal(out.Reason)
	}
	l.flush()
	l.ack(2, codec.StatusOK, l.last())
	want(t, "commit", l.c.commit, l.last().Index)
	other := incarnated()
	other.Nodes[1].Incarnation = codec.Incarnation{9}
	out := l.step(Input{Kind: InputChange, Membership: other})
	want(t, "another disk is refused", errors.Is(out.Reason, ErrMembership), true)
	silent := testMembership(one, 3)
	silent.Nodes[0].Priority = 5
	if out := l.step(Input{Kind: InputChange, Membership: silent}); out.Refused {
		t.Fatal(out.Reason)
	}
	for i, n := range l.c.Membership().Nodes {
		want(t, "disk", n.Incarnation, incarnated().Nodes[i].Incarnation)
	}
}

// Promoting both learners would allow a write quorum of witnesses only, so just one is promoted.
func TestOneIsPromotedWhereAllCannotBe(t *testing.T) {
	m := configsAmong(3, codec.MajorityConfig(1))
	for i := range m.Nodes[1:] {
		m.Nodes[i+1].Witness, m.Nodes[i+1].Promote = true, true
	}
	l := open(t, 1, logOf(codec.Vote{}, m))
	l.lead()
	for range 4 {
		l.flush()
		for _, peer := range []codec.NodeID{2, 3} {
			l.ack(peer, codec.StatusOK, first)
			l.ack(peer, codec.StatusOK, l.last())
		}
		l.wait(testHeartbeat)
	}
	want(t, "transient", l.c.Membership().Transient, false)
	want(t, "voters", len(l.c.Membership().Configs[0].Voters), 2)
}

// An earlier version may have imported quorums that no change could bring about.
func TestLevelRisesWhateverTheQuorums(t *testing.T) {
	have := testMembership(several, 3)
	have.Nodes[1].Witness, have.Nodes[2].Witness = true, true
	raised := have.Clone()
	raised.Level = codec.LevelMin
	want(t, "error for the level alone", checkChange(have, &raised), nil)

	raised.Nodes = append(raised.Nodes, codec.Node{ID: 4, Promote: true})
	if err := checkChange(have, &raised); err == nil {
		t.Error("a change of the members is not checked")
	}
}
