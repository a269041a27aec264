package writes

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// unsealedLog is a log whose Close fails.
type unsealedLog struct {
	engine.Log
	err error
}

func (l unsealedLog) Close() error {
	return errors.Join(l.Log.Close(), l.err)
}

func TestEveryCloseReturnsTheErrorOfTheLog(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		broken := errors.New("broken")
		r := testbed.OpenAlone(t, testbed.NewRegister(), func(cfg *engine.Config) {
			cfg.Log = unsealedLog{cfg.Log, broken}
		})
		for range 2 {
			if err := r.Close(); !errors.Is(err, broken) || r.Err() != nil {
				t.Errorf("Close: %v, Err: %v, want the log's error from Close alone", err, r.Err())
			}
		}
	})
}

// A program frees its state after Close or Done, so none of its functions may still run then, even
// long after CloseTimeout.
func TestCloseWaitsForTheProgram(t *testing.T) {
	t.Parallel()
	for _, slow := range []string{"Apply", "SubmitAsync", "OnLeaderChange"} {
		testbed.Watched(t, func(t *testing.T) {
			var running atomic.Bool
			run := func(name string) {
				if name == slow {
					running.Store(true)
					time.Sleep(time.Minute)
					running.Store(false)
				}
			}
			sm := &testbed.Blob{Applying: func(engine.Entry) error { run("Apply"); return nil }}
			r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) { cfg.CloseTimeout = time.Second })
			if _, err := r.OnLeaderChange(func(engine.Node, engine.Vote) { run("OnLeaderChange") }); err != nil {
				t.Fatal(err)
			}
			if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: nil}, func(engine.Result, error) { run("SubmitAsync") }); err != nil {
				t.Fatal(err)
			}
			testbed.Until(t, slow, running.Load)
			var callers sync.WaitGroup
			defer callers.Wait()
			callers.Go(func() {
				if <-r.Done(); running.Load() {
					t.Errorf("Done is closed while the function of %s runs", slow)
				}
			})
			for range 2 { // the second call must wait as well
				callers.Go(func() {
					if err := r.Close(); err != nil || running.Load() {
						t.Errorf("Close: %v; the function of %s still runs: %v", err, slow, running.Load())
					}
				})
			}
		})
	}
}
