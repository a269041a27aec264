package observability

import (
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestTimesOfEveryRole: followers report the times of their disk and state machine, too, and each
// sync at most once.
func TestTimesOfEveryRole(t *testing.T) { testbed.Virtually(t, testTimesOfEveryRole) }

func testTimesOfEveryRole(t *testing.T) {
	type told struct{ syncs, applies atomic.Int64 }
	var nodes [4]told
	c := testbed.Start(t, testbed.Options{Nodes: 3, SyncTime: time.Millisecond, Adjust: func(cfg *engine.Config) {
		n := &nodes[cfg.NodeID]
		cfg.SyncTime = func(d time.Duration) {
			if d <= 0 {
				t.Errorf("a sync took %v", d)
			}
			n.syncs.Add(1)
		}
		cfg.ApplyTime = func(time.Duration) { n.applies.Add(1) }
	}})
	const puts = 20
	for range puts {
		c.Propose("x")
	}
	c.Agree(puts)
	for id, node := range c.Nodes {
		n := &nodes[id]
		testbed.Until(t, "a sync and a call of Apply on each", func() bool { return n.syncs.Load() > 0 && n.applies.Load() > 0 })
		if syncs, stats := n.syncs.Load(), node.Metrics().WAL; syncs > stats.Batches {
			t.Errorf("node %d told of %d syncs, of %d group commits", id, syncs, stats.Batches)
		}
	}
}
