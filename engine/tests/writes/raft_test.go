package writes

import (
	"context"
	"errors"
	"fmt"
	"math"
	"runtime"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/testbed"
)

func TestClusterAppliesWhatItAcknowledges(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		leader := c.Leader()
		var wg sync.WaitGroup
		for client := range 20 {
			wg.Go(func() {
				for n := range 50 {
					if _, err := leader.Propose(t.Context(), fmt.Appendf(nil, "%d/%d", client, n)); err != nil {
						t.Errorf("client %d: %v", client, err)
						return
					}
				}
			})
		}
		wg.Wait()
		c.Agree(1000)
		m := leader.Metrics()
		if m.Applied != m.Commit || m.Entries != 1000 || len(m.Peers) != 2 {
			t.Errorf("metrics of the leader: %+v", m)
		}
	})
}

func TestResultsAreTheStateMachines(t *testing.T) { testbed.Watched(t, testResultsAreTheStateMachines) }

func testResultsAreTheStateMachines(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	leader := c.Leader()
	if r, err := leader.Propose(t.Context(), []byte("a")); err != nil || string(r.Data) != "1" || r.LogID.Index < 2 {
		t.Fatalf("Propose = %v %q, %v", r.LogID, r.Data, err)
	}
	results, err := leader.ProposeBatch(t.Context(), [][]byte{[]byte("b"), []byte("c")})
	if err != nil || len(results) != 2 || string(results[0].Data) != "2" || string(results[1].Data) != "3" {
		t.Fatalf("ProposeBatch = %v, %v", results, err)
	}
	async := make(chan string, 1)
	if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("d")}, func(r engine.Result, err error) { async <- fmt.Sprint(string(r.Data), err) }); err != nil {
		t.Fatal(err)
	}
	if got := <-async; got != "4<nil>" {
		t.Fatalf("SubmitAsync gave %q", got)
	}
	if r, err := leader.Propose(t.Context(), nil); err != nil || string(r.Data) != "5" {
		t.Fatalf("an empty proposal = %q, %v", r.Data, err)
	}
	c.Agree(5)
}

func TestFollowerNamesTheLeader(t *testing.T) { testbed.Virtually(t, testFollowerNamesTheLeader) }

func testFollowerNamesTheLeader(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, TCP: true, Adjust: testbed.LongTimeouts})
	c.Propose("x")
	c.Agree(1) // a node that knows the leader may not know its address before
	leader := c.Leader()
	for id, n := range c.Nodes {
		if n == leader {
			continue
		}
		known, err := n.WaitLeader(t.Context())
		if err != nil || known.ID != leader.NodeID() {
			t.Fatalf("node %d waits for its leader: %v, %v", id, known, err)
		}
		_, err = n.Propose(t.Context(), []byte("y"))
		var notLeader *engine.NotLeaderError
		want := codec.Node{ID: leader.NodeID(), Address: leader.Addr()}
		if !errors.As(err, &notLeader) || notLeader.Leader.ID != want.ID || notLeader.Leader.Address != want.Address || notLeader.Node != id {
			t.Fatalf("node %d answered %v, want a NotLeaderError with %v", id, err, want)
		}
		if _, err := n.ProposeBatch(t.Context(), [][]byte{nil}); !errors.As(err, &notLeader) {
			t.Fatalf("ProposeBatch: %v", err)
		}
		if err := n.SubmitAsync(context.Background(), engine.Proposal{Data: nil}, func(engine.Result, error) { t.Error("called") }); !errors.As(err, &notLeader) {
			t.Fatalf("SubmitAsync: %v", err)
		}
	}
}

// TestWaitLeaderTellsWhereTheLeaderIs, also on nodes that hear it before they have the membership:
// those of a new cluster, and an added one.
func TestWaitLeaderTellsWhereTheLeaderIs(t *testing.T) {
	testbed.Watched(t, func(t *testing.T) {
		c := testbed.New(t, testbed.Options{Memory: true})
		told := make(chan codec.Node, 8)
		await := func(id codec.NodeID) codec.Node {
			n := c.Add(id)
			r := c.Nodes[id]
			if _, err := r.OnLeaderChange(func(leader engine.Node, _ engine.Vote) {
				if leader.ID != 0 {
					told <- leader
				}
			}); err != nil {
				t.Error(err)
			}
			go func() {
				leader, err := r.WaitLeader(t.Context())
				if err != nil {
					t.Errorf("node %d: %v", id, err)
				}
				told <- leader
			}()
			return n
		}
		check := func(answers int) {
			for range answers {
				if leader := <-told; leader.ID == 0 || leader.Address != c.Nodes[leader.ID].Addr() {
					t.Errorf("the leader is node %d at %q", leader.ID, leader.Address)
				}
			}
		}
		if err := c.Nodes[await(1).ID].Initialize(t.Context(), engine.NewMembership(c.Node(1), await(2), await(3))); err != nil {
			t.Fatal(err)
		}
		check(6)
		if _, err := c.Leader().ChangeMembership(t.Context(), engine.AddVoter(await(4))); err != nil {
			t.Fatal(err)
		}
		check(2)
		synctest.Wait()
		if len(told) > 0 {
			t.Errorf("another leader was told: %v", <-told)
		}
	})
}

// TestNotLeaderErrorWithoutAnAddress: a node may know its leader before it knows the address.
func TestNotLeaderErrorWithoutAnAddress(t *testing.T) {
	t.Parallel()
	err := &engine.NotLeaderError{Node: 2, Leader: codec.Node{ID: 1}}
	if got := err.Error(); got != "node 2 is not the leader; node 1 is" {
		t.Error(got)
	}
}

func TestSingleNode(t *testing.T) { testbed.Virtually(t, testSingleNode) }

func testSingleNode(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 1, TCP: true})
	for n := range 100 {
		c.Propose(fmt.Sprint(n))
	}
	c.Close(1)
	c.Open(1)
	c.Propose("after the restart")
	c.Agree(101)
}

func TestClusterRestartsWithEverythingItAcknowledged(t *testing.T) {
	testbed.Virtually(t, testClusterRestartsWithEverythingItAcknowledged)
}

func testClusterRestartsWithEverythingItAcknowledged(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true}) // a put that is repeated stands twice
	for n := range 200 {
		c.Propose(fmt.Sprint(n))
	}
	for round := range 3 {
		for id := range c.Configs {
			c.Close(id)
		}
		for id := range c.Configs {
			c.Open(id)
		}
		c.Propose(fmt.Sprint("round ", round))
	}
	c.Agree(203)
	c.AwaitApplied()
	for n := range 200 { // a proposal whose fate was unknown was made again, so some may be there twice
		if !slices.Contains(c.Machines[1].Datas, fmt.Sprint(n)) {
			t.Fatalf("entry %d is not among the %d that were applied", n, len(c.Machines[1].Datas))
		}
	}
}

// TestNodeThatWasAwayCatchesUp restarts the leader repeatedly. Each time another node takes over,
// and the returning one gets the missing entries from the others' disks, since they keep little in
// memory.
func TestNodeThatWasAwayCatchesUp(t *testing.T) {
	testbed.Virtually(t, testNodeThatWasAwayCatchesUp)
}

func testNodeThatWasAwayCatchesUp(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		cfg.RecentBytesMax, cfg.SegmentBytes = 1<<10, 16<<10
	}})
	c.Propose("first") // until then only one node may know the membership
	total := 1
	var cold uint64
	for range 3 {
		away := c.Leader().NodeID()
		c.Close(away)
		for n := range 100 {
			c.Propose(fmt.Sprint(total, " ", n, strings.Repeat(".", 200)))
		}
		total += 100
		c.Open(away)
		c.Agree(total)
		for _, n := range c.Nodes {
			cold += n.Metrics().ColdReads
		}
	}
	if cold == 0 {
		t.Error("nothing was read from disk: the test did not test what it is for")
	}
}

func TestDeposedLeaderTellsThatItDoesNotKnow(t *testing.T) {
	testbed.Watched(t, testDeposedLeaderTellsThatItDoesNotKnow)
}

func testDeposedLeaderTellsThatItDoesNotKnow(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3})
	c.Propose("before")
	old := c.Leader()
	var others []codec.NodeID
	for id := range c.Nodes {
		if id != old.NodeID() {
			others = append(others, id)
		}
	}
	c.Net.Partition([]codec.NodeID{old.NodeID()}, others)
	fate := make(chan error, 1)
	if err := old.SubmitAsync(context.Background(), engine.Proposal{Data: []byte("lost?")}, func(_ engine.Result, err error) { fate <- err }); err != nil {
		t.Fatal(err)
	}
	next := c.LeaderAmong(others)
	if _, err := next.Propose(t.Context(), []byte("meanwhile")); err != nil {
		t.Fatal(err)
	}
	c.Net.HealAll()
	err := <-fate
	var unknown *engine.UnknownError
	if !errors.As(err, &unknown) || unknown.LogID.IsZero() {
		t.Fatalf("the deposed leader's caller was told %v, want an UnknownError with a log id", err)
	}
	c.Propose("after")
	c.Agree(3)
	if got := fmt.Sprint(c.Machines[old.NodeID()].Datas); got != "[before meanwhile after]" {
		t.Fatalf("the deposed leader applied %s", got)
	}
}

func TestContextEndsWhileTheQuorumIsAway(t *testing.T) {
	testbed.Watched(t, testContextEndsWhileTheQuorumIsAway)
}

func testContextEndsWhileTheQuorumIsAway(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	leader := c.Leader()
	for id := range c.Nodes {
		if id != leader.NodeID() {
			c.Net.Partition([]codec.NodeID{id}, []codec.NodeID{leader.NodeID()})
		}
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
	defer cancel()
	_, err := leader.Propose(ctx, []byte("x"))
	var unknown *engine.UnknownError
	if !errors.As(err, &unknown) || !errors.Is(err, context.DeadlineExceeded) {
		t.Fatalf("got %v, want an UnknownError with the context's error", err)
	}
}

func TestCloseAnswersEveryone(t *testing.T) {
	t.Parallel()
	c := testbed.Start(t, testbed.Options{Nodes: 3, TCP: true, Adjust: func(cfg *engine.Config) {
		cfg.CloseTimeout = 50 * time.Millisecond
		testbed.LongTimeouts(cfg) // or the leader steps down before
	}})
	leader := c.Leader()
	for id := range c.Nodes {
		if id != leader.NodeID() {
			c.Close(id)
		}
	}
	const callers = 100
	errs := make(chan error, callers)
	for n := range callers {
		go func() {
			_, err := leader.Propose(context.Background(), fmt.Append(nil, n))
			errs <- err
		}()
	}
	for leader.Metrics().Entries == 0 {
		runtime.Gosched()
	}
	c.Close(leader.NodeID())
	for range callers {
		if err := <-errs; !errors.Is(err, engine.ErrStopped) {
			t.Fatalf("a caller was told %v, want an error that wraps ErrStopped", err)
		}
	}
	if err := leader.Close(); err != nil {
		t.Fatalf("second Close: %v", err)
	}
	if _, err := leader.Propose(t.Context(), nil); !errors.Is(err, engine.ErrStopped) {
		t.Fatalf("Propose after Close: %v", err)
	}
	if err := leader.Initialize(t.Context(), codec.NewMembership(codec.OneLeaderPerTerm, codec.Node{ID: leader.NodeID()})); !errors.Is(err, engine.ErrStopped) {
		t.Fatalf("Initialize after Close: %v", err)
	}
	if _, err := leader.WaitLeader(t.Context()); !errors.Is(err, engine.ErrStopped) {
		t.Fatalf("WaitLeader after Close: %v", err)
	}
	if m := leader.Metrics(); m.Last.IsZero() {
		t.Fatalf("metrics after Close: %+v, want the last ones", m)
	}
}

// TestCloseWaitsForWhatItTook: Close waits for accepted proposals, even without a limit.
func TestCloseWaitsForWhatItTook(t *testing.T) { testbed.Watched(t, testCloseWaitsForWhatItTook) }

func testCloseWaitsForWhatItTook(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) { cfg.CloseTimeout = math.MaxInt64 }})
	leader := c.Leader()
	const callers = 1000
	errs := make(chan error, callers)
	for n := range callers {
		if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: fmt.Append(nil, n)}, func(_ engine.Result, err error) { errs <- err }); err != nil {
			t.Fatal(err)
		}
	}
	c.Close(leader.NodeID())
	for range callers {
		if err := <-errs; err != nil {
			t.Fatalf("a proposal that a closing leader had taken: %v", err)
		}
	}
}

func TestStateMachineErrorStopsTheNode(t *testing.T) {
	testbed.Watched(t, testStateMachineErrorStopsTheNode)
}

func testStateMachineErrorStopsTheNode(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	c.Propose("a")
	leader := c.Leader()
	broken := errors.New("disk of the state machine is gone")
	sm := c.Machines[leader.NodeID()]
	sm.Mu.Lock()
	sm.Fail = broken
	sm.Mu.Unlock()
	_, err := leader.Propose(t.Context(), []byte("b"))
	var unknown *engine.UnknownError
	if !errors.As(err, &unknown) || !errors.Is(err, broken) {
		t.Fatalf("the caller was told %v, want an UnknownError with the state machine's error", err)
	}
	<-leader.Done()
	var smErr *engine.StateMachineError
	if err := leader.Err(); !errors.As(err, &smErr) || !errors.Is(err, broken) {
		t.Fatalf("Err = %v", err)
	}
	if err := leader.Close(); !errors.Is(err, broken) {
		t.Fatalf("Close = %v", err)
	}
	if _, err := leader.Propose(t.Context(), nil); !errors.Is(err, engine.ErrStopped) || !errors.Is(err, broken) {
		t.Fatalf("Propose = %v", err)
	}
	delete(c.Nodes, leader.NodeID())
	c.Propose("c") // the others go on
	c.Agree(3)
}

func TestInitializeRefusals(t *testing.T) { testbed.Virtually(t, testInitializeRefusals) }

func testInitializeRefusals(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	members := []codec.Node{{ID: 1}, {ID: 2}, {ID: 3}}
	n := c.Nodes[1]
	if err := n.Initialize(t.Context(), codec.NewMembership(codec.SeveralLeadersPerTerm, members...)); !errors.Is(err, engine.ErrInitialized) {
		t.Errorf("a second Initialize: %v", err)
	}
	if err := n.Initialize(t.Context(), codec.Membership{}); err == nil || !strings.Contains(err.Error(), "it has no nodes") {
		t.Errorf("an empty membership: %v", err)
	}
	err := n.Initialize(t.Context(), codec.NewMembership(codec.OneLeaderPerTerm, members[1:]...))
	if err == nil || !strings.Contains(err.Error(), "node 1 is not among its voters") {
		t.Errorf("a membership without this node: %v", err)
	}
}

func TestBothVoteModes(t *testing.T) {
	t.Parallel()
	for _, mode := range []codec.VoteMode{codec.SeveralLeadersPerTerm, codec.OneLeaderPerTerm} {
		t.Run(mode.String(), func(t *testing.T) {
			testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
				o.Mode = mode
				c := testbed.Start(t, o)
				for n := range 10 {
					c.Propose(fmt.Sprint(n))
				}
				c.Agree(10)
				if m := c.Leader().Membership(); m.Mode != mode {
					t.Errorf("the membership has vote mode %v, want %v", m.Mode, mode)
				}
			})
		})
	}
}

func TestFullBoundsBlockAndRecover(t *testing.T) { testbed.Watched(t, testFullBoundsBlockAndRecover) }

func testFullBoundsBlockAndRecover(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
		cfg.IntakeBytesMax, cfg.UnappliedBytesMax, cfg.WindowBytesMax, cfg.WindowFramesMax = 4<<10, 4<<10, 4<<10, 2
		cfg.FrameBytesMax, cfg.ReceiveBytesMax = 1<<10, 64<<10
	}})
	leader := c.Leader()
	var wg sync.WaitGroup
	for client := range 32 {
		wg.Go(func() {
			for n := range 50 {
				if _, err := leader.Propose(t.Context(), fmt.Appendf(nil, "%d/%d%0500d", client, n, 0)); err != nil {
					t.Errorf("client %d: %v", client, err)
					return
				}
			}
		})
	}
	wg.Wait()
	c.Agree(1600)
}

func TestBusyWhenNobodyCommits(t *testing.T) { testbed.Watched(t, testBusyWhenNobodyCommits) }

func testBusyWhenNobodyCommits(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Adjust: func(cfg *engine.Config) {
		cfg.IntakeBytesMax, cfg.UnappliedBytesMax = 10<<10, 10<<10
	}})
	leader := c.Leader()
	c.Net.Partition([]codec.NodeID{leader.NodeID()}, []codec.NodeID{1, 2, 3})
	var err error
	answered := make(chan error, 1000)
	taken := 0
	for range 1000 {
		if err = leader.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 1<<10)}, func(_ engine.Result, err error) { answered <- err }); err != nil {
			break
		}
		taken++
	}
	if !errors.Is(err, engine.ErrBusy) {
		t.Fatalf("after %d proposals of 1 KiB without a quorum: %v, want ErrBusy", taken, err)
	}
	c.Net.HealAll()
	for range taken {
		<-answered
	}
	c.Propose("again")
	if m := c.Leader().Metrics(); m.Role != consensus.Leader {
		t.Fatalf("metrics: %+v", m)
	}
}

// TestNoAllocationPerEntryOnTheLeader counts all allocations of the process, with three nodes in
// memory, for each entry that is proposed, committed, applied and answered.
func TestNoAllocationPerEntryOnTheLeader(t *testing.T) {
	if raceEnabled {
		t.Skip("the race detector makes sync.Pool allocate")
	}
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true, Blind: true, Adjust: testbed.LongTimeouts})
	leader := c.Leader()
	data := make([]byte, 128)
	const window, rounds = 1024, 50
	answers := make(chan error, window)
	fn := func(_ engine.Result, err error) { answers <- err }
	run := func(rounds int) {
		for range rounds {
			for range window {
				if err := leader.SubmitAsync(context.Background(), engine.Proposal{Data: data}, fn); err != nil {
					t.Fatal(err)
				}
			}
			for range window {
				if err := <-answers; err != nil {
					t.Fatal(err)
				}
			}
		}
	}
	run(5)
	var before, after runtime.MemStats
	runtime.ReadMemStats(&before)
	run(rounds)
	runtime.ReadMemStats(&after)
	perEntry := float64(after.Mallocs-before.Mallocs) / (window * rounds)
	t.Logf("%.3f allocations an entry on three nodes", perEntry)
	if perEntry > 0.5 {
		t.Fatalf("%.3f allocations an entry, want those of the frames alone", perEntry)
	}
}
