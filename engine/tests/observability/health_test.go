package observability

import (
	"context"
	"errors"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// ready calls Ready with this much of the test's time.
func ready(t *testing.T, r *engine.Raft, within time.Duration) error {
	t.Helper()
	ctx, cancel := context.WithTimeout(t.Context(), within)
	defer cancel()
	return r.Ready(ctx)
}

// wantHealth fails unless Ready returns, or wraps, the expected error, and Alive returns nil.
func wantHealth(t *testing.T, state string, r *engine.Raft, is error, as any) {
	t.Helper()
	switch err := ready(t, r, 5*time.Second); {
	case is != nil && !errors.Is(err, is), as != nil && !errors.As(err, as), is == nil && as == nil && err != nil:
		t.Errorf("%s: ready says %v, want %v, %T", state, err, is, as)
	default:
		t.Logf("%s: ready says %v", state, err)
	}
	if err := r.Alive(t.Context()); err != nil {
		t.Errorf("%s: alive says %v", state, err)
	}
}

// TestHealthThroughALife: from a new node to one that has ended.
func TestHealthThroughALife(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		o := testbed.WithWitness(testbed.Options{Nodes: 3, Memory: true})
		c := testbed.Start(t, o)
		c.Propose("x")
		for id, node := range c.Nodes {
			wantHealth(t, map[bool]string{true: "witness", false: "voter"}[id == 3], node, nil, nil)
		}
		fourth := c.Add(4)
		wantHealth(t, "new", c.Nodes[4], engine.ErrNotMember, nil)
		if _, err := c.Leader().ChangeMembership(t.Context(), engine.AddLearner(fourth)); err != nil {
			t.Fatal(err)
		}
		c.AwaitMembership(4, "itself in it", func(m engine.EffectiveMembership) bool { _, in := m.Node(4); return in })
		wantHealth(t, "learner", c.Nodes[4], nil, nil)

		if _, err := c.Leader().ChangeMembership(t.Context(), engine.Remove(4)); err != nil {
			t.Fatal(err)
		}
		testbed.Until(t, "the removed node to miss its leader", func() bool { return !c.Nodes[4].Metrics().LeaderHeard })
		wantHealth(t, "removed, which nobody tells it", c.Nodes[4], nil, new(*engine.QuorumError))

		leader := c.Leader().NodeID()
		last := 3 - leader
		c.Close(3)
		c.Close(leader)
		node := c.Nodes[last]
		testbed.Until(t, "the last one to miss its leader", func() bool { return !node.Metrics().LeaderHeard })
		if err := ready(t, node, time.Second); !errors.As(err, new(*engine.QuorumError)) && !errors.As(err, new(*engine.NotLeaderError)) {
			t.Errorf("without a quorum: ready says %v, want a QuorumError or a NotLeaderError", err)
		}
		if err := node.Alive(t.Context()); err != nil {
			t.Errorf("without a quorum: alive says %v", err)
		}

		c.Close(last)
		for what, err := range map[string]error{"ready": ready(t, node, time.Second), "alive": node.Alive(t.Context())} {
			if !errors.Is(err, engine.ErrStopped) {
				t.Errorf("a closed node: %s says %v, want ErrStopped", what, err)
			}
		}
	})
}

// TestHealthWithoutAnAnswer: the leader is known but silent.
func TestHealthWithoutAnAnswer(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
		leader := c.Leader().NodeID()
		follower := c.Others(leader)[0]
		c.Cables.Part([]codec.NodeID{follower}, c.Others(follower))
		var quorum *engine.QuorumError
		if err := ready(t, c.Nodes[follower], 100*time.Millisecond); !errors.As(err, &quorum) || quorum.Leader != leader {
			t.Errorf("a follower that is cut off says %v, want a QuorumError with leader %d", err, leader)
		}
	})
}

// TestHealthOfADiskThatHangs: the node is alive, since a restart repairs no disk.
func TestHealthOfADiskThatHangs(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.OnSlowDisks(testbed.Options{Nodes: 3}))
		follower := c.Others(c.Leader().NodeID())[0]
		c.Disk(follower).Stall()
		c.Propose("x")
		node := c.Nodes[follower]
		testbed.Until(t, "a stall", func() bool { return node.Metrics().DiskWaits >= c.Configs[follower].ElectionTimeoutMin })
		wantHealth(t, "disk that hangs", node, nil, new(*engine.DiskStallError))
	})
}

// TestHealthOfAStateMachine: one that is behind, and one that fails and stops its node.
func TestHealthOfAStateMachine(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		held := make(chan error)
		c := testbed.New(t, testbed.Options{Memory: true, Machine: func(codec.NodeID) (engine.StateMachine, *testbed.Register) {
			return &testbed.Blob{Applying: func(engine.Entry) error { return <-held }}, testbed.NewRegister()
		}})
		only := c.Add(1)
		r := c.Nodes[1]
		delete(c.Nodes, 1) // it fails, which is no failure of the test
		if err := r.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, only)); err != nil {
			t.Fatal(err)
		}
		if _, err := r.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(engine.Result, error) {}); err != nil {
			t.Fatal(err)
		}
		if _, err := r.Wait(t.Context(), engine.CommittedAtLeast(r.Metrics().Last.Index)); err != nil {
			t.Fatal(err)
		}
		wantHealth(t, "state machine that is behind", r, nil, new(*engine.LagError))
		held <- errors.New("out of order")
		<-r.Done()
		for what, err := range map[string]error{"ready": ready(t, r, time.Second), "alive": r.Alive(t.Context())} {
			if !errors.Is(err, engine.ErrStopped) || !strings.Contains(err.Error(), "out of order") {
				t.Errorf("a node that failed: %s says %v, want ErrStopped and why", what, err)
			}
		}
	})
}
