package membership

import (
	"errors"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestLevelOfACluster: it is 6 for the first write, and outlasts a change of the membership and a
// restart from a snapshot. ProtocolLevel 6 holds nothing back.
func TestLevelOfACluster(t *testing.T) { testbed.Virtually(t, testLevelOfACluster) }

func testLevelOfACluster(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Machine: testbed.KeptMachine, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		if cfg.NodeID == 3 {
			cfg.ProtocolLevel = 6
		}
	}})
	wantLevel6 := func(when string) {
		if got, want := c.Nodes[3].Metrics().Levels, (engine.Levels{Node: 6, Cluster: 6}); got != want {
			t.Fatalf("%s, the levels are %+v, want %+v", when, got, want)
		}
	}
	c.Propose("before")
	c.Agree(1)
	wantLevel6("after the first write")

	preferred := c.Node(1)
	preferred.Priority = 1
	c.Change(engine.SetNode(preferred))
	c.Propose("after")
	c.Agree(2)
	c.Purge(3)
	c.Close(3)
	c.Open(3)
	wantLevel6("after a restart")
}

// outdateNode2 makes that node announce the level of an older version.
func outdateNode2(from codec.NodeID, p *codec.Packet) {
	if from != 2 || !control.Is(&p.Message) {
		return
	}
	if a, is := control.Decode(p).(control.Announce); is {
		a.Level = codec.LevelMin - 1
		_, *p = control.Encode(control.GroupOf(&p.Message), p.Node, a)
	}
}

// TestNodeBelowTheLevelIsNotAdded: it could not read the membership.
func TestNodeBelowTheLevelIsNotAdded(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 1, Cables: true})
		c.Cables.Rewrite.Store(new(outdateNode2))
		_, err := c.Leader().ChangeMembership(t.Context(), engine.AddVoter(c.Add(2)))
		refused, is := errors.AsType[*engine.LevelError](err)
		if !is || *refused != (engine.LevelError{Node: 2, Level: 5, Required: 6}) {
			t.Fatalf("got %v, want a LevelError for node 2", err)
		}
		if m := c.Leader().Membership(); engine.FateOf(err) != engine.FateNotDone || m.IsVoter(2) {
			t.Errorf("the outcome is %v, and the membership %+v", engine.FateOf(err), m)
		}
	})
}
