package upgrade

import (
	"context"
	"errors"
	"slices"
	"testing"

	"github.com/millrace/millrace/cluster_benchmark/member"
	"github.com/millrace/millrace/cluster_benchmark/safety"
	"github.com/millrace/millrace/engine"
)

// sessionsMax is the size of the session table. It is small, so that each step can replace all idle
// sessions.
const sessionsMax = 16

// opensAtOnce is how many sessions are opened before the load's sessions must have been used again.
// It is so far below sessionsMax that those are never evicted.
const opensAtOnce = 4

// idleSessions keeps the session table full, beside the sessions of the load.
//
// Replicas must agree on which sessions are evicted. If they don't, the leader acknowledges a write
// that another node skips, or the reverse, and the final check of the states finds that.
//
// Owner: the test's goroutine.
type idleSessions struct {
	load     *load
	recorder *safety.Recorder
	open     []*member.Session // not known to be evicted, least recently used first
}

// fill opens as many sessions as the table holds.
func (s *idleSessions) fill(t *testing.T, leader *node) {
	t.Helper()
	s.add(t, leader, sessionsMax)
}

// replace opens as many sessions as the table holds, in two halves, and writes in all sessions
// after each. The first half leaves some sessions of the previous step, so it also tests the order
// of a table that a node has since read from its disk or from a snapshot.
func (s *idleSessions) replace(t *testing.T, leader *node) {
	t.Helper()
	for range 2 {
		s.add(t, leader, sessionsMax/2)
		before := len(s.open)
		s.open = slices.DeleteFunc(s.open, func(session *member.Session) bool { return !s.write(t, leader, session) })
		if len(s.open) == 0 || len(s.open) == before {
			t.Fatalf("%d of %d idle sessions are left in a table of %d, want some to be evicted and some to be kept",
				len(s.open), before, sessionsMax)
		}
	}
}

// add opens count sessions.
func (s *idleSessions) add(t *testing.T, through *node, count int) {
	t.Helper()
	want := len(s.open) + count
	await(t, "new sessions", func() bool {
		s.load.awaitSessions(t)
		for range min(opensAtOnce, want-len(s.open)) {
			ctx, cancel := context.WithTimeout(t.Context(), stallMax)
			session, err := through.client.Load().OpenSession(ctx)
			cancel()
			if err != nil {
				t.Logf("node %d opened no session: %v", through.setup.ID, err)
				break
			}
			s.open = append(s.open, session)
		}
		return len(s.open) == want
	})
}

// write appends a value in a session and records the outcome. It reports whether the session is
// still in the table.
func (s *idleSessions) write(t *testing.T, through *node, session *member.Session) (kept bool) {
	t.Helper()
	value, sent := s.recorder.Next(), false
	var outcome safety.Append
	await(t, "answer in an idle session", func() bool {
		ctx, cancel := context.WithTimeout(t.Context(), answerMax)
		defer cancel()
		var err error
		if sent {
			outcome.Place, err = session.Retry(ctx, through.client.Load())
		} else {
			outcome.Place, err = session.Append(ctx, through.client.Load(), value)
		}
		sent = true
		outcome.Fate = engine.FateOf(err)
		evicted := errors.As(err, new(*engine.SessionExpiredError))
		return evicted || outcome.Fate == engine.FateDone
	})
	s.recorder.Append(outcome)
	return outcome.Fate == engine.FateDone
}
