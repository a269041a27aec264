package engine_test

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func TestCallsMaxSparesTheEnginesOwnReads(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Away: 10 * time.Millisecond, Adjust: func(cfg *engine.Config) {
			cfg.CallsMax = 1
		}})
		c.Propose("first")
		leader, follower := c.Follower()
		whileFull := func(r *engine.Raft, call func()) {
			done := make(chan error)
			go func() { done <- testbed.Err(r.ReadIndex(t.Context())) }()
			synctest.Wait()
			call()
			if err := <-done; err != nil {
				t.Fatal(err)
			}
		}
		whileFull(leader, func() {
			if !leader.ConfirmsRemoval(t.Context(), 9) {
				t.Error("a busy leader doesn't confirm a removal")
			}
		})
		whileFull(follower, func() {
			began := time.Now()
			if follower.RecoverResult(t.Context()); time.Since(began) == 0 {
				t.Error("a busy follower gives up a result without catching up")
			}
		})
	})
}
