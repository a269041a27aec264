package writes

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

func TestIfLeaderHoldsToItsLeadership(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables, o.Adjust = true, testbed.LongTimeouts
		c := testbed.Start(t, o)
		leader := c.Leader()
		r, err := leader.Propose(t.Context(), []byte("a"))
		if err != nil {
			t.Fatal(err)
		}
		lead := r.LogID.Leader
		if r, err = leader.Submit(t.Context(), engine.Proposal{Data: []byte("b"), IfLeader: lead}); err != nil || r.LogID.Leader != lead {
			t.Fatalf("under its own leadership: %v, %v", r.LogID, err)
		}
		for _, other := range []codec.LeaderID{{Term: lead.Term + 1, Node: lead.Node}, {Term: lead.Term, Node: lead.Node + 1}} {
			var refused *engine.LeadershipError
			_, err := leader.Submit(t.Context(), engine.Proposal{Data: []byte("never"), IfLeader: other})
			if !errors.As(err, &refused) || refused.Want != other || refused.Vote.Leader != lead || refused.Node != leader.NodeID() {
				t.Fatalf("under another: %v", err)
			}
		}
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
		next := c.Succeed(c.Others(leader.NodeID()))
		if _, err := next.Submit(t.Context(), engine.Proposal{Data: []byte("never"), IfLeader: lead}); !errors.As(err, new(*engine.LeadershipError)) {
			t.Fatalf("at the next leader: %v", err)
		}
		c.Cables.Heal()
		if _, err := next.Propose(t.Context(), []byte("c")); err != nil {
			t.Fatal(err)
		}
		testbed.Until(t, "the old leader to follow", func() bool { return !testbed.Leads(leader) })
		if _, err := leader.Submit(t.Context(), engine.Proposal{Data: []byte("never"), IfLeader: lead}); !errors.As(err, new(*engine.NotLeaderError)) {
			t.Fatalf("at the old leader: %v", err)
		}
		c.Once(3)
	})
}

// TestCommitIsNoticedBeforeItIsApplied: while the state machine is busy, the commit of later
// entries is still reported.
func TestCommitIsNoticedBeforeItIsApplied(t *testing.T) {
	t.Parallel()
	sm := newGatedRegister()
	r := testbed.OpenAlone(t, sm, func(*engine.Config) {})
	ids, answers := make(chan codec.LogID, 3), make(chan engine.Result, 3)
	for n := range 3 {
		go func() {
			result, err := r.Submit(t.Context(), engine.Proposal{Data: []byte{byte(n)}, Committed: func(id codec.LogID) { ids <- id }})
			if err != nil {
				t.Error(err)
			}
			answers <- result
		}()
	}
	noticed := map[codec.LogID]bool{}
	for range 3 {
		noticed[<-ids] = true
	}
	if n := sm.Len(); n != 0 || len(answers) != 0 {
		t.Fatalf("%d entries are applied, %d answered", n, len(answers))
	}
	close(sm.gate)
	for range 3 {
		if result := <-answers; !noticed[result.LogID] {
			t.Errorf("the entry %v was answered without its notice; noticed were %v", result.LogID, noticed)
		}
	}
	if len(noticed) != 3 || len(ids) != 0 {
		t.Errorf("notices of %v, and %d more", noticed, len(ids))
	}
}

// TestNoNoticeOfWhatIsNotCommitted: a leader without a quorum calls no Committed function, nor does
// it for entries that another leader replaced.
func TestNoNoticeOfWhatIsNotCommitted(t *testing.T) {
	testbed.Watched(t, testNoNoticeOfWhatIsNotCommitted)
}

func testNoNoticeOfWhatIsNotCommitted(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Cables: true})
	c.Propose("before")
	old := c.Leader()
	c.Cables.Part([]codec.NodeID{old.NodeID()}, c.Others(old.NodeID()))
	_, err := old.Submit(t.Context(), engine.Proposal{Data: []byte("lost"), Committed: func(id codec.LogID) {
		t.Errorf("%v is said to be committed", id)
	}})
	if !errors.As(err, new(*engine.UnknownError)) {
		t.Fatalf("got %v", err)
	}
	next := c.LeaderAmong(c.Others(old.NodeID()))
	for n := range 3 {
		if _, err := next.Propose(t.Context(), fmt.Append(nil, n)); err != nil {
			t.Fatal(err)
		}
	}
	c.Cables.Heal()
	c.Once(4)
}

func TestSubmitWithAnEndedContext(t *testing.T) { testbed.Watched(t, testSubmitWithAnEndedContext) }

func testSubmitWithAnEndedContext(t *testing.T) {
	sm := newGatedRegister()
	r := testbed.OpenAlone(t, sm, func(*engine.Config) {})
	ctx, cancel := context.WithTimeout(t.Context(), 10*time.Millisecond)
	defer cancel()
	_, err := r.Submit(ctx, engine.Proposal{Data: []byte("x"), Committed: func(codec.LogID) {}})
	if !errors.As(err, new(*engine.UnknownError)) || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("got %v", err)
	}
	close(sm.gate)
}

// TestConditionsOfNothing: conditions without a function are rejected, also within others.
func TestConditionsOfNothing(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAloneIn(t, t.TempDir(), &testbed.Blob{}, nil)
	for _, c := range []engine.Condition{{What: "nothing"}, engine.All(engine.LeaderIs(1), engine.Condition{What: "nothing"}), engine.Any(engine.Condition{What: "nothing"}, engine.LeaderIs(1))} {
		if _, err := r.Wait(t.Context(), c); !errors.As(err, new(*engine.ArgumentError)) {
			t.Errorf("%s: %v, want that it is refused", c.What, err)
		}
	}
}

// A proposal that is valid only on a leader would fail whenever the leadership has moved.
func TestProposalsAreCheckedAlikeOnEveryNode(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
		forwarding := testbed.Resume(t, c.Leader(), testbed.OpenSession(t, c.Leader()).State(), engine.Forwarding())
		committed := func(engine.LogID) { t.Error("a refused proposal was committed") }
		for name, p := range map[string]engine.Proposal{
			"Bulk and Forward":                  {Bulk: true, Forward: true},
			"Bulk in a forwarding session":      {Bulk: true, Session: forwarding},
			"Committed and Forward":             {Committed: committed, Forward: true},
			"Committed in a forwarding session": {Committed: committed, Session: forwarding},
			"a serial number without a session": {Serial: 1},
		} {
			for id, node := range c.Nodes {
				_, blocking := node.Submit(t.Context(), p)
				async := node.SubmitAsync(t.Context(), p, func(engine.Result, error) { t.Errorf("%s was answered", name) })
				if !errors.As(blocking, new(*engine.ArgumentError)) || !errors.As(async, new(*engine.ArgumentError)) {
					t.Errorf("%s on node %d: Submit returns %v, and SubmitAsync %v", name, id, blocking, async)
				}
			}
		}
	})
}
