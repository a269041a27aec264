package writes

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// called reports whether err is, or wraps, the error with this name in the table.
func called(err error, name string) bool {
	example := each[name].err
	if example == nil {
		example = foreignErrors[name]
	}
	if strings.HasPrefix(name[strings.Index(name, ".")+1:], "Err") || foreignErrors[name] != nil {
		return errors.Is(err, example)
	}
	return errors.As(err, reflect.New(reflect.TypeOf(example)).Interface())
}

// provocation is a call that must end with the named error.
type provocation struct {
	name string
	call func() error
}

// traces returns everything on the nodes that a successful call would change.
func traces(c *testbed.Cluster) string {
	var b strings.Builder
	for id := codec.NodeID(1); id <= codec.NodeID(len(c.Nodes)); id++ {
		m := c.Nodes[id].Metrics()
		fmt.Fprintln(&b, id, m.Vote, m.Last, m.Membership.LogID, m.Purged, m.Snapshot, c.Machines[id].Len())
	}
	return b.String()
}

// provoke makes the calls in order. Each must return its error with the outcome "not done", and
// change nothing.
func provoke(c *testbed.Cluster, provocations ...provocation) {
	c.T.Helper()
	for _, p := range provocations {
		before := traces(c)
		err := p.call()
		if !called(err, p.name) || engine.FateOf(err) != engine.FateNotDone {
			c.T.Errorf("%s, %v: the call ended with %v", p.name, engine.FateOf(err), err)
		}
		if after := traces(c); after != before {
			c.T.Errorf("%v: it left traces\n%safter\n%s", err, after, before)
		}
	}
}

// TestRefusedCallsLeaveNoTrace: after an error with the outcome "not done", no node has changed.
func TestRefusedCallsLeaveNoTrace(t *testing.T) { testbed.Watched(t, testRefusedCallsLeaveNoTrace) }

func testRefusedCallsLeaveNoTrace(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
		cfg.LeaseReads, cfg.ProposalBytesMax = true, 1000
	}})
	c.Propose("x")
	ctx, leader := t.Context(), c.Leader()
	follower := c.Nodes[leader.NodeID()%3+1]
	if _, err := leader.ChangeMembership(ctx, engine.AddLearner(codec.Node{ID: 9, Address: "nowhere"})); err != nil {
		t.Fatal(err)
	}
	ended, cancel := context.WithCancel(ctx)
	cancel()
	soon := func() context.Context {
		soon, cancel := context.WithTimeout(ctx, 30*time.Millisecond)
		t.Cleanup(cancel)
		return soon
	}
	behind := func(call func(context.Context) error) func() error { // a member that is slow to look at a call has no time left to say who is behind
		return func() (err error) {
			for waitTimeout := 30 * time.Millisecond; waitTimeout < time.Minute && !errors.As(err, new(*engine.BehindError)); waitTimeout *= 4 {
				soon, cancel := context.WithTimeout(ctx, waitTimeout)
				err = call(soon)
				cancel()
			}
			return err
		}
	}
	x, self := []byte("refused"), c.Node(leader.NodeID())
	self.Priority = 5
	change := func(ctx context.Context, r *engine.Raft, changes ...engine.Change) func() error {
		return func() error { return testbed.Err(r.ChangeMembership(ctx, changes...)) }
	}
	flexible := codec.QuorumSystem{Kind: codec.QuorumFlexible, Write: 1, Election: 1}
	var calls []provocation
	add := func(name string, call func() error) { calls = append(calls, provocation{name, call}) }
	add("NotLeaderError", func() error { return testbed.Err(follower.Propose(ctx, x)) })
	add("NotLeaderError", func() error { return testbed.Err(follower.ProposeBatch(ctx, [][]byte{x, x})) })
	add("NotLeaderError", func() error { return testbed.Err(follower.OpenSession(ctx)) })
	add("NotLeaderError", func() error { return testbed.Err(follower.Barrier(ctx)) })
	add("NotLeaderError", func() error { return testbed.Err(follower.Restore(ctx, bytes.NewReader(x))) })
	add("NotLeaderError", func() error { return follower.TransferLeadership(ctx, 0) })
	add("NotLeaderError", change(ctx, follower, engine.SetNode(self)))
	add("LeadershipError", func() error {
		return testbed.Err(leader.Submit(ctx, engine.Proposal{Data: x, IfLeader: codec.LeaderID{Term: 99, Node: 1}}))
	})
	add("ErrTooLarge", func() error { return testbed.Err(leader.Propose(ctx, make([]byte, 1001))) })
	add("ErrTooLarge", func() error {
		return testbed.Err(follower.Submit(ctx, engine.Proposal{Data: make([]byte, 1001), Forward: true}))
	})
	add("ArgumentError", func() error { return leader.SubmitAsync(context.Background(), engine.Proposal{Data: x}, nil) })
	add("context.Canceled", func() error { return testbed.Err(leader.Propose(ended, x)) })
	add("context.Canceled", func() error { return testbed.Err(follower.Submit(ended, engine.Proposal{Data: x, Forward: true})) })
	add("context.Canceled", func() error { return leader.TransferLeadership(ended, 0) })
	add("context.Canceled", func() error { return leader.Trigger().Purge(ended, 1) })
	add("context.Canceled", change(ended, leader, engine.SetNode(self)))
	add("context.DeadlineExceeded", func() error { return testbed.Err(leader.Wait(soon(), engine.TermAtLeast(1<<50))) })
	add("ErrMembership", change(ctx, leader, engine.SetConfigs()))
	add("IntersectionError", change(ctx, leader, engine.SetQuorum(flexible)))
	add("ErrNotMember", change(ctx, leader, engine.Remove(77)))
	add("ErrNotMember", func() error { return leader.WaitCaughtUp(ctx, 77) })
	add("ErrInitialized", func() error {
		return leader.Initialize(ctx, codec.NewMembership(codec.SeveralLeadersPerTerm, c.Node(leader.NodeID())))
	})
	add("ChangedError", change(ctx, leader, engine.IfMembership(codec.LogID{Index: 77}), engine.SetNode(self)))
	add("BehindError", behind(func(ctx context.Context) error { return change(ctx, leader, engine.Promote(9))() }))
	add("BehindError", behind(func(ctx context.Context) error { return leader.WaitCaughtUp(ctx, 9) }))
	add("ErrTransferTarget", func() error { return leader.TransferLeadership(ctx, leader.NodeID()) })
	add("ErrMayNotCampaign", func() error { return follower.Trigger().Elect() })
	add("ErrLeaseReads", func() error { return follower.ForgetLeader() })
	add("ErrNotSnapshotter", func() error { return testbed.Err(leader.Trigger().Snapshot(ctx)) })
	add("ErrNotSnapshotter", func() error { return testbed.Err(leader.Restore(ctx, bytes.NewReader(x))) })
	add("ErrNothingToPurge", func() error { return leader.Trigger().Purge(ctx, 1) })
	c.AwaitApplied()
	provoke(c, calls...)

	_, err := leader.ChangeMembership(soon(), engine.AddVoter(codec.Node{ID: 10, Address: "nowhere"}))
	now := leader.Membership()
	if !called(err, "StagedError") || engine.FateOf(err) != engine.FateNotDone || now.IsVoter(10) || len(now.Nodes) != 5 {
		t.Errorf("a voter that does not exist: %v; the members are %v", err, now.Nodes)
	}
}

// TestCallsThatWaitAndEnd: outcomes of calls that can't complete, on a leader that is cut off.
func TestCallsThatWaitAndEnd(t *testing.T) { testbed.Watched(t, testCallsThatWaitAndEnd) }

func testCallsThatWaitAndEnd(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
		testbed.NoElections(cfg)
		testbed.NoRecords(cfg)
	}})
	c.Propose("x")
	c.AwaitApplied()
	leader := c.Leader()
	others := c.Others(leader.NodeID())
	c.AwaitAcks(leader)
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, others)
	within := func(d time.Duration) context.Context {
		soon, cancel := context.WithTimeout(t.Context(), d)
		t.Cleanup(cancel)
		return soon
	}
	transfer, before := make(chan error, 1), leader.Metrics().Last.Index
	go func() { transfer <- leader.TransferLeadership(within(3*time.Second), others[0]) }()
	if _, err := leader.Wait(t.Context(), engine.When("the transfer", func(m engine.Metrics) bool { return m.Blocked })); err != nil {
		t.Fatal(err)
	}
	provoke(c,
		provocation{"ErrTransferInProgress", func() error { return leader.TransferLeadership(t.Context(), others[1]) }},
		provocation{"ErrTransferInProgress", func() error { return testbed.Err(leader.ChangeMembership(t.Context(), engine.Demote(others[0]))) }},
		provocation{"ErrNoLeaderToForget", leader.ForgetLeader},
	)
	if err := <-transfer; !called(err, "TransferError") || engine.FateOf(err) != engine.FateUnknown {
		t.Errorf("a transfer to a node that is cut off: %v", err)
	}
	// The target may get the request to campaign only now; an entry makes that void.
	ended := engine.When("the transfer to end", func(m engine.Metrics) bool { return !m.Blocked && m.Last.Index > before })
	if _, err := leader.Wait(t.Context(), ended); err != nil {
		t.Fatal(err)
	}
	provoke(c, provocation{"QuorumError", func() error { return testbed.Err(leader.ReadIndex(within(500 * time.Millisecond))) }})
	// It ends once the change has begun, however long that takes.
	ctx, cancel := context.WithCancel(t.Context())
	defer cancel()
	change := make(chan error, 1)
	go func() { change <- testbed.Err(leader.ChangeMembership(ctx, engine.Demote(others[0]))) }()
	begun := engine.When("the change to begin", func(m engine.Metrics) bool { return m.Membership.Transient })
	if _, err := leader.Wait(t.Context(), begun); err != nil {
		t.Fatal(err)
	}
	cancel()
	err := <-change
	if !called(err, "UnknownError") || engine.FateOf(err) != engine.FateUnknown {
		t.Errorf("a change that could not be committed: %v", err)
	}
	if _, err := leader.ChangeMembership(t.Context(), engine.Demote(others[1])); !called(err, "ErrChangeInProgress") || engine.FateOf(err) != engine.FateNotDone {
		t.Errorf("a change behind it: %v", err)
	}
	c.Cables.Heal() // and it comes about
	if _, err := leader.Wait(t.Context(), engine.VotersAre(c.Others(others[0])...)); err != nil {
		t.Error(err)
	}
}

// TestUnknownMayBeEither: two proposals end with the same error; one is later applied everywhere,
// the other nowhere.
func TestUnknownMayBeEither(t *testing.T) {
	for _, another := range []bool{false, true} {
		t.Run(fmt.Sprintf("another leader: %v", another), func(t *testing.T) {
			testbed.Watched(t, func(t *testing.T) { unknownMayBeEither(t, another) })
		})
	}
}

func unknownMayBeEither(t *testing.T, another bool) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: testbed.NoElections})
	old := c.Leader()
	others := c.Others(old.NodeID())
	c.Cables.Part([]codec.NodeID{old.NodeID()}, others)
	soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := old.Propose(soon, []byte("unknown"))
	if !called(err, "UnknownError") || engine.FateOf(err) != engine.FateUnknown {
		t.Fatalf("a proposal that a leader took and could not commit: %v", err)
	}
	if !another {
		c.Cables.Heal()
		c.Agree(1)
		c.WantStates("unknown")
		return
	}
	for _, id := range others {
		if err := c.Nodes[id].ForgetLeader(); err != nil {
			t.Fatal(err)
		}
	}
	if err := c.Nodes[others[0]].Trigger().Elect(); err != nil {
		t.Fatal(err)
	}
	c.LeaderAmong(others)
	c.Cables.Heal()
	if _, err := old.Wait(t.Context(), engine.LeaderIs(others[0])); err != nil {
		t.Fatal(err)
	}
	c.Propose("next")
	c.WantStates("next")
}
