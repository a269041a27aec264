package member

import (
	"testing"

	"github.com/millrace/millrace/engine"
)

// TestNewestLeader: an isolated node's claim to lead is ignored if others follow a newer leader.
func TestNewestLeader(t *testing.T) {
	leads := func(term engine.Term, id engine.NodeID) *Status {
		return &Status{Term: term, Leader: id, Role: engine.RoleLeader}
	}
	follows := func(term engine.Term, id engine.NodeID) *Status { return &Status{Term: term, Leader: id} }
	for _, c := range []struct {
		heard []*Status
		want  engine.NodeID
	}{
		{[]*Status{nil, nil, nil}, 0},
		{[]*Status{leads(4, 1), nil, nil}, 1},
		{[]*Status{leads(4, 1), nil, follows(5, 2)}, 0},
		{[]*Status{leads(4, 1), leads(5, 2), follows(5, 2)}, 2},
		{[]*Status{leads(5, 1), leads(5, 2), follows(5, 1)}, 2},
		{[]*Status{nil, follows(5, 1), follows(5, 1)}, 0},
		{[]*Status{{Term: 9}, leads(5, 2), follows(5, 2)}, 2}, // the first one campaigns
	} {
		if got := engine.NodeID(leaderIndex(c.heard) + 1); got != c.want {
			t.Errorf("%+v: %d, want %d", c.heard, got, c.want)
		}
	}
}
