package writes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// poolCallsMin is how many calls a new pool runs at a time, as its documentation promises.
const poolCallsMin = 819

func (p pooled) isolateFollower() {
	p.Cables.Part([]engine.NodeID{p.follower.NodeID()}, p.Others(p.follower.NodeID()))
}

// start is like [pooled.begin] for a call without a deadline, which ends when it is canceled.
func (p pooled) start(data string) (done <-chan error, cancel func()) {
	ctx, cancel := context.WithCancel(p.t.Context())
	result := make(chan error, 1)
	go func() { result <- testbed.Err(p.pool.Do(ctx, []byte(data))) }()
	synctest.Wait()
	return result, cancel
}

// fill starts calls that run or wait until the test ends. The follower must be isolated.
func (p pooled) fill(calls int) {
	var running sync.WaitGroup
	for range calls {
		running.Go(func() { _, _ = p.pool.Do(p.t.Context(), nil) })
	}
	p.t.Cleanup(running.Wait)
	synctest.Wait()
}

// leftAtRefusal makes a call that a full pool must refuse, and returns the time that it had left.
func (p pooled) leftAtRefusal(timeout time.Duration) time.Duration {
	p.t.Helper()
	deadline := time.Now().Add(timeout)
	err := p.do("refused", timeout, engine.FateNotDone)
	if !errors.Is(err, engine.ErrBusy) || !errors.Is(err, context.DeadlineExceeded) {
		p.t.Errorf("got %v, want ErrBusy and a missed deadline", err)
	}
	return time.Until(deadline)
}

// Close shows which calls have begun: it refuses those that still wait, and lets the others finish.
func TestPoolServesWaitingCallsInOrder(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		site.Burst(poolSize, writeThrough(p.pool)).Wait() // opens the sessions
		p.isolateFollower()
		_, cancelFirst := p.start("runs")
		_, cancelSecond := p.start("runs too")
		p.fill(poolCallsMin - 2)

		oldest, _ := p.start("oldest")
		canceled, cancel := p.start("canceled")
		older, _ := p.start("older")
		newer, _ := p.start("newer")
		cancel()
		if err := <-canceled; engine.FateOf(err) != engine.FateNotDone {
			t.Errorf("a call that was canceled while it waited: got %v, want it not done", err)
		}
		cancelFirst()
		synctest.Wait()
		newest, _ := p.start("newest")
		cancelSecond()
		synctest.Wait()

		closed := make(chan error, 1)
		go func() { closed <- p.pool.Close(t.Context()) }()
		synctest.Wait()
		p.Cables.Heal()
		for name, done := range map[string]<-chan error{"oldest": oldest, "older": older, "Close": closed} {
			if err := <-done; err != nil {
				t.Errorf("%s: got %v, want success", name, err)
			}
		}
		for name, done := range map[string]<-chan error{"newer": newer, "newest": newest} {
			err := <-done
			if !errors.Is(err, engine.ErrStopped) || engine.FateOf(err) != engine.FateNotDone {
				t.Errorf("%s: got %v, want it not done because the pool was closed", name, err)
			}
			if p.Machines[p.leader.NodeID()].Holds(name) {
				t.Errorf("%s was refused, but took effect", name)
			}
		}
	})
}

// leavingContext calls onLeave when its caller first asks why it has ended.
type leavingContext struct {
	context.Context
	onLeave func()
}

func (c leavingContext) Err() error {
	err := c.Context.Err()
	if err != nil {
		c.onLeave()
	}
	return err
}

// A canceled call asks its context for the error after it has stopped waiting, but before it leaves
// the queue. If the pool grants it capacity at that moment, it must still release that.
func TestPoolReleasesALateGrant(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		site.Burst(poolSize, writeThrough(p.pool)).Wait() // opens the sessions
		p.isolateFollower()
		running, cancelRunning := p.start("runs")
		p.fill(poolCallsMin - 1)

		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(time.Millisecond, cancel)
		granted := false
		grant := sync.OnceFunc(func() {
			cancelRunning()
			<-running // which has passed its capacity to the only waiting call
			granted = true
		})
		_, err := p.pool.Do(leavingContext{ctx, grant}, []byte("leaves"))
		if !errors.Is(err, context.Canceled) || engine.FateOf(err) != engine.FateNotDone {
			t.Errorf("got %v, want it canceled and not done", err)
		}
		if !granted {
			t.Fatal("the call left without asking its context for the error")
		}

		p.Cables.Heal()
		closeCtx, cancelClose := context.WithTimeout(t.Context(), time.Minute)
		defer cancelClose()
		if err := p.pool.Close(closeCtx); err != nil {
			t.Errorf("the pool still counts the call that has left: %v", err)
		}
	})
}

// A refusal makes later calls keep an eighth of their time. That ends after four timeouts even if
// the queue never empties, and the refusal of a much less patient call doesn't begin it.
func TestPoolRefusesEarlierOnlyAfterRecentRefusals(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		const timeout = 2 * time.Second
		const usual, overloaded = 125 * time.Millisecond, timeout / 8
		p.isolateFollower()
		p.fill(poolCallsMin + 1)
		p.leftAtRefusal(timeout / 4)
		// The sixth call is the first to begin more than four timeouts after the refusals began.
		for i, want := range []time.Duration{usual, overloaded, overloaded, overloaded, overloaded, usual} {
			if left := p.leftAtRefusal(timeout); left != want {
				t.Errorf("call %d was refused with %v left, want %v", i+1, left, want)
			}
		}
	})
}

func TestPoolLetsACallWaitForHalfOfItsTime(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		p.isolateFollower()
		time.AfterFunc(time.Second, p.Cables.Heal)
		p.do("takes over a second", time.Minute, engine.FateDone)
		p.isolateFollower()
		p.fill(poolCallsMin)
		const timeout = 400 * time.Millisecond
		if left := p.leftAtRefusal(timeout); left != timeout/2 {
			t.Errorf("refused with %v left, want half of %v", left, timeout)
		}
	})
}

func TestPoolCloseCanBeRepeatedAfterAFailure(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		p.do("opens", time.Minute, engine.FateDone)
		p.isolateFollower()
		// The deadline falls between two attempts. One that began at the deadline could get through
		// the healed cables, and add a second entry that closes the session.
		soon, cancel := context.WithTimeout(t.Context(), 9*poolRoundTrip)
		defer cancel()
		if err := p.pool.Close(soon); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("Close without a quorum: got %v, want a missed deadline", err)
		}
		p.Cables.Heal()
		for range 2 {
			if err := p.pool.Close(t.Context()); err != nil {
				t.Errorf("Close with a quorum: %v", err)
			}
		}
		p.wantEntries(3) // open, write, close
	})
}

// hookedMirror is a [mirror] that calls a hook before it applies an entry.
type hookedMirror struct {
	mirror
	before func(data []byte)
}

func (m hookedMirror) Apply(entries []engine.Entry, results []engine.Result) error {
	for _, e := range entries {
		m.before(e.Data)
	}
	return m.mirror.Apply(entries, results)
}

// startHookedPool returns a pool with an open session, on a follower. Each node calls beforeApply
// for every later write.
func startHookedPool(t *testing.T, adjust func(*engine.Config), beforeApply func(engine.NodeID, []byte)) pooled {
	const opens = "opens"
	c := testbed.Start(t, testbed.Options{
		Nodes: 3, Memory: true, Cables: true, Away: poolRoundTrip,
		Machine: func(id engine.NodeID) (engine.StateMachine, *testbed.Register) {
			m := hookedMirror{mirror{testbed.NewRegister()}, func(data []byte) {
				if string(data) != opens {
					beforeApply(id, data)
				}
			}}
			return m, m.Register
		},
		Adjust: func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			cfg.SessionsMax, cfg.ForwardTimeout = poolSessionsMax, time.Second
			adjust(cfg)
		},
	})
	c.AwaitConnections()
	leader, follower := c.Follower()
	p := pooled{Cluster: c, t: t, leader: leader, follower: follower, pool: engine.NewSessionPool(follower)}
	p.do(opens, time.Minute, engine.FateDone)
	c.AwaitApplied()
	return p
}

// beginWithoutLeader returns once the first attempt at a write has failed without effect, because
// the follower is isolated and knows no leader.
func (p pooled) beginWithoutLeader(data string, want engine.Fate) <-chan error {
	p.isolateFollower()
	// A plain write waits for a leader until ForwardTimeout, as an attempt of the pool does.
	attemptIsNotSent := func() bool {
		_, err := p.follower.Submit(p.t.Context(), engine.Proposal{Forward: true})
		return engine.FateOf(err) == engine.FateNotDone
	}
	// The follower would still send to its last leader. A message that is on its way undoes
	// ForgetLeader, so it may take several calls.
	testbed.Until(p.t, "the follower to forget its leader", func() bool {
		return p.follower.ForgetLeader() == nil && attemptIsNotSent()
	})
	done := p.begin(data, want)
	if !attemptIsNotSent() {
		p.t.Fatal("the follower sent a write although it knows no leader")
	}
	synctest.Wait()
	return done
}

func TestPoolRepeatsARefusedWriteAfterAnEviction(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		p.do("opens", time.Minute, engine.FateDone)
		done := p.beginWithoutLeader(payment, engine.FateDone)
		p.evictAll()
		p.Cables.Heal()
		<-done
		p.Once(3)
	})
}

// The first attempt has no effect. It is a retry that takes effect, and whose answer is lost.
func TestPoolRemembersAnUnansweredRetryAtAnEviction(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		var p pooled
		applied := make(chan struct{})
		loseAnswer := sync.OnceFunc(func() {
			p.isolateFollower()
			close(applied)
		})
		p = startHookedPool(t, func(*engine.Config) {}, func(_ engine.NodeID, data []byte) {
			if string(data) == payment {
				loseAnswer()
			}
		})
		done := p.beginWithoutLeader(payment, engine.FateUnknown)
		p.Cables.Heal()
		<-applied
		p.evictAll()
		p.Cables.Heal()
		if err := <-done; !errors.As(err, new(*engine.SessionExpiredError)) {
			t.Errorf("got %v, want the eviction as the cause", err)
		}
		p.Once(2)
	})
}

// To recover a result, a node that lags must catch up by a read. CallsMax has counted the call
// already, and must not refuse that read.
func TestPoolRecoversADroppedResultAtCallsMax(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		const resultBytesMax = 100
		var p pooled
		catchUp := make(chan struct{})
		p = startHookedPool(t, func(cfg *engine.Config) {
			cfg.SessionsMax = 2 // so the pool has a single session
			cfg.SessionBytesMax = resultBytesMax
			cfg.CallsMax = 2
		}, func(id engine.NodeID, _ []byte) {
			if id == p.follower.NodeID() {
				<-catchUp
			}
		})

		// The second result pushes the first one out of the session, and both answers are lost.
		data := bytes.Repeat([]byte("a"), resultBytesMax*2/3)
		done := make(chan error, 1)
		go func() {
			result, err := p.pool.Do(t.Context(), data)
			if err == nil && !bytes.Equal(result.Data, data) {
				err = fmt.Errorf("the result %q", result.Data)
			}
			done <- err
		}()
		synctest.Wait()
		second, cancelSecond := p.start(string(bytes.ToUpper(data)))
		p.isolateFollower()
		p.Machines[p.leader.NodeID()].Await(t, 3)

		// A read that lasts until the node has caught up takes the place of the second one.
		cancelSecond()
		<-second
		var waiting sync.WaitGroup
		waiting.Go(func() { _, _ = p.follower.EnsureLinearizable(t.Context()) })
		t.Cleanup(waiting.Wait)
		synctest.Wait()
		soon, cancel := context.WithTimeout(t.Context(), poolRoundTrip)
		defer cancel()
		if _, err := p.follower.ReadIndex(soon); !errors.Is(err, engine.ErrBusy) {
			t.Errorf("a third call: got %v, want ErrBusy", err)
		}

		// The follower applies nothing until long after the leader has answered the retry.
		p.Cables.Heal()
		time.AfterFunc(3*time.Second, func() { close(catchUp) })
		if err := <-done; err != nil {
			t.Errorf("got %v, want the call's own result", err)
		}
		<-catchUp
		p.Once(3)
	})
}
