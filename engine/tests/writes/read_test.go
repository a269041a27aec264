package writes

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestReadsSeeWhatWasAcknowledged: on every node, by every kind of read, right after each
// acknowledgement.
func TestReadsSeeWhatWasAcknowledged(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Nodes = 4
		o.Adjust = func(cfg *engine.Config) { cfg.LeaseReads = true }
		o.First = func(nodes []codec.Node) codec.Membership { // the last one is a learner
			m := codec.NewMembership(codec.SeveralLeadersPerTerm, nodes...)
			m.Configs[0].Voters = m.Configs[0].Voters[:3]
			return m
		}
		c := testbed.Start(t, o)
		for n := range 20 {
			ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
			defer cancel()
			data := fmt.Sprint(n)
			at := c.Propose(data).LogID.Index
			for id, node := range c.Nodes {
				index, err := node.ReadIndex(ctx)
				if err != nil || index < at {
					t.Fatalf("node %d: ReadIndex = %d, %v, behind an entry at %d", id, index, err, at)
				}
				if index, err = node.EnsureLinearizable(ctx); err != nil || index < at || !c.Machines[id].Holds(data) {
					t.Fatalf("node %d: EnsureLinearizable = %d, %v, entry %q at %d is there: %v", id, index, err, data, at, c.Machines[id].Holds(data))
				}
				seen := false
				if err = node.LeaseRead(ctx, func() error { seen = c.Machines[id].Holds(data); return nil }); err != nil || !seen {
					t.Fatalf("node %d: LeaseRead = %v, entry %q is there: %v", id, err, data, seen)
				}
				if index, err = node.ReadStale(ctx, 0); err != nil || index < at {
					t.Fatalf("node %d: ReadStale of no age = %d, %v, behind an entry at %d", id, index, err, at)
				}
			}
		}
	})
}

// TestReadersShareRounds: thousands of reads that wait while nothing can be confirmed share very
// few round trips.
func TestReadersShareRounds(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: testbed.LongTimeouts})
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		follower := c.Nodes[leader.NodeID()%3+1]
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		for _, n := range []*engine.Raft{leader, follower} {
			c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
			before := n.Metrics().Reads
			var wg sync.WaitGroup
			for range 2000 {
				wg.Go(func() {
					if _, err := n.EnsureLinearizable(ctx); err != nil {
						t.Error(err)
					}
				})
			}
			synctest.Wait() // all of them wait
			c.Cables.Heal()
			wg.Wait()
			if rounds := n.Metrics().Reads - before; rounds == 0 || rounds > 4*replica.ReadRequestsMax {
				t.Errorf("2000 readers on node %d took %d rounds", n.NodeID(), rounds)
			}
		}
	})
}

// TestReadGoesOnWithTheNextLeader: the leader is cut off while reads wait on it and on a follower.
// The next leader's entries answer them.
func TestReadGoesOnWithTheNextLeader(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Cables = true
		c := testbed.Start(t, o)
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		rest := c.Others(leader.NodeID())
		ctx, cancel := context.WithTimeout(t.Context(), 20*time.Second)
		defer cancel()
		type answer struct {
			id    codec.NodeID
			index codec.Index
			err   error
		}
		answers := make(chan answer, 2)
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, rest)
		for _, n := range []*engine.Raft{leader, c.Nodes[rest[0]]} {
			go func() {
				index, err := n.EnsureLinearizable(ctx)
				answers <- answer{n.NodeID(), index, err}
			}()
		}
		c.LeaderAmong(rest)
		at := proposeAmong(c, rest, "y").LogID.Index
		c.Cables.Heal()
		for range 2 {
			a := <-answers
			switch {
			case a.err != nil:
				t.Errorf("node %d: %v", a.id, a.err)
			case a.id == leader.NodeID() && a.index < at:
				t.Errorf("the leader that was cut off read up to %d, an entry was committed at %d", a.index, at)
			}
		}
	})
}

// proposeAmong proposes at the leader among these nodes.
func proposeAmong(c *testbed.Cluster, ids []codec.NodeID, data string) engine.Result {
	c.T.Helper()
	ctx, cancel := context.WithTimeout(c.T.Context(), 20*time.Second)
	defer cancel()
	for {
		r, err := c.LeaderAmong(ids).Propose(ctx, []byte(data))
		if err == nil {
			return r
		}
		if ctx.Err() != nil {
			c.T.Fatalf("proposing %q: %v", data, err)
		}
	}
}

// TestReadsEndWithTheirContext, and each error says what was missing.
func TestReadsEndWithTheirContext(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: testbed.LongTimeouts})
		c.Propose("x")
		c.Agree(1)
		leader := c.Leader()
		follower := c.Nodes[leader.NodeID()%3+1]
		c.Cables.Part([]codec.NodeID{1}, []codec.NodeID{2, 3})
		c.Cables.Part([]codec.NodeID{2}, []codec.NodeID{3})
		read := func(n *engine.Raft) error {
			ctx, cancel := context.WithCancel(t.Context())
			ended := make(chan error, 1)
			go func() { ended <- testbed.Err(n.EnsureLinearizable(ctx)) }()
			time.Sleep(time.Millisecond) // the read waits
			cancel()
			return <-ended
		}
		for _, n := range []*engine.Raft{leader, follower} {
			err := read(n)
			var quorum *engine.QuorumError
			if !errors.As(err, &quorum) || quorum.Leader != leader.NodeID() || quorum.Node != n.NodeID() || quorum.Waited <= 0 ||
				!errors.Is(err, context.Canceled) {
				t.Errorf("node %d with its leader cut off: %v, want a QuorumError and the context's", n.NodeID(), err)
			}
		}
		if _, err := leader.Wait(t.Context(), engine.LeaderIs(0)); err != nil {
			t.Fatal(err)
		}
		err := read(leader)
		var elsewhere *engine.NotLeaderError
		if !errors.As(err, &elsewhere) || elsewhere.Leader.ID != 0 || !errors.Is(err, context.Canceled) {
			t.Errorf("without a leader: %v, want a NotLeaderError that names none, and the context's", err)
		}
		ctx, cancel := context.WithCancelCause(t.Context())
		enough := errors.New("enough")
		cancel(enough)
		for name, err := range map[string]error{
			"EnsureLinearizable": testbed.Err(leader.EnsureLinearizable(ctx)), "ReadIndex": testbed.Err(leader.ReadIndex(ctx)),
			"ReadStale": testbed.Err(leader.ReadStale(ctx, time.Hour)), "Barrier": testbed.Err(leader.Barrier(ctx)),
		} {
			if !endedBy(err, enough) {
				t.Errorf("%s with a context that has ended: %v, want a ContextError", name, err)
			}
		}
	})
}

// TestReadWaitsForTheStateMachine: a confirmed read waits until the index is applied.
func TestReadWaitsForTheStateMachine(t *testing.T) {
	t.Parallel()
	hold := make(chan struct{})
	sm := &testbed.Blob{Applying: func(engine.Entry) error { <-hold; return nil }}
	r := testbed.OpenAlone(t, sm, func(cfg *engine.Config) { cfg.LeaseReads = true })
	settled, err := r.Wait(t.Context(), engine.When("the leader's own entries are committed", func(m engine.Metrics) bool {
		self, _ := m.Membership.Node(1)
		return m.Membership.Committed && !self.Incarnation.IsZero()
	}))
	if err != nil {
		t.Fatal(err)
	}
	answered := make(chan error, 1)
	if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("x")}, func(_ engine.Result, err error) { answered <- err }); err != nil {
		t.Fatal(err)
	}
	if _, err := r.Wait(t.Context(), engine.CommittedAtLeast(settled.Last.Index+1)); err != nil {
		t.Fatal(err)
	}
	index, err := r.ReadIndex(t.Context())
	if err != nil || index != r.Metrics().Commit {
		t.Errorf("ReadIndex = %d, %v, want the commit", index, err)
	}
	var lag *engine.LagError
	for waitTimeout := 20 * time.Millisecond; waitTimeout < time.Minute && !errors.As(err, &lag); waitTimeout *= 4 { // a slow node knows no index by then
		ctx, cancel := context.WithTimeout(t.Context(), waitTimeout)
		_, err = r.EnsureLinearizable(ctx)
		cancel()
	}
	if !errors.As(err, &lag) || lag.Index != index || lag.Applied >= index || !errors.Is(err, context.DeadlineExceeded) {
		t.Errorf("EnsureLinearizable = %v, want a LagError and the context's", err)
	}
	done := make(chan error, 1)
	go func() { done <- r.LeaseRead(t.Context(), func() error { return nil }) }()
	select {
	case err := <-done:
		t.Errorf("LeaseRead = %v before the entry was applied", err)
	case hold <- struct{}{}:
	}
	if err := errors.Join(<-answered, <-done); err != nil {
		t.Error(err)
	}
	stopped := errors.New("the caller's own")
	if err := r.LeaseRead(t.Context(), func() error { return stopped }); err != stopped {
		t.Errorf("LeaseRead = %v, want what the function returned", err)
	}
}

// TestReadRefusals: reads on a witness, and others that must return an error.
func TestReadRefusals(t *testing.T) { testbed.Virtually(t, testReadRefusals) }

func testReadRefusals(t *testing.T) {
	c := testbed.Start(t, testbed.WithWitness(testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) { cfg.LeaseReads = cfg.NodeID != 1 }}))
	at := c.Propose("x").LogID.Index
	var witness, plain *engine.Raft
	for id, n := range c.Nodes {
		if c.Configs[id].Witness {
			witness = n
		} else if !c.Configs[id].LeaseReads {
			plain = n
		}
	}
	nothing := func() error { t.Error("it reads"); return nil }
	for name, err := range map[string]error{
		"EnsureLinearizable": testbed.Err(witness.EnsureLinearizable(t.Context())), "LeaseRead": witness.LeaseRead(t.Context(), nothing),
		"ReadStale": testbed.Err(witness.ReadStale(t.Context(), time.Hour)),
	} {
		if !errors.Is(err, engine.ErrNoState) {
			t.Errorf("%s on a witness: %v, want %v", name, err, engine.ErrNoState)
		}
	}
	if index, err := witness.ReadIndex(t.Context()); err != nil || index < at {
		t.Errorf("ReadIndex on a witness = %d, %v", index, err)
	}
	if err := plain.LeaseRead(t.Context(), nothing); !errors.Is(err, engine.ErrLeaseReadsOff) {
		t.Errorf("LeaseRead without the setting: %v", err)
	}
	var argument *engine.ArgumentError
	if _, err := plain.ReadStale(t.Context(), -time.Second); !errors.As(err, &argument) || err.Error() != "ReadStale with -1s, want an age of 0 or more" {
		t.Errorf("ReadStale with a negative age: %v", err)
	}
}

// TestReadsOfANodeThatEnds return an error.
func TestReadsOfANodeThatEnds(t *testing.T) { testbed.Watched(t, testReadsOfANodeThatEnds) }

func testReadsOfANodeThatEnds(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true, Adjust: func(cfg *engine.Config) {
		cfg.LeaseReads = true
	}})
	c.Propose("x")
	c.Agree(1)
	leader := c.Leader()
	c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
	ctx := context.Background()
	calls := []func() error{
		func() error { return testbed.Err(leader.EnsureLinearizable(ctx)) },
		func() error { return testbed.Err(leader.ReadIndex(ctx)) },
		func() error { return testbed.Err(leader.ReadStale(ctx, 0)) },
		func() error { return testbed.Err(leader.Barrier(ctx)) },
	}
	ended := make(chan error, 100)
	for _, call := range calls {
		for range 10 {
			go func() { ended <- call() }()
		}
	}
	synctest.Wait() // all of them wait
	c.Close(leader.NodeID())
	for range 10 * len(calls) {
		if err := <-ended; !errors.Is(err, engine.ErrStopped) {
			t.Errorf("a read that waited: %v, want %v", err, engine.ErrStopped)
		}
	}
	calls = append(calls, func() error { return leader.LeaseRead(ctx, func() error { return nil }) })
	for i, call := range calls {
		if err := call(); !errors.Is(err, engine.ErrStopped) {
			t.Errorf("call %d on a closed node: %v, want %v", i, err, engine.ErrStopped)
		}
	}
}

// A node without a quorum takes only a limited number of rounds of reads. Its member never learns
// of the later ones, which must end with the node all the same.
func TestCloseEndsReadsThatWereNotTaken(t *testing.T) {
	testbed.Virtually(t, func(t *testing.T) {
		c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Cables: true})
		leader := c.Leader()
		c.Cables.Part([]codec.NodeID{leader.NodeID()}, c.Others(leader.NodeID()))
		ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
		defer cancel()
		const reads = 4 * replica.ReadRequestsMax
		ended := make(chan error, reads)
		for range reads {
			go func() { ended <- testbed.Err(leader.EnsureLinearizable(ctx)) }()
			synctest.Wait() // so that no two reads share a round while the node still takes them
		}
		c.Close(leader.NodeID())
		synctest.Wait()
		if len(ended) < reads {
			t.Fatalf("%d of %d reads still wait after Close", reads-len(ended), reads)
		}
		for range reads {
			if err := <-ended; !errors.Is(err, engine.ErrStopped) {
				t.Fatalf("got %v, want %v", err, engine.ErrStopped)
			}
		}
	})
}
