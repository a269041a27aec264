package engine_test

import (
	"sync"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// gatherWrites makes rounds of writes, each of which arrives while the loop is held up. It returns
// what the loop saw of the last round.
func gatherWrites(t *testing.T, r *engine.Raft, rounds, writers int) (waiting host.Proposals, hasYielded bool) {
	for range rounds {
		arrived := make(chan struct{})
		r.Mailbox().RunAfterRound(func() {
			<-arrived
			waiting, hasYielded = r.Yielding()
		})
		synctest.Wait()
		var calls sync.WaitGroup
		for range writers {
			calls.Go(func() {
				if _, err := r.Submit(t.Context(), engine.Proposal{Data: []byte("x"), Forward: true}); err != nil {
					t.Error(err)
				}
			})
		}
		synctest.Wait()
		close(arrived)
		calls.Wait()
	}
	return waiting, hasYielded
}

func TestLoopYieldsOnlyToSeveralCallers(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
		c.Propose("first")
		c.AwaitApplied()
		leader, follower := c.Follower()
		for _, r := range []*engine.Raft{leader, follower} {
			leads := r == leader
			if p, _ := gatherWrites(t, r, 70, 1); p != (host.Proposals{}) {
				t.Errorf("leads=%t: the loop yields to a single caller: %+v", leads, p)
			}
			p, hasYielded := gatherWrites(t, r, 4, 20)
			if (p.Intake > 0) != leads || (p.Forwarded > 0) == leads || !hasYielded {
				t.Errorf("leads=%t: the loop sees %+v of 20 callers; it has yielded: %t", leads, p, hasYielded)
			}
		}
	})
}
