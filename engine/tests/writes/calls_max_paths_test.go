package writes

import (
	"context"
	"errors"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// isFull reports whether CallsMax refuses a call now. It never waits.
func isFull(t *testing.T, r *engine.Raft) bool {
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	return errors.Is(testbed.Err(r.ReadIndex(ended)), engine.ErrBusy)
}

func TestCallHoldsItsPermitUntilItEnds(t *testing.T) {
	withOneCall(t, func(t *testing.T, c *testbed.Cluster) {
		leader, follower := c.Follower()
		for _, r := range []*engine.Raft{leader, follower} {
			var ctx context.Context
			calls, _ := callsWithContext(t, r, func() context.Context { return ctx })
			for name, call := range calls {
				for _, timeout := range []time.Duration{0, poolRoundTrip / 2, time.Minute} {
					var cancel context.CancelFunc
					ctx, cancel = context.WithTimeout(t.Context(), timeout)
					done := make(chan error, 1)
					go func() { done <- call() }()
					if synctest.Wait(); len(done) == 0 && !isFull(t, r) {
						t.Errorf("%s waits without being counted", name)
					}
					err := <-done
					if cancel(); isFull(t, r) {
						t.Fatalf("%s still counts after it has returned %v", name, err)
					}
				}
			}
		}
	})
}

func TestRejectedCallKeepsNoPermit(t *testing.T) {
	withOneCall(t, func(t *testing.T, c *testbed.Cluster) {
		_, r := c.Follower()
		ctx, pool := t.Context(), engine.NewSessionPool(r)
		calls, session := blockingCalls(t, r)
		if err := errors.Join(session.Close(ctx), pool.Close(ctx)); err != nil {
			t.Fatal(err)
		}
		for name, call := range map[string]func() error{
			"Do in a closed session":      calls["Session.Do"],
			"Propose in a closed session": calls["Submit in a session"],

			"closed pool":     func() error { return testbed.Err(pool.Do(ctx, nil)) },
			"unknown session": func() error { return testbed.Err(r.ProposeOnce(ctx, session.ID(), 1, nil)) },
			"serial alone":    func() error { return testbed.Err(r.Submit(ctx, engine.Proposal{Serial: 1})) },
			"failed read":     func() error { return r.LeaseRead(ctx, func() error { return errors.ErrUnsupported }) },
		} {
			if err := call(); err == nil || isFull(t, r) {
				t.Fatalf("%s: got %v, want an error and room for the next call", name, err)
			}
		}
	})
}

// A refusal says that a command had no effect, which is certain only before its first attempt.
func TestCallsMaxRefusesOnlyTheFirstAttemptAtASerial(t *testing.T) {
	withOneCall(t, func(t *testing.T, c *testbed.Cluster) {
		_, r := c.Follower()
		_, s := blockingCalls(t, r)
		isRefused := func(serial uint64) bool {
			return errors.Is(testbed.Err(s.Retry(t.Context(), serial, nil)), engine.ErrBusy)
		}
		done := make(chan error)
		go func() { done <- testbed.Err(r.Submit(t.Context(), engine.Proposal{Data: nil, Session: s})) }()
		if synctest.Wait(); isRefused(1) {
			t.Error("a command in flight was refused")
		}
		if err := <-done; err != nil {
			t.Fatal(err)
		}
		defer occupy(t, r)()
		if isRefused(1) {
			t.Error("an applied command was refused")
		}
		if serial, err := s.Reserve(); err != nil || !isRefused(serial) {
			t.Errorf("a reserved command was not refused; Reserve returned %v", err)
		}
	})
}

func TestLeaseReadCountsOnlyIfItWaitsAndThenOnce(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		o, costs := testbed.CostlyMachines(testbed.Options{Nodes: 3, Memory: true, Adjust: allowOneCall})
		c, ctx := testbed.Start(t, o), t.Context()
		c.Propose("first")
		leader, follower := c.Follower()
		testbed.AwaitLease(t, leader)
		synctest.Wait()
		var counted bool
		if err := leader.LeaseRead(ctx, func() error { counted = isFull(t, leader); return nil }); err != nil || counted {
			t.Errorf("with a lease: got %v, and counted is %t", err, counted)
		}

		// The read waits for Apply, and then loses its lease.
		costs[leader.NodeID()].Pause(time.Second)
		if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(engine.Result, error) {}); err != nil {
			t.Fatal(err)
		}
		<-time.After(100 * time.Millisecond)
		reads := 0
		err := leader.LeaseRead(ctx, func() error {
			if reads++; reads == 1 {
				return leader.TransferLeadership(ctx, follower.NodeID())
			}
			return nil
		})
		if err != nil || reads != 2 || isFull(t, leader) {
			t.Errorf("got %v after %d reads, want two reads and room for the next call", err, reads)
		}
	})
}

func TestCallsMaxSparesExport(t *testing.T) {
	withOneCall(t, func(t *testing.T, c *testbed.Cluster) {
		_, r := c.Follower()
		defer occupy(t, r)()
		if _, err := r.Export(t.Context(), filepath.Join(t.TempDir(), "export")); err != nil {
			t.Error(err)
		}
	})
}

func TestCallsMaxSparesTheHealthCheckOfAWitness(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Away: poolRoundTrip, Adjust: func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			cfg.Witness, cfg.CallsMax = cfg.NodeID == 3, 1
		}})
		c.AwaitConnections()
		c.Propose("first")
		witness, done := c.Nodes[3], make(chan error)
		go func() { done <- testbed.Err(witness.ReadIndex(t.Context())) }()
		if synctest.Wait(); !isFull(t, witness) {
			t.Error("the read is not counted")
		}
		if err := errors.Join(witness.Ready(t.Context()), <-done); err != nil {
			t.Error(err)
		}
	})
}

func TestCallsMaxSparesTheRemovalOfAGroup(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		h := testbed.StartHostsWith(t, allowOneCall, 1)
		h.Initialize(1)
		h.Write(0, 1, "first")
		h.Lead(0, 1)
		defer occupy(t, h.Rafts[1][1])()
		if err := h.Hosts[1].Remove(h.Context(), 1); err == nil || errors.Is(err, engine.ErrBusy) {
			t.Errorf("got %v, want an error that says that the host is still a member", err)
		}
	})
}
