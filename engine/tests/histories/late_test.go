package histories

import (
	"context"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// TestEndedSessionStaysEnded: a read is final once a session has ended. So an attempt of
// OpenSession that arrives late must not bring the session back, and admit the commands behind it.
func TestEndedSessionStaysEnded(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		ctx := t.Context()
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
		c.AwaitApplied()
		leader, follower := c.Follower()
		other := c.Nodes[c.Others(leader.NodeID(), follower.NodeID())[0]]

		// The first attempt stays on its way, and the next leader answers the second.
		deliver := c.Cables.Delay(follower.NodeID(), leader.NodeID())
		var s *engine.Session
		opened := make(chan error, 1)
		// Goroutine: opens the session; ends with ctx, and is awaited below.
		go func() {
			var err error
			s, err = follower.OpenSession(ctx, engine.Forwarding())
			opened <- err
		}()
		synctest.Wait()
		must(t, leader.TransferLeadership(ctx, other.NodeID()))
		must(t, <-opened)

		// The first leader returns, so the command follows the first attempt on the same stream.
		must(t, other.TransferLeadership(ctx, leader.NodeID()))
		must(t, errOf(follower.Wait(ctx, engine.LeaderIs(leader.NodeID()))))
		soon, cancel := context.WithTimeout(ctx, electionTimeout)
		defer cancel()
		if _, err := follower.Submit(soon, engine.Proposal{Data: []byte("late"), Session: s}); engine.FateOf(err) != engine.FateUnknown {
			t.Fatalf("the delayed command returned %v, want an unknown outcome", err)
		}
		resumed, err := engine.ResumeSession(leader, s.State())
		must(t, err)
		must(t, resumed.Close(ctx))

		// This write is on the same stream too, so the leader handles the late packets before it.
		deliver()
		must(t, errOf(follower.Submit(ctx, engine.Proposal{Data: []byte("last"), Forward: true})))
		if c.Machines[leader.NodeID()].Holds("late") {
			t.Error("a command took effect after its session was closed")
		}
	})
}

// TestUnansweredOpensEvictNobody: the leader applies a follower's attempts to open a session, but
// its answers get lost. Those attempts must not fill the table, in one outage or over many.
func TestUnansweredOpensEvictNobody(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		const forwardTimeout, attempts = 50 * time.Millisecond, 4
		ctx := t.Context()
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			cfg.ForwardTimeout = forwardTimeout
			cfg.HeartbeatInterval = forwardTimeout // the pause between attempts
			cfg.SessionsMax = 2
		}})
		c.AwaitApplied()
		leader, follower := c.Follower()
		bystander, err := leader.OpenSession(ctx)
		must(t, err)

		for outage := range 3 {
			c.AwaitApplied()
			before, err := leader.Barrier(ctx)
			must(t, err)
			c.Cables.CutOneWay(leader.NodeID(), follower.NodeID())
			time.AfterFunc(attempts*2*forwardTimeout, c.Cables.Heal)
			s, err := follower.OpenSession(ctx, engine.Forwarding())
			must(t, err)

			result, err := bystander.Do(ctx, []byte(fmt.Sprint("after outage ", outage)))
			if err != nil {
				t.Fatalf("after outage %d, another client's session returned %v", outage, err)
			}
			if got := result.LogID.Index - before.Index - 1; got < attempts {
				t.Fatalf("the leader applied %d attempts, want at least %d", got, attempts)
			}
			must(t, errOf(s.Do(ctx, []byte(fmt.Sprint("opened in outage ", outage)))))
			must(t, s.Close(ctx))
		}
	})
}
