package membership

import (
	"context"
	"errors"
	"slices"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestCloseHandsOver: elections by timeout are off, so there is a next leader only because the
// closed one transferred its leadership. Callers get their result, or the name of the next leader.
func TestCloseHandsOver(t *testing.T) {
	t.Parallel()
	eachNetwork(t, func(t *testing.T, o testbed.Options) {
		o.Nodes, o.Adjust = 5, func(cfg *engine.Config) { testbed.NoElections(cfg); cfg.CloseTimeout = cfg.ElectionTimeoutMin }
		c := testbed.Start(t, o)
		c.AwaitConnections()
		load := startLoad(c, 8)
		answered := engine.When("an answer of all others", func(m engine.Metrics) bool { // of those alone that are left and have answered it can elect another one
			return !slices.ContainsFunc(m.Peers, func(p engine.PeerMetrics) bool { return c.Nodes[p.Node] != nil && p.Match == 0 })
		})
		for range 2 {
			load.await(load.count() + 50)
			leader := c.Leader()
			if _, err := leader.Wait(t.Context(), answered); err != nil {
				t.Fatal(err)
			}
			c.Close(leader.NodeID())
		}
		load.await(load.count() + 50)
		load.stop()
		load.check()
		if len(load.unknown) > 0 {
			t.Errorf("of %d puts %d had an unknown fate; a leader that hands over knows", load.count(), len(load.unknown))
		}
	})
}

// TestClosingAClusterTakesNoTimeout: all nodes are closed one after the other, leaders first. The
// last ones can't transfer their leadership, and don't wait.
func TestClosingAClusterTakesNoTimeout(t *testing.T) {
	for _, voters := range []int{1, 2, 3, 5} {
		testbed.Watched(t, func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: voters, Memory: true})
			c.Propose("x")
			c.Agree(1)
			c.AwaitAcks(c.Leader())
			began := time.Now()
			for left := voters; left > 0; left-- {
				next := c.Others()[0]
				for id, n := range c.Nodes {
					if n.Metrics().Role == engine.RoleLeader {
						next = id
					}
				}
				c.Close(next)
			}
			if took := time.Since(began); took >= time.Second {
				t.Errorf("%d nodes took %v to close, want less than an election timeout", voters, took)
			}
		})
	}
}

// TestCloseWhileTheNextLeaderIsAwaited: CloseTimeout limits the wait, and callers learn the known
// outcome.
func TestCloseWhileTheNextLeaderIsAwaited(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
			testbed.NoElections(cfg)
			cfg.CloseTimeout = 300 * time.Millisecond
		}})
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		c.AwaitAcks(leader)
		c.Cables.Silent.Store(true)
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
		fate := make(chan error, 1)
		if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("y")}, func(_ engine.Result, err error) { fate <- err }); err != nil {
			t.Fatal(err)
		}
		began := time.Now()
		c.Close(leader.NodeID())
		if took := time.Since(began); took != 300*time.Millisecond {
			t.Errorf("Close took %v, want its timeout of 300ms", took)
		}
		var unknown *engine.UnknownError
		if err := <-fate; !errors.As(err, &unknown) || !errors.Is(err, engine.ErrStopped) {
			t.Errorf("the entry was answered with %v, want an UnknownError", err)
		}
	})
}
