package testbed

import (
	"context"
	"errors"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Err returns the error of a call whose result does not matter.
func Err[T any](_ T, err error) error { return err }

// ReadAll returns the entries of ReadLog and its error.
func ReadAll(ctx context.Context, r *engine.Raft, from, to codec.Index) (entries []engine.Entry, err error) {
	for e, failed := range r.ReadLog(ctx, from, to) {
		if failed != nil {
			return entries, failed
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// OpenSession opens one that must open.
func OpenSession(t *testing.T, r *engine.Raft) *engine.Session {
	t.Helper()
	s, err := r.OpenSession(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Resume continues a session that must continue.
func Resume(t *testing.T, r *engine.Raft, state engine.SessionState, options ...engine.SessionOption) *engine.Session {
	t.Helper()
	s, err := engine.ResumeSession(r, state, options...)
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// Once checks that every node applied each of n entries exactly once.
func (c *Cluster) Once(n int) {
	c.T.Helper()
	c.Agree(n)
	for id, sm := range c.Machines {
		sm.Mu.Lock()
		seen := map[string]int{}
		for _, data := range sm.Datas {
			if seen[data]++; seen[data] > 1 {
				c.T.Errorf("node %d applied %q %d times", id, data, seen[data])
			}
		}
		if len(sm.Datas) != n {
			c.T.Errorf("node %d applied %d entries, want %d", id, len(sm.Datas), n)
		}
		sm.Mu.Unlock()
	}
}

// Retry proposes an open command at the current leader until it is answered.
func (c *Cluster) Retry(state engine.SessionState, serial uint64, data string) engine.Result {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), 20*time.Second)
	defer cancel()
	for {
		s, err := engine.ResumeSession(c.Leader(), state)
		if err != nil {
			c.T.Fatal(err)
		}
		r, err := s.Retry(ctx, serial, []byte(data))
		if err == nil {
			return r
		}
		if errors.As(err, new(*engine.SessionExpiredError)) || errors.As(err, new(*engine.AppliedError)) || ctx.Err() != nil {
			c.T.Fatalf("command %d, %q: %v", serial, data, err)
		}
	}
}

// ProposeOnce proposes at the current leader until it succeeds, so that the entry is in the state
// once.
func (c *Cluster) ProposeOnce(data string) {
	c.T.Helper()
	c.Retry(engine.SessionState{ID: c.OpenSession(), Next: 2, Open: []uint64{1}}, 1, data)
}

// OpenSession opens a session at the current leader, and tries again if the leader changes.
func (c *Cluster) OpenSession() engine.SessionID {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), 20*time.Second)
	defer cancel()
	for {
		s, err := c.Leader().OpenSession(ctx)
		if err == nil {
			return s.ID()
		}
		// An attempt whose outcome is unknown leaves at most an unused session behind.
		mayRetry := lostLeader(err) || errors.As(err, new(*engine.UnknownError))
		if !mayRetry || ctx.Err() != nil {
			c.T.Fatalf("opening a session: %v", err)
		}
	}
}

// AwaitLease waits until a leader answers reads by its lease, without asking the others.
func AwaitLease(t *testing.T, leader *engine.Raft) {
	t.Helper()
	Until(t, "a lease", func() bool {
		before := leader.Metrics().Reads
		return leader.LeaseRead(t.Context(), func() error { return nil }) == nil && leader.Metrics().Reads == before
	})
}
