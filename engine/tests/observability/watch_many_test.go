package observability

import (
	"context"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// These tests live in bubbles, where time passes only when nobody has anything to do: what is seen
// at the same instant was seen at once, however slow the machine is.

// watchMany starts this many watchers, and returns once each has seen its first value. see gets
// every value.
func watchMany(ctx context.Context, r *engine.Raft, watchers int, value func(engine.Metrics) codec.Index, see func(watcher int, value codec.Index)) {
	for i := range watchers {
		go func() {
			for v := range engine.Watch(ctx, r, value) {
				see(i, v)
			}
		}()
	}
	synctest.Wait()
}

func proposeMany(t *testing.T, r *engine.Raft, entries int) {
	t.Helper()
	for range entries {
		if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
}

// TestEveryWatcherSeesTheLastValue, also among many, and if others leave while they are woken.
func TestEveryWatcherSeesTheLastValue(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		const watchers = 100
		r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		var last [watchers]atomic.Uint64
		applied := func(m engine.Metrics) codec.Index { return m.Applied }
		watchMany(ctx, r, watchers, applied, func(i int, index codec.Index) { last[i].Store(uint64(index)) })
		random := rand.New(rand.NewPCG(1, 2))
		for range 50 {
			leaving, leave := context.WithTimeout(ctx, time.Duration(random.IntN(int(20*time.Millisecond))))
			watchMany(leaving, r, 20, applied, func(int, codec.Index) {})
			proposeMany(t, r, 10)
			if random.IntN(2) == 0 {
				leave()
			}
			time.Sleep(time.Duration(random.IntN(int(10 * time.Millisecond))))
			leave()
		}
		want := uint64(r.Metrics().Applied)
		synctest.Wait()
		for i := range last {
			if got := last[i].Load(); got != want {
				t.Fatalf("watcher %d saw index %d last, want %d", i, got, want)
			}
		}
	})
}

// TestWaitIsPrompt: a call returns in the instant in which its condition becomes true.
func TestWaitIsPrompt(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		watchMany(ctx, r, 10, func(m engine.Metrics) codec.Index { return codec.Index(m.Leader) }, func(int, codec.Index) {})
		for _, at := range []func(engine.Index) engine.Condition{
			engine.LastAtLeast, engine.FlushedAtLeast, engine.CommittedAtLeast, engine.AppliedAtLeast, func(i engine.Index) engine.Condition { return engine.All(engine.HasLeader(), engine.AppliedAtLeast(i)) },
		} {
			condition := at(r.Metrics().Last.Index + 100)
			ended := make(chan time.Time, 1)
			go func() {
				if _, err := r.Wait(ctx, condition); err != nil {
					t.Errorf("%s: %v", condition.What, err)
				}
				ended <- time.Now()
			}()
			synctest.Wait()
			proposeMany(t, r, 100)
			answered := time.Now()
			if late := (<-ended).Sub(answered); late > 0 {
				t.Errorf("waiting for %s ended %v after it was so", condition.What, late)
			}
		}
	})
}
