package member

import (
	"cmp"
	"context"
	"sync"

	"github.com/millrace/millrace/engine"
)

// AtOnce runs a function for each of several nodes concurrently, and returns the errors in their
// order.
func AtOnce[T any](all []T, do func(i int, one T) error) []error {
	errs := make([]error, len(all))
	var running sync.WaitGroup
	for i, one := range all {
		// Goroutine: calls one node; awaited below.
		running.Go(func() { errs[i] = do(i, one) })
	}
	running.Wait()
	return errs
}

// Look asks nodes for their status, through the connections that connect returns, and returns the
// leader's index, or -1. A node that doesn't answer has a nil status and an error. Unless all are
// wanted, Look returns once a majority has answered and one of them leads, so that an unresponsive
// leader does not delay finding its successor.
func Look(ctx context.Context, nodes int, all bool, connect func(ctx context.Context, i int) (*Client, error)) (heard []*Status, leader int, errs []error) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	heard = make([]*Status, nodes)
	answered := 0
	var mu sync.Mutex // guards heard and answered
	errs = AtOnce(heard, func(i int, _ *Status) error {
		c, err := connect(ctx, i)
		if err != nil {
			return err
		}
		s, err := c.Status(ctx)
		if err != nil {
			return err
		}
		mu.Lock()
		defer mu.Unlock()
		heard[i] = &s
		if answered++; !all && answered > nodes/2 && leaderIndex(heard) >= 0 {
			cancel()
		}
		return nil
	})
	return heard, leaderIndex(heard), errs
}

// leaderIndex returns the index of the newest leader that any node follows, or -1 if that leader
// has not confirmed its role. An isolated node may still consider itself the leader for a while.
func leaderIndex(heard []*Status) int {
	leader, last := -1, Status{}
	for i, s := range heard {
		if s == nil || s.Leader == 0 {
			continue
		}
		// A term may have several leaders; the one with the greatest id is the last.
		if order := cmp.Or(cmp.Compare(s.Term, last.Term), cmp.Compare(s.Leader, last.Leader)); order > 0 {
			leader, last = -1, *s
		}
		if s.Role == engine.RoleLeader && s.Term == last.Term && s.Leader == last.Leader {
			leader = i
		}
	}
	return leader
}
