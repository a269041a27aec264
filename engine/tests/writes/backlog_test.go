package writes

import (
	"bytes"
	"context"
	"errors"
	"runtime"
	"strconv"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// backlog is three seconds of accepted writes, most of which wait for admission.
type backlog struct {
	answers  sync.WaitGroup
	answered chan struct{} // gets a token for each answer
	failed   atomic.Int64
}

const backlogEntries = 3 * capacity

func startBacklog(t *testing.T, leader *engine.Raft, bulk bool) *backlog {
	t.Helper()
	b := &backlog{answered: make(chan struct{}, backlogEntries)}
	for range backlogEntries {
		b.answers.Add(1)
		err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 1000), Bulk: bulk}, func(_ engine.Result, err error) {
			if err != nil {
				b.failed.Add(1)
			}
			b.answered <- struct{}{}
			b.answers.Done()
		})
		if err != nil {
			t.Fatal(err)
		}
	}
	for range capacity { // about a second
		<-b.answered
	}
	if leader.Metrics().Admission.DeferredBytes == 0 {
		t.Fatal("no write waits for admission")
	}
	return b
}

func TestEveryCallFollowsEarlierAsynchronousWrites(t *testing.T) {
	t.Parallel()
	eachCompression(t, func(t *testing.T, m mode) {
		c, _ := startCostly(t, m.options())
		leader, ctx := c.Leader(), t.Context()
		session, written := testbed.OpenSession(t, leader), 0
		for name, call := range map[string]func() (engine.Result, error){
			"Propose": func() (engine.Result, error) { return leader.Propose(ctx, nil) },
			"IfLeader": func() (engine.Result, error) {
				return leader.Submit(ctx, engine.Proposal{Data: nil, IfLeader: leader.Metrics().Vote.Leader})
			},
			"Session.Do": func() (engine.Result, error) { return session.Do(ctx, nil) },
			"ProposeBatch": func() (engine.Result, error) {
				results, err := leader.ProposeBatch(ctx, [][]byte{nil})
				return append(results, engine.Result{})[0], err
			},
		} {
			startBacklog(t, leader, false)
			written += backlogEntries + 1
			if result, err := call(); err != nil || string(result.Data) != strconv.Itoa(written) {
				t.Errorf("%s became entry %s, %v; want %d", name, result.Data, err, written)
			}
		}
	})
}

func TestRestoreFollowsBulkWrites(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, _ := startCostly(t, testbed.Options{})
		b := startBacklog(t, c.Leader(), true)
		if _, err := c.Leader().Restore(t.Context(), bytes.NewReader(testbed.ForeignState(t, "restored"))); err != nil {
			t.Fatal(err)
		}
		b.answers.Wait()
		if n := c.Machines[c.Leader().NodeID()].Len(); n != 1 {
			t.Errorf("the state has %d entries, want only the restored one", n)
		}
	})
}

func TestCommittedDoesNotWaitForTheStateMachine(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, _ := startCostly(t, testbed.Options{Away: time.Millisecond})
		leader, began := c.Leader(), time.Now()
		var calls sync.WaitGroup
		var last atomic.Int64
		p := engine.Proposal{Data: make([]byte, 1000), Committed: func(engine.LogID) { last.Store(int64(time.Since(began))) }}
		for range backlogEntries {
			calls.Go(func() {
				if _, err := leader.Submit(t.Context(), p); err != nil {
					t.Error(err)
				}
			})
		}
		if calls.Wait(); time.Duration(last.Load()) > 10*time.Millisecond {
			t.Errorf("the last commit was reported after %v, want a few round trips", time.Duration(last.Load()))
		}
	})
}

// failsLater is a state machine that fails once the channel is closed.
type failsLater chan struct{}

func (fail failsLater) Apply([]engine.Entry, []engine.Result) error {
	<-fail
	return errors.New("the database is damaged")
}

func TestFailureAnswersEveryWaitingCall(t *testing.T) {
	t.Parallel()
	eachCompression(t, func(t *testing.T, m mode) {
		fail := make(failsLater)
		r := testbed.OpenAlone(t, fail, func(cfg *engine.Config) {
			m.adjust(cfg)
			cfg.IntakeBytesMax, cfg.UnappliedBytesMax = 1<<20, 1<<20
		})
		var calls sync.WaitGroup
		answer := func(_ engine.Result, err error) {
			if err == nil {
				t.Error("a write succeeded")
			}
			calls.Done()
		}
		for i := range 200 {
			calls.Add(2)
			go func() { answer(r.Propose(context.Background(), make([]byte, 1000))) }()
			synctest.Wait()
			ctx := []context.Context{context.Background(), t.Context()}[i%2]
			if err := r.SubmitAsync(ctx, engine.Proposal{Data: make([]byte, 64<<10), Bulk: i%3 == 0}, answer); err != nil {
				calls.Done()
			}
		}
		close(fail)
		calls.Wait()
	})
}

func TestSubmitAsyncLeavesWithItsContext(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, _ := startCostly(t, testbed.Options{})
		leader := c.Leader()
		startBacklog(t, leader, false)
		ctx, cancel := context.WithCancel(t.Context())
		time.AfterFunc(100*time.Millisecond, cancel)
		began := time.Now()
		err := submitAsyncTo(leader)(ctx, []byte("left"))
		if took := time.Since(began); !errors.Is(err, context.Canceled) || engine.FateOf(err) != engine.FateNotDone || took > time.Second/2 {
			t.Errorf("after %v the callback got %v, want the context's error before the backlog ends", took, err)
		}
		if c.Propose("last"); c.Machines[leader.NodeID()].Holds("left") {
			t.Error("the write was applied")
		}
		for _, p := range []engine.Proposal{{Forward: true, Bulk: true}, {Serial: 1}, {Forward: true, Committed: func(engine.LogID) {}}} {
			if err := leader.SubmitAsync(t.Context(), p, func(engine.Result, error) {}); !errors.As(err, new(*engine.ArgumentError)) {
				t.Errorf("SubmitAsync(%+v) returned %v, want an ArgumentError", p, err)
			}
		}
	})
}

// TestCallbacksThatEndTheirGoroutine: each does so, as t.Fatal would, both with a result and with
// an error.
func TestCallbacksThatEndTheirGoroutine(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c, _ := startCostly(t, testbed.Options{})
		leader := c.Leader()
		var answers sync.WaitGroup
		for range backlogEntries {
			answers.Add(1)
			err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 1000)}, func(engine.Result, error) {
				answers.Done()
				runtime.Goexit()
			})

			if err != nil {
				t.Fatal(err)
			}
		}
		answers.Wait()
		delete(c.Nodes, leader.NodeID())
		if err := leader.Close(); !errors.As(err, new(*engine.StateMachineError)) {
			t.Errorf("the node ended with %v, want a StateMachineError", err)
		}
	})
}
