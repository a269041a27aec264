package engine

import (
	"context"
	"fmt"
	"iter"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/watch"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/pipeline"
)

// Watch computes a value from the node's metrics, and yields it now and whenever it changes, until
// ctx or the node ends. The node's last value is included. A slow caller misses intermediate
// values, but never the newest. The function runs on the caller's goroutine and must not change the
// metrics.
//
//	for leader := range engine.Watch(ctx, r, func(m engine.Metrics) engine.NodeID { return m.Leader }) { ... }
//
// The value is recomputed whenever the node does some work, so a change that is caused only by time
// passing, such as an age, is noticed late.
func Watch[T comparable](ctx context.Context, r *Raft, value func(Metrics) T) iter.Seq[T] {
	return func(yield func(T) bool) {
		var last T
		first := true
		_ = r.follow(ctx, func(m Metrics) (more bool) {
			now := value(m)
			if !first && now == last {
				return true
			}
			first, last = false, now
			return yield(now)
		})
	}
}

// follow calls see with the current metrics and then with newer ones, until see returns false, or
// ctx or the node ends. see also gets the node's last metrics. follow returns why it ended, nil if
// see ended it.
func (r *Raft) follow(ctx context.Context, see func(Metrics) (more bool)) error {
	now, err := r.currentMetrics(ctx)
	if err != nil {
		return err
	}
	for now != nil {
		if more := see(now.Value); !more {
			return nil
		}
		now = r.watch.Newer(now, r.live.Box.Call, ctx.Done(), r.live.Stopped)
	}
	if ctx.Err() != nil {
		return pipeline.EndedWaiting(ctx, "")
	}
	// The node has stopped. Its last metrics may still be the ones that the caller waits for.
	if more := see(*r.last.Load()); !more {
		return nil
	}
	return r.live.StoppedErr()
}

// currentMetrics returns the current metrics, or the context's error.
func (r *Raft) currentMetrics(ctx context.Context) (*watch.Copy[Metrics], error) {
	if ctx.Err() != nil {
		return nil, pipeline.EndedWaiting(ctx, "")
	}
	reply := make(chan *watch.Copy[Metrics], 1)
	if !r.live.Box.RunAfterRound(func() { reply <- r.watch.Now(r.collect()) }) {
		return &watch.Copy[Metrics]{Value: *r.last.Load()}, nil
	}
	select {
	case now := <-reply:
		return now, nil
	case <-ctx.Done():
		return nil, pipeline.EndedWaiting(ctx, "")
	}
}

// watched returns the metrics for calls that wait for newer ones. It runs in the loop.
func (r *Raft) watched() Metrics {
	r.live.RoundWhenApplied()
	return r.collect()
}

// Condition is a condition for [Raft.Wait].
type Condition struct {
	// What completes the sentence "waiting for ..." in errors.
	What string
	// Holds reports whether the condition is true of a node's metrics, which it must not change. It
	// runs on the goroutine of the caller of Wait.
	Holds func(Metrics) bool

	ofWrite bool // it may wait for a write that has taken effect
}

// Wait returns as soon as the condition is true on this node, with the metrics that satisfied it.
// It checks the condition whenever the node does some work, so a condition that depends only on
// time passing may be noticed late; see [Watch].
//
// Errors: the context's error; one that wraps [ErrStopped] if the node has ended and the condition
// is false for its last metrics. Both name the condition, and come with the newest metrics that
// were checked. With [AppliedAtLeast] or [CommittedAtLeast], they are wrapped in an [UnknownError], as
// those of [Raft.WaitApplied] are. It returns an [ArgumentError] for a condition without a function.
func (r *Raft) Wait(ctx context.Context, c Condition) (Metrics, error) {
	var seen Metrics
	if c.Holds == nil {
		return seen, fault.Argument("Wait", "a condition without Holds", "a function there")
	}
	holds := false
	err := r.follow(ctx, func(m Metrics) (more bool) {
		seen, holds = m, c.Holds(m)
		return !holds
	})
	if holds {
		return seen, nil
	}
	if err = fmt.Errorf("waiting for %s: %w", c.What, err); c.ofWrite {
		err = &UnknownError{Cause: err}
	}
	return seen, err
}

// When returns a condition that is defined by a function.
func When(what string, holds func(Metrics) bool) Condition {
	return Condition{What: what, Holds: holds}
}

// All is true if all conditions are.
func All(conditions ...Condition) Condition {
	return combined(conditions, " and ", func(m Metrics) bool {
		return !slices.ContainsFunc(conditions, func(c Condition) bool { return !c.Holds(m) })
	})
}

// Any is true if one of the conditions is.
func Any(conditions ...Condition) Condition {
	return combined(conditions, " or ", func(m Metrics) bool {
		return slices.ContainsFunc(conditions, func(c Condition) bool { return c.Holds(m) })
	})
}

// combined returns a condition that is made from others. It has no function if one of them has none.
func combined(conditions []Condition, word string, holds func(Metrics) bool) Condition {
	all := Condition{Holds: holds}
	var whats []string
	for _, c := range conditions {
		whats = append(whats, c.What)
		all.ofWrite = all.ofWrite || c.ofWrite
		if c.Holds == nil {
			all.Holds = nil
		}
	}
	all.What = strings.Join(whats, word)
	return all
}

// HasLeader is true on a node that knows a leader.
func HasLeader() Condition {
	return When("a leader", func(m Metrics) bool { return m.Leader != 0 })
}

// LeaderIs is true on a node whose known leader is the given node.
func LeaderIs(id NodeID) Condition {
	return When(fmt.Sprintf("node %d to lead", id), func(m Metrics) bool { return m.Leader == id })
}

// RoleIs is true on a node with this role.
func RoleIs(role Role) Condition {
	return When(fmt.Sprintf("the role %v", role), func(m Metrics) bool { return m.Role == role })
}

// TermAtLeast is true on a node that has reached this term.
func TermAtLeast(term Term) Condition {
	return When(fmt.Sprintf("term %d", term), func(m Metrics) bool { return m.Term >= term })
}

// Established is true on a leader whose first entry is committed: it knows every entry committed
// before, and a write quorum has responded to it.
func Established() Condition {
	return When("this node to lead with an entry of its own committed", func(m Metrics) bool { return m.Established })
}

// QuorumWithin is true on a leader if a write quorum has acknowledged a message that it sent at
// most this long ago.
func QuorumWithin(age time.Duration) Condition {
	return When(fmt.Sprintf("a response from a write quorum within %v", age), func(m Metrics) bool {
		return m.Established && m.QuorumAge <= age
	})
}

// LastAtLeast is true on a node whose log has reached this index, durably or not.
func LastAtLeast(index Index) Condition {
	return When(fmt.Sprintf("the log to reach index %d", index), func(m Metrics) bool { return m.Last.Index >= index })
}

// FlushedAtLeast is true on a node whose log is durable up to this index.
func FlushedAtLeast(index Index) Condition {
	return When(fmt.Sprintf("index %d to be flushed", index), func(m Metrics) bool { return m.Flushed.Index >= index })
}

// CommittedAtLeast is true on a node that knows all entries up to this index to be committed.
func CommittedAtLeast(index Index) Condition {
	return Condition{What: fmt.Sprintf("index %d to be committed", index), Holds: func(m Metrics) bool { return m.Commit >= index }, ofWrite: true}
}

// AppliedAtLeast is true on a node that has applied all entries up to this index.
func AppliedAtLeast(index Index) Condition {
	return Condition{What: fmt.Sprintf("index %d to be applied", index), Holds: func(m Metrics) bool { return m.Applied >= index }, ofWrite: true}
}

// SnapshotAtLeast is true on a node with a snapshot that includes all entries up to this index.
func SnapshotAtLeast(index Index) Condition {
	return When(fmt.Sprintf("a snapshot up to index %d", index), func(m Metrics) bool { return m.Snapshot.Index >= index })
}

// PurgedAtLeast is true on a node that has removed all entries up to this index from its log.
func PurgedAtLeast(index Index) Condition {
	return When(fmt.Sprintf("index %d to be purged", index), func(m Metrics) bool { return m.Purged.Index >= index })
}

// MembershipHas is true on a node whose membership has all of these nodes, as voters or learners.
func MembershipHas(ids ...NodeID) Condition {
	ids = slices.Clone(ids)
	return When(fmt.Sprintf("nodes %v to be members", ids), func(m Metrics) bool {
		return !slices.ContainsFunc(ids, func(id codec.NodeID) bool {
			_, member := m.Membership.Node(id)
			return !member
		})
	})
}

// VotersAre is true on a node that knows a committed membership with exactly these voters.
func VotersAre(ids ...NodeID) Condition {
	ids = slices.Clone(ids)
	slices.Sort(ids)
	return When(fmt.Sprintf("nodes %v to be the voters", ids), func(m Metrics) bool {
		var voters []codec.NodeID
		for _, n := range m.Membership.Nodes {
			if m.Membership.IsVoter(n.ID) {
				voters = append(voters, n.ID)
			}
		}
		return m.Membership.Committed && slices.Equal(voters, ids)
	})
}
