package admin

import (
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
)

// TestPlans: what a change does to a cluster of three voters and a learner, of which some may be
// silent.
func TestPlans(t *testing.T) {
	add := func(n NewMember) Change { return Change{Add: []NewMember{n}} }
	for _, c := range []struct {
		name   string
		change Change
		silent []engine.NodeID
		edits  int
		says   string
	}{
		{"nothing", Change{}, nil, 0, "want nodes to add or remove"},
		{"a new voter", add(NewMember{ID: 5, Address: "e:1"}), nil, 1, ""},
		{"the learner", add(NewMember{ID: 4, Address: "d:1"}), nil, 1, ""},
		{"the learner, at another address", add(NewMember{ID: 4, Address: "x:1"}), nil, 1, ""},
		{"a voter again", add(NewMember{ID: 3, Address: "c:1"}), nil, 1, ""},
		{"a voter as a learner", add(NewMember{ID: 3, Address: "c:1", Learner: true}), nil, 0, "is already a voter"},
		{"a voter at another address", add(NewMember{ID: 3, Address: "x:1"}), nil, 0, "node 3 is already a voter at c:1"},
		{"a voter at the address of another member", add(NewMember{ID: 5, Address: "c:1"}), nil, 0, "node 3 is a member at c:1: replace it with node 5"},
		{"a replacement at the same address", add(NewMember{ID: 5, Address: "c:1", Replaces: "c:1"}), nil, 2, ""},
		{"the same again", add(NewMember{ID: 3, Address: "c:1", Replaces: "c:1"}), nil, 0, ""},
		{"a node and its successor, by their address", Change{Remove: []string{"d:1"}}, nil, 2, ""},
		{"no address", add(NewMember{ID: 5}), nil, 0, "want an ID from 1 and the address"},
		{"one that is gone", Change{Remove: []string{"9"}}, nil, 0, ""},
		{"one by its address", Change{Remove: []string{"c:1"}}, nil, 1, ""},
		{"one twice", Change{Remove: []string{"c:1", "3"}}, nil, 1, ""},
		{"a voter beside a silent one", Change{Remove: []string{"2"}}, []engine.NodeID{3}, 0, "the voters [3] don't answer"},
		{"the same, forced", Change{Remove: []string{"2"}, Force: true}, []engine.NodeID{3}, 1, ""},
		{"the silent one", Change{Remove: []string{"3"}}, []engine.NodeID{3}, 1, ""},
		{"a learner beside a silent voter", Change{Remove: []string{"4"}}, []engine.NodeID{3}, 1, ""},
		{"a replacement", add(NewMember{ID: 5, Address: "e:1", Replaces: "3"}), []engine.NodeID{3}, 2, ""},
		{"a replacement beside a silent voter", add(NewMember{ID: 5, Address: "e:1", Replaces: "2"}), []engine.NodeID{3}, 2, ""},
		{"a replacement that is made", add(NewMember{ID: 3, Address: "c:1", Replaces: "9"}), nil, 0, ""},
		{"a learner's replacement that is made", add(NewMember{ID: 4, Address: "d:1", Replaces: "9"}), nil, 0, ""},
		{"a replacement that is made, at another address", add(NewMember{ID: 3, Address: "x:1", Replaces: "9"}), nil, 0, "9 is not a member"},
		{"a replacement by another voter", add(NewMember{ID: 2, Address: "b:1", Replaces: "3"}), nil, 0, "node 2 is already a member, so replacing node 3 with it would shrink the cluster"},
		{"a learner's by a voter", add(NewMember{ID: 2, Address: "b:1", Replaces: "4"}), nil, 0, "would shrink the cluster"},
		{"a voter's by the learner that catches up", add(NewMember{ID: 4, Address: "d:1", Replaces: "3"}), nil, 2, ""},
		{"a voter as a witness", add(NewMember{ID: 3, Address: "c:1", Witness: true}), nil, 0, "node 3 is already a member, with witness false"},
		{"a replacement of nobody", add(NewMember{ID: 5, Address: "e:1", Replaces: "9"}), nil, 0, "9 is not a member, so node 5 can't replace it; members are 1 at a:1, 2 at b:1"},
		{"itself", add(NewMember{ID: 3, Address: "e:1", Replaces: "3"}), nil, 0, "node 3 can't replace itself"},
	} {
		m := engine.Metrics{}
		m.Membership.Membership = engine.NewMembership(engine.Node{ID: 1, Address: "a:1"}, engine.Node{ID: 2, Address: "b:1"}, engine.Node{ID: 3, Address: "c:1"})
		m.Membership.Nodes = append(m.Membership.Nodes, engine.Node{ID: 4, Address: "d:1"})
		if strings.HasPrefix(c.name, "a node and its successor") {
			m.Membership.Nodes = append(m.Membership.Nodes, engine.Node{ID: 6, Address: "d:1"})
		}
		for _, id := range c.silent {
			m.Peers = append(m.Peers, engine.PeerMetrics{Node: id, Silent: time.Minute, Match: 1})
		}
		edits, err := c.change.edits(&m)
		if c.says == "" && err != nil || c.says != "" && (err == nil || !strings.Contains(err.Error(), c.says)) {
			t.Errorf("%s: %v, want an error that says %q, or none", c.name, err, c.says)
		}
		if err == nil && len(edits) != c.edits {
			t.Errorf("%s: %d edits, want %d", c.name, len(edits), c.edits)
		}
	}
}
