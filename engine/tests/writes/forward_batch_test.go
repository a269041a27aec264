package writes

import (
	"context"
	"errors"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

const (
	crowdSize      = 64
	leaderBytesMax = 50_000
)

// crowdAtFollower makes concurrent blocking calls at a follower that has measured a high rate.
type crowdAtFollower struct {
	*slowCluster
}

// together makes a call for each member of the crowd, and returns the errors.
func (c crowdAtFollower) together(timeout func(i int) time.Duration, size func(i int) int) []error {
	errs := make([]error, crowdSize)
	var calls sync.WaitGroup
	for i := range errs {
		calls.Go(func() {
			p := engine.Proposal{Data: padded(i, size(i)), Forward: true}
			errs[i] = site.Submit(c.follower, p).Timeout(timeout(i))(c.t.Context())
		})
	}
	calls.Wait()
	return errs
}

func all[T any](value T) func(int) T { return func(int) T { return value } }

// alternating gives one value to the even members of a crowd, and another to the odd ones.
func alternating[T any](values ...T) func(int) T { return func(i int) T { return values[i%2] } }

func (c crowdAtFollower) wantAll(errs []error, want func(i int, err error) bool) {
	c.t.Helper()
	for i, err := range errs {
		if !want(i, err) {
			c.t.Fatalf("call %d returned %v", i, err)
		}
	}
}

func succeeded(_ int, err error) bool { return err == nil }

// stallLeader leaves no room in the leader's window for a time.
func (c crowdAtFollower) stallLeader(d time.Duration) {
	c.costs[c.leader.NodeID()].Pause(d + time.Second)
	for range 4 {
		if err := c.leader.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, leaderBytesMax)}, func(engine.Result, error) {}); err != nil {
			c.t.Fatal(err)
		}
	}
	time.Sleep(time.Second) // the window shrinks
}

func (c crowdAtFollower) concurrent() {
	began := time.Now()
	c.wantAll(c.together(all(time.Second), all(10)), succeeded)
	batches, _ := c.Cables.Count(c.follower.NodeID(), codec.MessageForwardBatch)
	if took := time.Since(began); took > 10*time.Millisecond || batches == 0 {
		c.t.Errorf("the calls took %v, and %d batches were sent", took, batches)
	}
}

func (c crowdAtFollower) ownApplyHangs() {
	c.costs[c.follower.NodeID()].Pause(5 * time.Second)
	for range 3 {
		c.wantAll(c.together(all(time.Second), all(10)), succeeded)
	}
}

func (c crowdAtFollower) callbackHangs() {
	release := make(chan struct{})
	defer close(release)
	err := c.follower.SubmitAsync(c.t.Context(), engine.Proposal{Data: []byte("x"), Forward: true}, func(engine.Result, error) { <-release })
	c.wantAll(append(c.together(all(time.Second), all(10)), err), succeeded)
}

func (c crowdAtFollower) memoryIsFull() {
	c.wantAll(c.together(all(5*time.Second), all(leaderBytesMax)), succeeded)
}

func (c crowdAtFollower) othersAreTooLarge() {
	c.wantAll(c.together(all(time.Second), alternating(10, leaderBytesMax+1)), func(i int, err error) bool {
		return errors.Is(err, alternating(nil, engine.ErrTooLarge)(i))
	})
	if n := c.leader.Metrics().Refused.TooLarge; n != crowdSize/2 {
		c.t.Errorf("the leader counts %d refusals, want %d", n, crowdSize/2)
	}
}

func (c crowdAtFollower) neverSent() {
	c.Site.Machine(c.follower.NodeID()).Link.Cut()
	synctest.Wait()
	began := time.Now()
	c.wantAll(c.together(all(100*time.Millisecond), all(10)), func(_ int, err error) bool {
		return engine.FateOf(err) == engine.FateNotDone && time.Since(began) <= 100*time.Millisecond
	})
}

// refusedInTime: the calls whose deadline comes after the stall neither delay the refusal of the
// others, nor share it.
func (c crowdAtFollower) refusedInTime() {
	for _, longer := range []time.Duration{1200 * time.Millisecond, time.Minute} {
		c.stallLeader(1100 * time.Millisecond)
		c.wantAll(c.together(alternating(time.Second, longer), all(10)), func(i int, err error) bool {
			return alternating(errors.As(err, new(*engine.OverloadError)), err == nil)(i)
		})
	}
}

// TestBlockingCallsAtAFollower lists what they keep, whether or not they share a batch.
func TestBlockingCallsAtAFollower(t *testing.T) {
	t.Parallel()
	for name, situation := range map[string]func(crowdAtFollower){
		"concurrent": crowdAtFollower.concurrent, "own Apply hangs": crowdAtFollower.ownApplyHangs,
		"a callback hangs": crowdAtFollower.callbackHangs, "memory is full": crowdAtFollower.memoryIsFull,
		"others are too large": crowdAtFollower.othersAreTooLarge, "never sent": crowdAtFollower.neverSent,
		"refused in time": crowdAtFollower.refusedInTime,
	} {
		t.Run(name, func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) {
				var c crowdAtFollower
				c.slowCluster = startSlowCluster(t, func(cfg *engine.Config) {
					cfg.IntakeBytesMax, cfg.ForwardBytesMax = 1<<20, 1<<20
					if cfg.NodeID == 1 {
						cfg.ProposalBytesMax = leaderBytesMax
					}
				})
				for _, m := range c.costs {
					m.Cost(0)
				}
				for range 60 {
					c.wantAll(c.together(all(time.Second), all(800)), succeeded)
				}
				situation(c)
				time.Sleep(5 * time.Second)
			})
		})
	}
}
