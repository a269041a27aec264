package writes

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/session"
	"github.com/millrace/millrace/internal/site"
)

const (
	poolSize        = 2
	poolSessionsMax = 5*poolSize + 1
	poolRoundTrip   = 10 * time.Millisecond
)

// pooled is a cluster with a small pool on a follower.
type pooled struct {
	*testbed.Cluster
	t                *testing.T
	leader, follower *engine.Raft
	pool             *engine.SessionPool
	first            engine.Index
}

func withPool(t *testing.T, test func(*testing.T, pooled)) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Away: poolRoundTrip, Adjust: func(cfg *engine.Config) {
			testbed.LongTimeouts(cfg)
			testbed.NoRecords(cfg)
			cfg.SessionsMax, cfg.ForwardTimeout = poolSessionsMax, time.Second
		}})
		c.AwaitConnections()
		c.AwaitApplied()
		first := c.Propose("first").LogID.Index
		c.AwaitApplied()
		leader, follower := c.Follower()
		test(t, pooled{c, t, leader, follower, engine.NewSessionPool(follower), first})
	})
}

func (p pooled) do(data string, timeout time.Duration, want engine.Fate) error {
	p.t.Helper()
	ctx, cancel := context.WithTimeout(p.t.Context(), timeout)
	defer cancel()
	_, err := p.pool.Do(ctx, []byte(data))
	if engine.FateOf(err) != want {
		p.t.Errorf("write %q: got %v, want the outcome %q", data, err, want)
	}
	return err
}

// begin returns once a write has been sent.
func (p pooled) begin(data string, want engine.Fate) <-chan error {
	done := make(chan error, 1)
	go func() { done <- p.do(data, time.Minute, want) }()
	synctest.Wait()
	return done
}

func (p pooled) evictAll() {
	for range poolSessionsMax {
		testbed.OpenSession(p.t, p.leader)
	}
}

// wantEntries checks the number of the pool's entries: its writes, and one for each session that
// it opened or closed.
func (p pooled) wantEntries(want engine.Index) {
	p.t.Helper()
	if got := p.Propose("last").LogID.Index - p.first - 1; got != want {
		p.t.Errorf("the pool wrote %d entries, want %d", got, want)
	}
}

func TestPoolGivesUpAbandonedCommands(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		p.do("opens", time.Minute, engine.FateDone)
		err := p.do("abandoned", poolRoundTrip, engine.FateUnknown)
		if !errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*engine.OpenCommandError)) {
			t.Errorf("got %v, want the deadline and no open command", err)
		}
		for i := range session.WindowMax + 1 {
			p.do(fmt.Sprint(i), time.Minute, engine.FateDone)
		}
		p.Once(session.WindowMax + 4)
		p.wantEntries(session.WindowMax + 4) // one session
	})
}

func TestPoolKeepsItsBoundWhenCallersLeave(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		for range 10 {
			p.do("leaves before a session is open", poolRoundTrip/10, engine.FateNotDone)
		}
		calls := site.Burst(20, func(ctx context.Context) error { return testbed.Err(p.pool.Do(ctx, []byte("x"))) }).Wait()
		if failed := calls.Failed(); len(failed) > 0 {
			t.Error(failed)
		}
		p.Agree(21)
		p.wantEntries(20 + poolSize)
	})
}

func TestPoolReplacesEvictedSessions(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		for i := range 2 * poolSize {
			p.do(fmt.Sprint(i), time.Minute, engine.FateDone)
			p.evictAll()
		}
		p.Once(1 + 2*poolSize)
	})
}

func TestPoolRetriesOnlyInTheSameSession(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		loseAnswer := func(data string, want engine.Fate, meanwhile func()) error {
			done := p.begin(data, want)
			p.Cables.Part([]engine.NodeID{p.follower.NodeID()}, p.Others(p.follower.NodeID()))
			testbed.Until(t, "the write", func() bool { return p.Machines[p.leader.NodeID()].Holds(data) })
			synctest.Wait()
			meanwhile()
			p.Cables.Heal()
			return <-done
		}
		p.do("opens", time.Minute, engine.FateDone)
		loseAnswer("retried", engine.FateDone, func() {})
		if err := loseAnswer("evicted", engine.FateUnknown, p.evictAll); !errors.As(err, new(*engine.SessionExpiredError)) {
			t.Errorf("got %v, want the eviction as the cause", err)
		}
		p.do("later", time.Minute, engine.FateDone)
		p.Once(5)
	})
}

func TestPoolCloseWaitsForWrites(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		p.do("opens", time.Minute, engine.FateDone)
		done := p.begin("under way", engine.FateDone)
		soon, cancel := context.WithTimeout(t.Context(), poolRoundTrip)
		defer cancel()
		if err := p.pool.Close(soon); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("got %v, want Close to wait", err)
		}
		if err := p.do("late", time.Minute, engine.FateNotDone); !errors.Is(err, engine.ErrStopped) {
			t.Errorf("got %v, want ErrStopped", err)
		}
		if failed := site.Burst(2, p.pool.Close).Wait().Failed(); len(failed) > 0 {
			t.Error(failed)
		}
		<-done
		p.wantEntries(4) // open, two writes, close
	})
}

func TestPoolCallsWithoutASessionEndAsNotDone(t *testing.T) {
	for name, stop := range map[string]func(pooled){
		"node closes": func(p pooled) { p.Close(p.follower.NodeID()) },
		"pool closes": func(p pooled) { _ = p.pool.Close(p.t.Context()) },
	} {
		t.Run(name, func(t *testing.T) {
			withPool(t, func(t *testing.T, p pooled) {
				p.Cables.Part([]engine.NodeID{p.follower.NodeID()}, p.Others(p.follower.NodeID()))
				var calls []<-chan error
				for range 2 * poolSize {
					calls = append(calls, p.begin("x", engine.FateNotDone))
				}
				stop(p)
				for _, done := range calls {
					if err := <-done; !errors.Is(err, engine.ErrStopped) {
						t.Errorf("got %v, want ErrStopped", err)
					}
				}
			})
		})
	}
}

func TestPoolAddsNoAllocation(t *testing.T) { testbed.Watched(t, testPoolAddsNoAllocation) }

func testPoolAddsNoAllocation(t *testing.T) {
	node := testbed.OpenAlone(t, &site.Counter{Cost: &site.Cost{}}, testbed.LongTimeouts)
	data := []byte("x")
	// The least of many writes leaves out the node's occasional allocations.
	count := func(do func(context.Context, []byte) (engine.Result, error)) float64 {
		write := func() {
			if _, err := do(t.Context(), data); err != nil {
				t.Fatal(err)
			}
		}
		least := testing.AllocsPerRun(1, write)
		for range 200 {
			least = min(least, testing.AllocsPerRun(1, write))
		}
		return least
	}
	if plain, pooled := count(testbed.OpenSession(t, node).Do), count(engine.NewSessionPool(node).Do); pooled > plain {
		t.Errorf("%v allocations for a write in a pool, %v in a session", pooled, plain)
	}
}
