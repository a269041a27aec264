package writes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// beginWait calls WaitApplied with a timeout of a minute, and checks that it blocks.
func beginWait(t *testing.T, r *engine.Raft, index engine.Index) <-chan error {
	t.Helper()
	done := make(chan error, 1)
	go func() {
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		err := r.WaitApplied(ctx, index)
		if err == nil && ctx.Err() != nil {
			err = errors.New("only the deadline woke the call")
		}
		done <- err
	}()
	if synctest.Wait(); len(done) > 0 {
		t.Fatalf("returned %v before index %d was applied", <-done, index)
	}
	return done
}

func TestWaitAppliedShowsOwnWrites(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		o, costs := testbed.CostlyMachines(testbed.Options{Nodes: 3, Memory: true, Away: poolRoundTrip})
		c := testbed.Start(t, o)
		_, follower := c.Follower()
		costs[follower.NodeID()].CallCost(poolRoundTrip)
		pool := engine.NewSessionPool(follower)
		var clients sync.WaitGroup
		for client := range 20 {
			clients.Go(func() {
				for i := range 10 {
					data, id := fmt.Sprint(client, i), engine.NodeID(1+(client+i)%3)
					result, err := pool.Do(t.Context(), []byte(data))
					err = errors.Join(err, c.Nodes[id].WaitApplied(t.Context(), result.LogID.Index))
					if err != nil || !c.Machines[id].Holds(data) {
						t.Errorf("node %d lacks write %s; error: %v", id, data, err)
					}
				}
			})
		}
		clients.Wait()
	})
}

func TestWaitAppliedEndsWithASnapshot(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		o, _ := testbed.Kept(testbed.Options{Nodes: 3, Cables: true, Adjust: testbed.Still})
		c := testbed.Start(t, o)
		leader, away := c.LeaveBehind(10)
		c.Cables.Part([]engine.NodeID{away}, c.Others(away))
		c.Open(away)
		done := beginWait(t, c.Nodes[away], c.Nodes[leader].Metrics().Snapshots.Purged.Index)
		c.Cables.Heal()
		if err := <-done; err != nil || c.Machines[away].Len() != 10 {
			t.Errorf("got %v and %d writes, want all 10", err, c.Machines[away].Len())
		}
	})
}

func TestWaitAppliedErrors(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
		applied := c.Propose("first").LogID.Index
		c.AwaitApplied()
		leader, follower := c.Follower()
		const never = 1000

		err := <-beginWait(t, follower, never)
		if lag, is := errors.AsType[*engine.LagError](err); !is || lag.Index != never || !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("after the deadline: got %v, want a LagError", err)
		}

		done := beginWait(t, follower, never)
		c.Change(engine.Remove(follower.NodeID()))
		if err := <-done; !errors.As(err, new(*engine.RemovedError)) {
			t.Errorf("after the removal: got %v, want a RemovedError", err)
		}

		done = beginWait(t, leader, never)
		c.Close(leader.NodeID())
		if err := <-done; !errors.Is(err, engine.ErrStopped) {
			t.Errorf("after Close: got %v, want ErrStopped", err)
		}

		if err := errors.Join(leader.WaitApplied(t.Context(), applied), follower.WaitApplied(t.Context(), applied)); err != nil {
			t.Errorf("an index that is applied: %v", err)
		}
	})
}

func TestWaitAppliedOnAWitness(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.WithWitness(testbed.Options{Nodes: 3, Memory: true}))
		if err := c.Nodes[3].WaitApplied(t.Context(), c.Propose("x").LogID.Index); !errors.Is(err, engine.ErrNoState) {
			t.Errorf("got %v, want ErrNoState", err)
		}
	})
}

// Barriers never reach the state machine, and a new leader wakes all waiting calls.
func TestWaitAppliedReturnsExactlyAtItsIndex(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
		first := c.Propose("first").LogID.Index + 1
		old, r := c.Follower()
		waits := map[engine.Index]<-chan error{}
		for i := range engine.Index(40) {
			waits[first+i] = beginWait(t, r, first+i)
		}
		if err := old.TransferLeadership(t.Context(), r.NodeID()); err != nil {
			t.Fatal(err)
		}
		for len(waits) > 0 {
			at, err := r.Barrier(t.Context())
			if err != nil {
				t.Fatal(err)
			}
			synctest.Wait()
			for index, done := range waits {
				returned := len(done) > 0
				if returned != (index <= at.Index) || (returned && <-done != nil) {
					t.Fatalf("at index %d, the wait for %d is early, late or has failed", at.Index, index)
				}
				if returned {
					delete(waits, index)
				}
			}
		}
	})
}

// hookedContext runs a function just before a call begins to wait.
type hookedContext struct {
	context.Context
	beforeWait func()
}

func (c hookedContext) Done() <-chan struct{} {
	c.beforeWait()
	return c.Context.Done()
}

func TestWaitAppliedSucceedsIfItsContextEndsAtTheSameMoment(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 1, Memory: true})
		for range 30 { // select chooses at random
			next := c.Propose("x").LogID.Index + 1
			ctx, cancel := context.WithCancel(t.Context())
			both := sync.OnceFunc(func() {
				c.Propose("y")
				cancel()
			})
			if err := c.Leader().WaitApplied(hookedContext{ctx, both}, next); err != nil {
				t.Fatal(err)
			}
		}
	})
}
