package membership

import (
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestLevelOfACluster: one node with ProtocolLevel 5 keeps the cluster's level down. Without the
// setting the level rises, outlasts a change of the membership and a restart, and keeps such a node
// out.
func TestLevelOfACluster(t *testing.T) { testbed.Virtually(t, testLevelOfACluster) }

func testLevelOfACluster(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Machine: testbed.KeptMachine, Adjust: func(cfg *engine.Config) {
		testbed.ManualSnapshots(cfg)
		cfg.EntryTime = time.Second
		if cfg.NodeID == 3 {
			cfg.ProtocolLevel = 5
		}
	}})
	c.Propose("before")
	if got, want := c.Nodes[3].Metrics().Levels, (engine.Levels{Node: 5, Cluster: 1}); got != want {
		t.Fatalf("the levels are %+v, want %+v", got, want)
	}

	restricted := c.Configs[3]
	lifted := restricted
	lifted.ProtocolLevel = 0
	c.Close(3)
	c.Configs[3] = lifted
	c.Open(3)
	c.AwaitMembership(3, "level 6", func(m engine.EffectiveMembership) bool { return m.Committed && m.Level == 6 })
	preferred := c.Node(1)
	preferred.Priority = 1
	c.Change(engine.SetNode(preferred))
	c.Propose("after")
	c.Agree(2)
	c.Purge(3)
	c.Close(3)

	_, err := engine.Open(testbed.PlaceAlone(t, restricted), &testbed.KeptRegister{})
	var refused *engine.LevelError
	if !errors.As(err, &refused) || *refused != (engine.LevelError{Node: 3, Level: 5, Required: 6}) {
		t.Errorf("a node of level 5 opens with %v", err)
	}
}
