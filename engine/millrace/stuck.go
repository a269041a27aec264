package main

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"time"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/admin"
)

const (
	// stuckAfter is how long a leader must commit nothing before status says so. It is the default
	// DiskStallTimeout, so a sync that the engine tolerates is not reported.
	stuckAfter = 5 * time.Second
	// recheckFirst is the pause before a leader is asked again. It doubles up to recheckMax.
	recheckFirst = 20 * time.Millisecond
	recheckMax   = time.Second
)

// stuckAdvice follows the table if a leader commits nothing.
const stuckAdvice = `Writes are stuck. Check the followers' disks, and whether the leader can open connections and send
full-size packets to them. If only the leader's link is at fault, stop the leader.`

// markStuck sets WritesStuck in the reports whose leaders have uncommitted entries and commit none.
//
// A single answer can't tell a stuck leader from a busy one, so it asks those leaders again until
// each has committed something. That works with nodes of any version.
func (c *cluster) markStuck(ctx context.Context, reports []*report, deadline time.Time) {
	if time.Until(deadline) <= stuckAfter {
		return // a health check with a short timeout must not wait for a verdict that can't come
	}
	ctx, cancel := context.WithDeadline(ctx, deadline)
	defer cancel()
	suspects := map[engine.GroupID]*report{}
	for _, r := range reports {
		if s := &r.leader.status; s.Last > s.Committed {
			suspects[r.Group] = r
		}
	}
	began := time.Now()
	for delay := recheckFirst; len(suspects) > 0; delay = min(2*delay, recheckMax) {
		if pause(ctx, delay) != nil {
			return
		}
		// Read the clock before asking, since an answer may be old by the time it arrives.
		overdue := time.Since(began) >= stuckAfter
		suspects = c.stillWaiting(ctx, suspects)
		if overdue {
			break
		}
	}
	for _, r := range suspects {
		r.WritesStuck = true
	}
}

// stillWaiting returns the suspects whose leaders confirm that they have made no progress.
func (c *cluster) stillWaiting(ctx context.Context, suspects map[engine.GroupID]*report) map[engine.GroupID]*report {
	addresses := map[string]bool{}
	for _, r := range suspects {
		addresses[r.leader.address] = true
	}
	waiting := map[engine.GroupID]*report{}
	for _, node := range c.askAll(ctx, slices.Collect(maps.Keys(addresses)), new(budget)) {
		for i := range node.groups {
			now := &node.groups[i]
			if r := suspects[now.Group]; r != nil && noProgress(&r.leader.status, now) {
				waiting[now.Group] = r
			}
		}
	}
	return waiting
}

// noProgress reports whether two statuses show the same leadership and the same commit index.
func noProgress(before, now *admin.Status) bool {
	return now.Node == before.Node && now.Role == before.Role && now.Term == before.Term && now.Committed == before.Committed
}

// stuckOutlook describes a group whose writes are stuck.
func (r *report) stuckOutlook() string {
	return fmt.Sprintf("the leader commits nothing: entry %d has waited for at least %v", r.leader.status.Committed+1, stuckAfter)
}
