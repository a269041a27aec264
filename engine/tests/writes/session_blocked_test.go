package writes

import (
	"context"
	"errors"
	"log/slog"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/session"
	"github.com/millrace/millrace/netio"
)

// TestBlockedSessionLogsOnce, with the cure, but not while Do pauses between two attempts.
func TestBlockedSessionLogsOnce(t *testing.T) {
	for name, call := range map[string]func(context.Context, *engine.Raft, *engine.Session) error{
		"Reserve": func(_ context.Context, _ *engine.Raft, s *engine.Session) error { return testbed.Err(s.Reserve()) },
		"Do":      func(ctx context.Context, _ *engine.Raft, s *engine.Session) error { return testbed.Err(s.Do(ctx, nil)) },
		"Submit": func(ctx context.Context, r *engine.Raft, s *engine.Session) error {
			return testbed.Err(r.Submit(ctx, engine.Proposal{Data: nil, Session: s}))
		},
		"SubmitAsync": func(ctx context.Context, r *engine.Raft, s *engine.Session) error {
			return r.SubmitAsync(ctx, engine.Proposal{Session: s}, func(engine.Result, error) {})
		},
	} {
		testbed.RunVirtually(t, name, func(t *testing.T) {
			lines, log := &testbed.LogLines{}, engine.MemoryLog()
			r, err := engine.Open(engine.Config{
				NodeID: 1, ClusterID: "test", Log: log, Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation()),
				Logger: slog.New(slog.NewTextHandler(lines, nil)),
			}, testbed.NewRegister())
			if err != nil {
				t.Fatal(err)
			}
			defer r.Close()
			s := testbed.Resume(t, r, engine.SessionState{ID: 3, Next: 1}, engine.Forwarding())
			overfill := func(warnings int) {
				t.Helper()
				for len(s.State().Open) < session.WindowMax {
					if _, err := s.Reserve(); err != nil {
						t.Fatal(err)
					}
				}
				err := call(t.Context(), r, s)
				if got := lines.Count("session is blocked"); got != warnings || !errors.Is(err, engine.ErrBusy) {
					t.Fatalf("%d warnings and %v, want %d and ErrBusy", got, err, warnings)
				}
			}
			ctx, cancel := context.WithCancel(t.Context())
			defer cancel()
			go func() { _, _ = s.Do(ctx, nil) }() // finds no leader
			synctest.Wait()
			overfill(0)
			cancel()
			synctest.Wait()
			overfill(1)
			overfill(1)
			lines.Line(t, "WARN", "GiveUp", "Retry", "NewSessionPool", "session 3", "serial 2")
		})
	}
}

// TestAbandonedDoIsLogged: a command blocks the session once its Do has returned without an
// outcome.
func TestAbandonedDoIsLogged(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		lines, sm := &testbed.LogLines{}, testbed.NewCostly()
		r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) { cfg.Logger = slog.New(slog.NewTextHandler(lines, nil)) })
		s := testbed.OpenSession(t, r)
		sm.Pause(time.Second)
		ctx, cancel := context.WithTimeout(t.Context(), time.Second/2)
		defer cancel()
		if _, err := s.Do(ctx, nil); !errors.As(err, new(*engine.OpenCommandError)) {
			t.Fatalf("got %v, want an open command", err)
		}
		for range session.WindowMax {
			_, _ = s.Reserve() // the last one is refused
		}
		lines.Line(t, "session is blocked", "serial 1,")
	})
}
