package snapshots

import (
	"bytes"
	"context"
	"io"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestLeavingLeaderNeedsPeerThatIsBehind: a leader that removes itself during a restore can take no
// snapshot for the voter that both need. The other voter keeps the state, so the one that is behind
// may get the log first.
func TestLeavingLeaderNeedsPeerThatIsBehind(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		o, _ := adopting(testbed.Options{Nodes: 3, Adjust: testbed.ManualSnapshots})
		c := testbed.Start(t, o)
		leader, _, away := leaveBehindBoth(c)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		// Restore reads only once its first entry is committed.
		leave := testbed.ReaderFunc(func([]byte) (int, error) {
			c.AwaitApplied()
			var removal sync.WaitGroup
			before := c.Nodes[leader].Metrics().Last
			removal.Go(func() {
				if _, err := c.Nodes[leader].ChangeMembership(ctx, engine.Remove(leader)); err != nil {
					t.Errorf("the leader can't leave: %v", err)
				}
			})
			testbed.Until(t, "the joint membership", func() bool { return c.Nodes[leader].Metrics().Last != before })
			c.Open(away)
			removal.Wait()
			return 0, io.EOF
		})
		if _, err := c.Nodes[leader].Restore(ctx, io.MultiReader(leave, bytes.NewReader(testbed.ForeignState(t, "restored")))); err == nil {
			t.Fatal("a node that has left completes a restore")
		}
		testbed.Until(t, "the peer to get the state", func() bool { return c.Machines[away].Len() == 5 })
	})
}
