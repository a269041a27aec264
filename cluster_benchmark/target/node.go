package target

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/cluster_benchmark/load"
	"github.com/millrace/millrace/cluster_benchmark/safety"
)

// Node is a node in this process, of this engine or of another library.
type Node interface {
	Leads() bool
	// Running returns false once the node is closed or has failed.
	Running() bool
	// Replica returns the node's state machine.
	Replica() *safety.Machine
	// Read is a linearizable read of it, at least where the node leads.
	load.Reader
}

// Leader returns the voter that leads. The error wraps [load.ErrGone] if too few run to elect one,
// else it is [ErrNoLeader].
func Leader[N Node](voters []N) (leader N, err error) {
	running := 0
	for _, n := range voters {
		if n.Running() {
			if running++; n.Leads() {
				return n, nil
			}
		}
	}
	if running <= len(voters)/2 {
		return leader, fmt.Errorf("%d of %d nodes run, too few to elect a leader: %w", running, len(voters), load.ErrGone)
	}
	return leader, ErrNoLeader
}

// Replicas returns the state machine of each node.
func Replicas[N Node](nodes []N) []*safety.Machine {
	var all []*safety.Machine
	for _, n := range nodes {
		all = append(all, n.Replica())
	}
	return all
}

// Settle waits until all nodes have applied the leader's committed entries. It does not wait for
// writes that are still uncommitted, such as those whose callers have timed out.
func Settle[N Node](ctx context.Context, nodes []N) error {
	var gone error
	err := Await(ctx, func() error {
		leader, err := Leader(nodes)
		if errors.Is(err, load.ErrGone) { // as after a panic in Apply; waiting would only delay the message
			gone = err
			return nil
		}
		if err != nil {
			return err
		}
		all, err := leader.Read(ctx)
		if err != nil {
			return err
		}
		for i, n := range nodes {
			if last := n.Replica().Last(); last < all {
				return fmt.Errorf("node %d has applied up to %d of %d", i+1, last, all)
			}
		}
		return nil
	})
	return errors.Join(err, gone)
}

// awaitPause is the time between two looks at a condition that has no event.
const awaitPause = 2 * time.Millisecond

// Await calls f again until it returns nil. When ctx ends, it returns the last error before that.
func Await(ctx context.Context, f func() error) error {
	timer := time.NewTicker(awaitPause)
	defer timer.Stop()
	var last error
	for {
		err := f()
		if err == nil {
			return nil
		}
		if last == nil || ctx.Err() == nil {
			last = err
		}
		select {
		case <-timer.C:
		case <-ctx.Done():
			return last
		}
	}
}
