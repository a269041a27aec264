package observability

import (
	"context"
	"errors"
	"fmt"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestWatchSeesWhatChanges follows the applied index through writes, and the leader through a
// transfer, without anything else that would wake the loop.
func TestWatchSeesWhatChanges(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.AwaitConnections()
		leader := c.Leader()
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		n := 0
		for applied := range engine.Watch(ctx, leader, func(m engine.Metrics) codec.Index { return m.Applied }) {
			if n++; n > 20 {
				break
			}
			r := c.Propose(fmt.Sprint(n))
			if r.LogID.Index <= applied {
				t.Fatalf("entry %v was seen to be applied up to %d before it was proposed", r.LogID, applied)
			}
		}
		if n <= 20 {
			t.Fatalf("the watch ended after %d values: %v", n, ctx.Err())
		}
		target := c.Others(leader.NodeID())[0]
		var seen []codec.NodeID
		for id := range engine.Watch(ctx, leader, func(m engine.Metrics) codec.NodeID { return m.Leader }) {
			if seen = append(seen, id); id == target {
				break
			}
			if len(seen) == 1 {
				if err := leader.TransferLeadership(ctx, target); err != nil {
					t.Fatal(err)
				}
			}
		}
		if seen[0] != leader.NodeID() || seen[len(seen)-1] != target {
			t.Errorf("leaders seen: %v, want first %d, last %d", seen, leader.NodeID(), target)
		}
	})
}

// TestSlowWatcherGetsTheNewest: changes while the caller is busy lead to one value, the newest.
func TestSlowWatcherGetsTheNewest(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	var seen []uint64
	for entries := range engine.Watch(t.Context(), r, func(m engine.Metrics) uint64 { return m.Entries }) {
		seen = append(seen, entries)
		if len(seen) == 2 {
			break
		}
		for range 100 {
			if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
				t.Fatal(err)
			}
		}
	}
	if fmt.Sprint(seen) != "[0 100]" {
		t.Errorf("seen %v, want the first and the newest value", seen)
	}
}

// TestWatchEnds with its context, and with the node, whose last state it returns.
func TestWatchEnds(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	values := 0
	for range engine.Watch(ctx, r, func(m engine.Metrics) codec.Index { return m.Commit }) {
		values++
		cancel()
	}
	if values != 1 {
		t.Errorf("%d values after the context ended with the first", values)
	}
	for range engine.Watch(ctx, r, func(m engine.Metrics) codec.Index { return m.Commit }) {
		t.Error("a value although the context had ended before")
	}
	sum, ended := uint64(0), make(chan struct{})
	first := make(chan struct{}, 1000)
	go func() {
		defer close(ended)
		for entries := range engine.Watch(t.Context(), r, func(m engine.Metrics) uint64 { return m.Entries }) {
			sum = entries
			first <- struct{}{}
		}
	}()
	<-first
	if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
		t.Fatal(err)
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	testbed.Within(t, "the watch of a closed node", ended)
	if sum != 1 {
		t.Errorf("the last value is %d, want 1", sum)
	}
	for range engine.Watch(t.Context(), r, func(m engine.Metrics) uint64 { return m.Entries }) {
		values++
	}
	if values != 2 {
		t.Errorf("a closed node shows its last value %d times", values-1)
	}
}

// TestWait waits for each condition, on a cluster in which it becomes true.
func TestWait(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		leader := c.Leader()
		follower := c.Nodes[c.Others(leader.NodeID())[0]]
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		wait := func(r *engine.Raft, conditions ...engine.Condition) {
			t.Helper()
			for _, condition := range conditions {
				m, err := r.Wait(ctx, condition)
				if err != nil || !condition.Holds(m) {
					t.Errorf("%s: %v", condition.What, err)
				}
			}
		}
		index := leader.Metrics().Last.Index + 1
		ended := make(chan error, 1)
		go func() {
			_, err := follower.Wait(ctx, engine.AppliedAtLeast(index))
			ended <- err
		}()
		c.Propose("x")
		if err := <-ended; err != nil {
			t.Error(err)
		}
		wait(leader, engine.RoleIs(engine.RoleLeader), engine.Established(), engine.LeaderIs(leader.NodeID()), engine.TermAtLeast(1), engine.QuorumWithin(time.Second))
		wait(follower, engine.RoleIs(engine.RoleFollower), engine.HasLeader(), engine.LastAtLeast(index), engine.FlushedAtLeast(index), engine.CommittedAtLeast(index), engine.AppliedAtLeast(index),
			engine.MembershipHas(3, 1), engine.VotersAre(2, 3, 1), engine.All(engine.HasLeader(), engine.VotersAre(1, 2, 3)), engine.Any(engine.RoleIs(engine.RoleLeader), engine.RoleIs(engine.RoleFollower)),
			engine.When("an entry", func(m engine.Metrics) bool { return m.Last.Index > 0 }))
		c.Change(engine.Demote(follower.NodeID()))
		wait(follower, engine.RoleIs(engine.RoleLearner), engine.VotersAre(c.Others(follower.NodeID())...), engine.MembershipHas(follower.NodeID()))
	})
}

// TestWaitSaysWhatItWaitedFor in its error.
func TestWaitSaysWhatItWaitedFor(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	ctx, cancel := context.WithCancelCause(t.Context())
	var argument *engine.ArgumentError
	if _, err := r.Wait(ctx, engine.Condition{What: "nothing"}); !errors.As(err, &argument) || argument.Error() != "Wait with a condition without Holds, want a function there" {
		t.Errorf("a condition without a function: %v", err)
	}
	enough := errors.New("enough")
	ended, looked := make(chan error, 1), make(chan struct{}, 1000)
	go func() {
		watched := engine.When("a look", func(engine.Metrics) bool { looked <- struct{}{}; return false })
		m, err := r.Wait(ctx, engine.Any(engine.LeaderIs(7), engine.All(engine.MembershipHas(7), engine.VotersAre(7)), engine.QuorumWithin(-1), watched))
		if m.Leader != 1 {
			t.Errorf("the newest metrics say node %d leads", m.Leader)
		}
		ended <- err
	}()
	<-looked
	cancel(enough)
	err := <-ended
	want := "waiting for node 7 to lead or nodes [7] to be members and nodes [7] to be the voters or a response from a write quorum within -1ns or a look: context canceled: enough"
	if !errors.Is(err, enough) || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
	for _, condition := range []engine.Condition{engine.LeaderIs(7), engine.CommittedAtLeast(1 << 40), engine.SnapshotAtLeast(1 << 40), engine.PurgedAtLeast(1 << 40)} {
		go func() {
			_, err := r.Wait(t.Context(), condition)
			ended <- err
		}()
	}
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	for range 4 {
		if err := <-ended; !errors.Is(err, engine.ErrStopped) {
			t.Errorf("on a closed node: %v", err)
		}
	}
	if _, err := r.Wait(t.Context(), engine.MembershipHas(1)); err != nil {
		t.Errorf("a condition that holds in the last metrics: %v", err)
	}
}

// askedContext calls asked once, when a call has checked whether it has ended.
type askedContext struct {
	context.Context
	asked func()
}

func (c *askedContext) Err() error {
	err := c.Context.Err()
	if asked := c.asked; asked != nil {
		c.asked = nil
		asked()
	}
	return err
}

// TestWatchNeverGoesBack: after its first value, a watcher never gets an older copy that was made
// for another one.
func TestWatchNeverGoesBack(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	propose := func() {
		if _, err := r.Propose(t.Context(), []byte("x")); err != nil {
			t.Fatal(err)
		}
	}
	entries := func(m engine.Metrics) uint64 { return m.Entries }
	ctx := &askedContext{t.Context(), func() {
		for n := range engine.Watch(t.Context(), r, entries) {
			if n > 0 {
				break
			}
			propose()
		}
		propose() // nobody waits for a copy of this
	}}
	last := uint64(0)
	for n := range engine.Watch(ctx, r, entries) {
		if n < last {
			t.Fatalf("%d entries were seen, and then %d", last, n)
		}
		if last = n; n == 3 {
			break
		}
		propose()
	}
}

// TestWaitEndsWithItsContextWhileTheLoopIsBusy: only the loop knows the node's state, but the
// caller need not wait for it.
func TestWaitEndsWithItsContextWhileTheLoopIsBusy(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	hold, held := make(chan struct{}), make(chan struct{})
	defer close(hold)
	go func() { _ = r.Inspect(t.Context(), func(*engine.View) { close(held); <-hold }) }()
	<-held
	ctx, cancel := context.WithCancel(t.Context())
	ended := make(chan struct{})
	go func() {
		defer close(ended)
		if _, err := r.Wait(&askedContext{ctx, cancel}, engine.HasLeader()); !errors.Is(err, context.Canceled) {
			t.Errorf("Wait: %v, want %v", err, context.Canceled)
		}
	}()
	testbed.Within(t, "the wait", ended)
}
