package engine_test

import (
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// largeResults answers each command with 4 KiB.
type largeResults struct{ *testbed.Register }

func (m largeResults) Apply(entries []engine.Entry, results []engine.Result) error {
	err := m.Register.Apply(entries, results)
	for i := range results {
		results[i].Data = make([]byte, 4<<10)
	}
	return err
}

func TestOnlyForwardedResultsLimitAPool(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Machine: func(engine.NodeID) (engine.StateMachine, *testbed.Register) {
			m := largeResults{testbed.NewRegister()}
			return m, m.Register
		}})
		leader, follower := c.Follower()
		for r, want := range map[*engine.Raft]bool{leader: false, follower: true} {
			pool := engine.NewSessionPool(r)
			if _, err := pool.Do(t.Context(), []byte("x")); err != nil {
				t.Fatal(err)
			}
			if counted := pool.MeanResultBytes() > 0; counted != want {
				t.Errorf("forwarded is %t, but counted is %t", want, counted)
			}
		}
	})
}
