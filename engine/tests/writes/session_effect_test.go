package writes

import (
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func TestEndedSessionSaysWhetherTheCallHadAnEffect(t *testing.T) {
	const data = "payment"
	calls := map[string]func(pooled, *engine.Session) error{
		"ProposeOnce": func(p pooled, s *engine.Session) error {
			return testbed.Err(p.follower.ProposeOnce(p.t.Context(), s.ID(), 1, []byte(data)))
		},
		"Do": func(p pooled, s *engine.Session) error { return testbed.Err(s.Do(p.t.Context(), []byte(data))) },
		"Submit and Retry": func(p pooled, s *engine.Session) error {
			_, err := p.follower.Submit(p.t.Context(), engine.Proposal{Data: []byte(data), Session: s})
			for errors.As(err, new(*engine.OpenCommandError)) {
				_, err = s.Retry(p.t.Context(), 1, []byte(data))
			}
			return err
		},
	}
	ends := map[string]func(pooled, *engine.Session){
		"evicted": func(p pooled, _ *engine.Session) { p.evictAll() },
		"overtaken": func(p pooled, s *engine.Session) {
			if _, err := p.leader.ProposeOnce(p.t.Context(), s.ID(), 2, []byte("next")); err != nil {
				p.t.Fatal(err)
			}
		},
	}
	for name, call := range calls {
		for how, end := range ends {
			t.Run(name+", "+how, func(t *testing.T) {
				withPool(t, func(t *testing.T, p pooled) {
					isApplied := func() bool { return p.Machines[p.leader.NodeID()].Holds(data) }
					s := testbed.Resume(t, p.follower, testbed.OpenSession(t, p.leader).State(), engine.Forwarding())
					end(p, s)
					if err := call(p, s); !noEffectOf(t, err) || isApplied() {
						t.Errorf("before the call: %#v, want no effect", err)
					}

					s = testbed.Resume(t, p.follower, testbed.OpenSession(t, p.leader).State(), engine.Forwarding())
					done := make(chan error, 1)
					go func() { done <- call(p, s) }()
					synctest.Wait()
					p.Cables.Part([]engine.NodeID{p.follower.NodeID()}, p.Others(p.follower.NodeID()))
					testbed.Until(t, "the write", isApplied)
					end(p, s)
					p.Cables.Heal()
					if err := <-done; noEffectOf(t, err) {
						t.Errorf("after a lost answer: %#v, but the command was applied", err)
					}
				})
			})
		}
	}
}

func noEffectOf(t *testing.T, err error) bool {
	t.Helper()
	if engine.FateOf(err) != engine.FateUnknown || engine.ClassOf(err) != engine.ClassUnknown {
		t.Errorf("%v has the outcome %q and the class %q, want both unknown", err, engine.FateOf(err), engine.ClassOf(err))
	}
	switch err := err.(type) {
	case *engine.SessionExpiredError:
		return err.NoEffect
	case *engine.SessionAnsweredError:
		return err.NoEffect
	}
	t.Fatalf("got %v, want an expired session or an answered command", err)
	return false
}
