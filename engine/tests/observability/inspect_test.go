package observability

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"sync/atomic"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestInspect finds one consistent moment in the loop of a node.
func TestInspect(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		c := testbed.Start(t, o)
		at := c.Propose("x").LogID
		leader := c.Leader()
		var kept *engine.View
		if err := leader.Inspect(t.Context(), func(v *engine.View) {
			kept = v
			m, s := v.Metrics(), v.Status()
			if m.Last != s.LastLog || m.Commit != s.Commit || m.Vote != s.Vote {
				t.Errorf("metrics %+v and status %+v are of two moments", m.LogPointers, s)
			}
			id, ok := v.LogIDAt(at.Index)
			frame, held := v.FrameAt(at.Index)
			if !ok || id != at || !v.Holds(at) || !held || frame.First > at.Index || frame.Last() < at.Index {
				t.Errorf("the entry %v is %v, %v in the frame %+v, %v", at, id, ok, frame, held)
			}
			if _, ok := v.LogIDAt(m.Last.Index + 1); ok || v.Holds(codec.LogID{Index: at.Index}) {
				t.Error("the log has what it does not have")
			}
		}); err != nil {
			t.Fatal(err)
		}
		defer func() {
			if p := recover(); fmt.Sprint(p) != "BUG: a View was used after its function had returned" {
				t.Errorf("a view that is kept: %v", p)
			}
		}()
		kept.Status()
	})
}

// TestInspectThatEndsEarly: a function whose caller has stopped waiting never runs. One that panics
// or ends its goroutine affects only its caller.
func TestInspectThatEndsEarly(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	ctx, cancel := context.WithCancel(t.Context())
	hold, held := make(chan struct{}), make(chan struct{})
	var ran atomic.Bool
	first, second := make(chan error, 1), make(chan error, 1)
	go func() { first <- r.Inspect(t.Context(), func(*engine.View) { close(held); <-hold }) }()
	<-held
	go func() { second <- r.Inspect(ctx, func(*engine.View) { ran.Store(true) }) }()
	cancel()
	if err := <-second; !errors.Is(err, context.Canceled) {
		t.Errorf("a caller whose context ends: %v", err)
	}
	close(hold)
	if err := <-first; err != nil {
		t.Error(err)
	}
	func() {
		defer func() {
			if p := recover(); fmt.Sprint(p) != "oops" {
				t.Errorf("the caller of a function that panics: %v", p)
			}
		}()
		_ = r.Inspect(t.Context(), func(*engine.View) { panic("oops") })
	}()
	ended := make(chan struct{})
	go func() { // as a test ends that fails in the function
		defer close(ended)
		_ = r.Inspect(t.Context(), func(*engine.View) { runtime.Goexit() })
		t.Error("a goroutine goes on that was ended")
	}()
	testbed.Within(t, "the end of a goroutine in Inspect", ended)
	if _, err := r.Propose(t.Context(), []byte("x")); err != nil || ran.Load() {
		t.Errorf("after that: %v, the function of a caller who had gone ran: %v", err, ran.Load())
	}
	if err := r.Inspect(ctx, func(*engine.View) { t.Error("runs") }); !errors.Is(err, context.Canceled) {
		t.Errorf("with a context that ended before: %v", err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if err := r.Inspect(t.Context(), func(*engine.View) { t.Error("runs") }); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("on a closed node: %v", err)
	}
}
