package writes

import (
	"context"
	"errors"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestOpenSessionWaitsForALeader with Forwarding, until its context ends. Without it, the error
// names the leader.
func TestOpenSessionWaitsForALeader(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := patient(t)
		if _, err := r.OpenSession(t.Context()); !errors.As(err, new(*engine.NotLeaderError)) {
			t.Errorf("without Forwarding: %v", err)
		}
		const waitTimeout = 55 * time.Minute
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		defer cancel()
		began := time.Now()
		_, err := r.OpenSession(ctx, engine.Forwarding())
		if !errors.Is(err, context.DeadlineExceeded) || engine.FateOf(err) != engine.FateNotDone || !strings.Contains(err.Error(), "knows of no leader") {
			t.Errorf("got %v, want the context's error, that nothing was done, and why", err)
		}
		if waited := time.Since(began); waited != waitTimeout {
			t.Errorf("it waited for %v, want %v", waited, waitTimeout)
		}
		opened := make(chan error, 1)
		go func() {
			s, err := r.OpenSession(t.Context(), engine.Forwarding())
			if err == nil {
				_, err = s.Do(t.Context(), []byte("x"))
			}
			opened <- err
		}()
		synctest.Wait() // the first attempt has failed
		m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1, Address: "1"})
		if err := r.Initialize(t.Context(), m); err != nil {
			t.Fatal(err)
		}
		if err := <-opened; err != nil {
			t.Error(err)
		}
	})
}

// TestRemovedNodeEndsASessionsAttempts: calls don't wait for a leader on a node that will never
// have one.
func TestRemovedNodeEndsASessionsAttempts(t *testing.T) {
	testbed.Virtually(t, testRemovedNodeEndsASessionsAttempts)
}

func testRemovedNodeEndsASessionsAttempts(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true})
	c.AwaitConnections()
	leader := c.Leader()
	gone := c.Nodes[c.Others(leader.NodeID())[0]]
	if _, err := leader.ChangeMembership(t.Context(), engine.Remove(gone.NodeID())); err != nil {
		t.Fatal(err)
	}
	testbed.Until(t, "the node to know that it was removed", func() bool {
		_, err := gone.WaitLeader(t.Context())
		return errors.As(err, new(*engine.RemovedError))
	})
	if _, err := gone.OpenSession(t.Context(), engine.Forwarding()); !errors.As(err, new(*engine.RemovedError)) {
		t.Errorf("OpenSession: %v", err)
	}
	if _, err := testbed.Resume(t, gone, engine.SessionState{ID: 3, Next: 1}, engine.Forwarding()).Do(t.Context(), nil); !errors.As(err, new(*engine.RemovedError)) {
		t.Errorf("Do: %v", err)
	}
}

// TestForwardTimeoutEndsOneAttempt: a session's command waits for the next leader for as long as
// its context allows.
func TestForwardTimeoutEndsOneAttempt(t *testing.T) {
	testbed.Virtually(t, testForwardTimeoutEndsOneAttempt)
}

func testForwardTimeoutEndsOneAttempt(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		cfg.ForwardTimeout = 20 * time.Millisecond // much less than an election takes
		cfg.NoTransferOnClose = true
	}})
	c.AwaitConnections()
	leader, follower := c.Follower()
	s, err := follower.OpenSession(t.Context(), engine.Forwarding())
	if err != nil {
		t.Fatal(err)
	}
	c.Close(leader.NodeID())
	if _, err := s.Do(t.Context(), []byte("a")); err != nil {
		t.Error(err)
	}
}
