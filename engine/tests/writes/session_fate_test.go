package writes

import (
	"context"
	"errors"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/netio"
)

// patient opens a node that knows no leader, and that would repeat a command only after minutes.
func patient(t *testing.T) (*engine.Raft, *engine.Session) {
	t.Helper()
	log := engine.MemoryLog()
	r, err := engine.Open(engine.Config{
		NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation()),
		HeartbeatInterval: 10 * time.Minute, ElectionTimeoutMin: time.Hour, ElectionTimeoutMax: 2 * time.Hour,
	}, testbed.NewRegister())
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { _ = r.Close() })
	return r, testbed.Resume(t, r, engine.SessionState{ID: 3, Next: 1}, engine.Forwarding())
}

// TestDoHeedsItsContextBetweenAttempts, and the end of its node.
func TestDoHeedsItsContextBetweenAttempts(t *testing.T) {
	synctest.Test(t, testDoHeedsItsContextBetweenAttempts)
}

func testDoHeedsItsContextBetweenAttempts(t *testing.T) {
	r, s := patient(t)
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	done, err := make(chan struct{}), error(nil)
	do := func(ctx context.Context) {
		_, err = s.Do(ctx, nil)
		close(done)
	}
	go do(ctx)
	testbed.Within(t, "Do, whose context has ended,", done)
	if !errors.Is(err, context.DeadlineExceeded) || errors.As(err, new(*engine.OpenCommandError)) {
		t.Errorf("got %v, want the context's error alone: no attempt may have had effect", err)
	}
	if !strings.Contains(err.Error(), "the last one failed: node 1 is not the leader and knows of no leader") {
		t.Errorf("got %v, want to read there why it took so long", err)
	}
	done = make(chan struct{})
	go do(t.Context())
	testbed.Until(t, "the command to be open", func() bool { return len(s.State().Open) > 0 })
	r.Metrics()
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	testbed.Within(t, "Do on a node that has ended", done)
	if !errors.Is(err, engine.ErrStopped) {
		t.Errorf("got %v", err)
	}
	if open := s.State().Open; open != nil {
		t.Errorf("open in the end: %v", open)
	}
}

// endedBy reports whether an error means that nothing happened because a context had ended with
// that cause.
func endedBy(err, cause error) bool {
	return errors.Is(err, context.Canceled) && errors.Is(err, cause) && engine.FateOf(err) == engine.FateNotDone
}

// TestCauseOfAContextSettlesNothing: a program may cancel calls with the error of another one as
// the cause. That error says nothing about their outcome.
func TestCauseOfAContextSettlesNothing(t *testing.T) {
	t.Parallel()
	for name, cause := range map[string]error{
		"applied": &engine.AppliedError{Session: 99, Serial: 9}, "expired": &engine.SessionExpiredError{Session: 99},
		"answered": &engine.SessionAnsweredError{Session: 99}, "unknown": &engine.UnknownError{Cause: engine.ErrBusy},
	} {
		t.Run(name, func(t *testing.T) {
			sm := newGatedRegister()
			r := testbed.OpenAlone(t, sm, func(*engine.Config) {})
			s := testbed.OpenSession(t, r)
			ctx, cancel := context.WithCancelCause(t.Context())
			fate := make(chan error, 1)
			go func() {
				_, err := r.Submit(ctx, engine.Proposal{Data: []byte("x"), Session: s})
				fate <- err
			}()
			<-sm.entered
			cancel(cause)
			var open *engine.OpenCommandError
			if err := <-fate; !errors.As(err, &open) || open.Serial != 1 || !errors.Is(err, cause) {
				t.Errorf("on its way it ended with %v, want an OpenCommandError", err)
			}
			if _, err := r.Submit(ctx, engine.Proposal{Data: []byte("never"), Session: s}); !endedBy(err, cause) {
				t.Errorf("proposed too late: %v, want a ContextError", err)
			}
			serial, err := s.Reserve()
			if err != nil {
				t.Fatal(err)
			}
			if _, err := s.Retry(ctx, serial, []byte("y")); !endedBy(err, cause) {
				t.Errorf("retried too late: %v, want a ContextError", err)
			}
			if _, err := s.Retry(ctx, 1, []byte("x")); !errors.As(err, &open) || !errors.Is(err, cause) {
				t.Errorf("the open one, retried too late: %v", err)
			}
			if got := s.State().Open; !slices.Equal(got, []uint64{1, serial}) {
				t.Errorf("open are %v, want 1 and %d", got, serial)
			}
			if err := s.Close(ctx); !endedBy(err, cause) {
				t.Errorf("closed too late: %v", err)
			}
			close(sm.gate)
			if r, err := s.Retry(t.Context(), 1, []byte("x")); err != nil || string(r.Data) != "1" {
				t.Errorf("the retry: %q, %v", r.Data, err)
			}
		})
	}
}
