package membership

import (
	"context"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestHungLeaderStepsAsideWhileOthersRead: reads send heartbeats, which must not postpone the
// leader's checks between heartbeats.
func TestHungLeaderStepsAsideWhileOthersRead(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		hangs := map[codec.NodeID]*atomic.Pointer[chan struct{}]{1: {}, 2: {}, 3: {}}
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: testbed.ShortTimeouts, Machine: func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
			r := testbed.NewRegister()
			return hangingMachine{r, hangs[id]}, r
		}})
		leader, follower := c.Follower()
		hang := make(chan struct{})
		defer close(hang)
		hangs[leader.NodeID()].Store(&hang)
		if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(engine.Result, error) {}); err != nil {
			t.Fatal(err)
		}
		for range 4000 { // 20 s
			_, _ = follower.EnsureLinearizable(t.Context())
			if leader.Metrics().Role != consensus.Leader {
				return
			}
			time.Sleep(5 * time.Millisecond)
		}
		t.Error("the leader's state machine has hung for 20 s, and it leads still")
	})
}
