package writes

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
)

// countSessions opens a session, and returns a function that checks that no later one is left. The
// function fills the table, so one session too many evicts the first.
func (p pooled) countSessions() (wantNoneAdded func()) {
	oldest := testbed.OpenSession(p.t, p.leader)
	return func() {
		p.t.Helper()
		for range poolSessionsMax - 1 {
			testbed.OpenSession(p.t, p.leader)
		}
		if _, err := oldest.Do(p.t.Context(), nil); err != nil {
			p.t.Errorf("the pool left a session, which has evicted another: %v", err)
		}
	}
}

func TestPoolClosesSessionsThatItWasOpening(t *testing.T) {
	for _, where := range []string{"leader", "follower"} {
		t.Run(where, func(t *testing.T) {
			withPool(t, func(t *testing.T, p pooled) {
				node := p.follower
				if where == "leader" {
					node = p.leader
				}
				wantNoneAdded := p.countSessions()
				// Close comes at each stage of opening a session.
				for timeout := poolRoundTrip / 4; timeout < 3*poolRoundTrip; timeout += poolRoundTrip / 4 {
					pool := engine.NewSessionPool(node)
					site.Burst(poolSize, func(ctx context.Context) error {
						ctx, cancel := context.WithTimeout(ctx, timeout)
						defer cancel()
						return testbed.Err(pool.Do(ctx, nil))
					}).Wait()
					if err := pool.Close(t.Context()); err != nil {
						t.Errorf("Close after %v: %v", timeout, err)
					}
				}
				wantNoneAdded()
			})
		})
	}
}

func TestPoolCloseInAnOutageKeepsAnOpeningSessionForLater(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		wantNoneAdded := p.countSessions()
		// The leader opens the session, but the follower never hears of it.
		p.Cables.CutOneWay(p.leader.NodeID(), p.follower.NodeID())
		p.do("leaves", 5*poolRoundTrip, engine.FateNotDone)
		p.isolateFollower()

		forwardTimeout := p.Configs[p.follower.NodeID()].ForwardTimeout
		for _, timeout := range []time.Duration{poolRoundTrip, time.Hour} {
			ctx, cancel := context.WithTimeout(t.Context(), timeout)
			began := time.Now()
			err := p.pool.Close(ctx)
			cancel()
			if took, want := time.Since(began), min(timeout, forwardTimeout); err == nil || took != want {
				t.Errorf("Close without a quorum returned %v after %v, want an error after %v", err, took, want)
			}
		}
		p.Cables.Heal()
		p.AwaitApplied()
		if err := p.pool.Close(t.Context()); err != nil {
			t.Errorf("Close with a quorum: %v", err)
		}
		wantNoneAdded()
	})
}

func TestPoolClosesTheSessionOfAFailedOpen(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		wantNoneAdded := p.countSessions()
		id := p.follower.NodeID()
		p.Cables.CutOneWay(p.leader.NodeID(), id)
		p.do("leaves", 5*poolRoundTrip, engine.FateNotDone)
		p.Change(engine.Remove(id))
		p.Cables.Heal()
		if err := p.do("ends with the open", time.Hour, engine.FateNotDone); !errors.As(err, new(*engine.RemovedError)) {
			t.Fatalf("got %v, want a RemovedError", err)
		}
		p.Change(engine.AddLearner(p.Node(id)))
		p.AwaitApplied()
		p.do("opens another session", time.Minute, engine.FateDone)
		if err := p.pool.Close(t.Context()); err != nil {
			t.Error(err)
		}
		wantNoneAdded()
	})
}

func TestPoolThatHasSentNothingClosesAtOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, _ := patient(t)
		pool := engine.NewSessionPool(r)
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		if _, err := pool.Do(ctx, nil); !errors.Is(err, context.DeadlineExceeded) {
			t.Errorf("a write without a leader: got %v, want a missed deadline", err)
		}
		began := time.Now()
		if err := pool.Close(t.Context()); err != nil || time.Since(began) > 0 {
			t.Errorf("Close returned %v after %v, want nil at once", err, time.Since(began))
		}
	})
}
