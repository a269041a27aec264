package writes

import (
	"context"
	"errors"
	"testing"
	"testing/synctest"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// payment is the command of these tests. A client that is told "no effect" sends it again.
const payment = "payment"

// commandCalls are all the calls that take the serial of an existing command.
var commandCalls = map[string]func(p pooled, s *engine.Session, serial uint64) error{
	"Retry": func(p pooled, s *engine.Session, serial uint64) error {
		return testbed.Err(s.Retry(p.t.Context(), serial, []byte(payment)))
	},
	"GiveUp": func(_ pooled, s *engine.Session, serial uint64) error { return s.GiveUp(serial) },
	"Submit": func(p pooled, s *engine.Session, serial uint64) error {
		proposal := engine.Proposal{Data: []byte(payment), Session: s, Serial: serial}
		return testbed.Err(p.leader.Submit(p.t.Context(), proposal))
	},
	"SubmitAsync": func(p pooled, s *engine.Session, serial uint64) error {
		proposal := engine.Proposal{Data: []byte(payment), Session: s, Serial: serial}
		done := make(chan error, 1)
		answer := func(_ engine.Result, err error) { done <- err }
		if err := p.leader.SubmitAsync(p.t.Context(), proposal, answer); err != nil {
			return err
		}
		return <-done
	},
}

// A session refuses a serial that is not open without asking the cluster. That refusal has no
// effect itself, but it must not say so of the command.
func TestClosedCommandNeverClaimsNoEffect(t *testing.T) {
	pay := func(p pooled, s *engine.Session) {
		if _, err := p.leader.Submit(p.t.Context(), engine.Proposal{Data: []byte(payment), Session: s}); err != nil {
			p.t.Fatal(err)
		}
	}
	// Each history returns a session, and the serial of a closed command that takes effect.
	histories := map[string]func(pooled, *engine.Session) (*engine.Session, uint64){
		"applied": func(p pooled, s *engine.Session) (*engine.Session, uint64) {
			pay(p, s)
			return s, 1
		},
		"applied behind an open command": func(p pooled, s *engine.Session) (*engine.Session, uint64) {
			if _, err := s.Reserve(); err != nil {
				p.t.Fatal(err)
			}
			pay(p, s)
			return s, 2
		},
		"applied before a resumption": func(p pooled, s *engine.Session) (*engine.Session, uint64) {
			pay(p, s)
			return testbed.Resume(p.t, p.leader, s.State()), 1
		},
		"given up on its way": func(p pooled, s *engine.Session) (*engine.Session, uint64) {
			ctx, cancel := context.WithTimeout(p.t.Context(), poolRoundTrip/2)
			defer cancel()
			if _, err := p.leader.Submit(ctx, engine.Proposal{Data: []byte(payment), Session: s}); !errors.As(err, new(*engine.OpenCommandError)) {
				p.t.Fatalf("got %v, want an open command", err)
			}
			if err := s.GiveUp(1); err != nil {
				p.t.Fatal(err)
			}
			return s, 1
		},
	}
	for name, history := range histories {
		t.Run(name, func(t *testing.T) {
			withPool(t, func(t *testing.T, p pooled) {
				s, serial := history(p, testbed.OpenSession(t, p.leader))
				for name, call := range commandCalls {
					if err := call(p, s, serial); noEffectOf(t, err) {
						t.Errorf("%s: got %#v, but the command takes effect", name, err)
					}
				}
				p.Once(2) // "first" and the payment
			})
		})
	}
}

// Do is refused locally if another goroutine gives its command up between two attempts.
func TestDoOfAnAbandonedCommandNeverClaimsNoEffect(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		s := testbed.Resume(t, p.follower, testbed.OpenSession(t, p.leader).State(), engine.Forwarding())
		done := make(chan error, 1)
		go func() { done <- testbed.Err(s.Do(t.Context(), []byte(payment))) }()
		synctest.Wait()
		p.isolateFollower()
		testbed.Until(t, "a pause between two attempts", func() bool { return s.GiveUp(1) == nil })
		if err := <-done; noEffectOf(t, err) {
			t.Errorf("got %#v, but the first attempt took effect", err)
		}
		p.Cables.Heal()
		p.Once(2)
	})
}

// A retry that never leaves the node says nothing about the attempt before it. So the command stays
// open, and the end of its session can't be reported as having had no effect.
func TestRefusedRetryKeepsTheOutcomeUnknown(t *testing.T) {
	withPool(t, func(t *testing.T, p pooled) {
		s := testbed.OpenSession(t, p.leader)
		ctx, cancel := context.WithTimeout(t.Context(), poolRoundTrip/2)
		defer cancel()
		if _, err := p.leader.Submit(ctx, engine.Proposal{Data: []byte(payment), Session: s}); !errors.As(err, new(*engine.OpenCommandError)) {
			t.Fatalf("got %v, want an open command", err)
		}
		if _, err := s.Retry(ctx, 1, []byte(payment)); !errors.As(err, new(*engine.OpenCommandError)) {
			t.Errorf("a retry after the deadline: got %v, want an open command", err)
		}
		resumed := testbed.Resume(t, p.leader, s.State())
		p.evictAll()
		for name, s := range map[string]*engine.Session{"original": s, "resumed": resumed} {
			if _, err := s.Retry(t.Context(), 1, []byte(payment)); noEffectOf(t, err) {
				t.Errorf("%s session: got %#v, but the first attempt took effect", name, err)
			}
		}
		p.Once(2)
	})
}

// A client that has lost the serial of its command must not pay anew with each retry.
func TestRetryRefusesSerial0(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 1})
		s := testbed.OpenSession(t, c.Leader())
		if _, err := s.Retry(t.Context(), 0, []byte(payment)); !errors.As(err, new(*engine.ArgumentError)) {
			t.Errorf("got %v, want an ArgumentError", err)
		}
		if state := s.State(); state.Next != 1 {
			t.Errorf("the session has used a serial: %+v", state)
		}
		c.Once(0)
	})
}
