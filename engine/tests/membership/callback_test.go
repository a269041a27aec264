package membership

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// leadershipRecorder records the callbacks of one node and checks that they alternate.
type leadershipRecorder struct {
	t       *testing.T
	mu      sync.Mutex
	running bool       // a call is running
	vote    codec.Vote // started and not stopped
	ctx     context.Context
	starts  int
	started chan codec.Vote // one for each start
	stopped chan codec.Vote
}

func newLeadershipRecorder(t *testing.T) *leadershipRecorder {
	return &leadershipRecorder{t: t, started: make(chan codec.Vote, 100), stopped: make(chan codec.Vote, 100)}
}

func (b *leadershipRecorder) call(fn func()) {
	b.mu.Lock()
	if b.running {
		b.t.Error("two calls overlap")
	}
	b.running = true
	b.mu.Unlock()
	fn()
	b.mu.Lock()
	b.running = false
	b.mu.Unlock()
}

func (b *leadershipRecorder) start(ctx context.Context, vote codec.Vote) {
	b.call(func() {
		if b.vote != (codec.Vote{}) {
			b.t.Errorf("start of %v, %v was not stopped", vote, b.vote)
		}
		b.vote, b.ctx = vote, ctx
		b.starts++
		b.started <- vote
	})
}

func (b *leadershipRecorder) stop(vote codec.Vote) {
	b.call(func() {
		if b.vote != vote {
			b.t.Errorf("stop of %v, %v was started", vote, b.vote)
		}
		if b.ctx.Err() == nil {
			b.t.Errorf("stop of %v, and its context has not ended", vote)
		}
		b.vote = codec.Vote{}
		b.stopped <- vote
	})
}

// TestLeaderCallbacksAlternate transfers the leadership several times and checks the calls on every
// node.
func TestLeaderCallbacksAlternate(t *testing.T) {
	t.Parallel()
	testbed.EachKind(t, func(t *testing.T, o testbed.Options) {
		o.Adjust = testbed.LongTimeouts
		c := testbed.Start(t, o)
		c.AwaitConnections()
		recorders := map[codec.NodeID]*leadershipRecorder{}
		for id, n := range c.Nodes {
			recorders[id] = newLeadershipRecorder(t)
			if _, err := n.OnLeader(recorders[id].start, recorders[id].stop); err != nil {
				t.Fatal(err)
			}
		}
		for range 5 {
			leader := c.Leader()
			vote := <-recorders[leader.NodeID()].started
			if vote.Leader.Node != leader.NodeID() {
				t.Fatalf("node %d starts under %v", leader.NodeID(), vote)
			}
			if err := leader.TransferLeadership(t.Context(), leader.NodeID()%3+1); err != nil {
				t.Fatal(err)
			}
			if got := <-recorders[leader.NodeID()].stopped; got != vote {
				t.Errorf("node %d stops %v, it had started %v", leader.NodeID(), got, vote)
			}
		}
		last := c.Leader()
		<-recorders[last.NodeID()].started
		c.Close(last.NodeID())
		select {
		case <-recorders[last.NodeID()].stopped:
		default:
			t.Error("Close returned before stop was called")
		}
	})
}

// TestLeadershipEndsWhileStartRuns: the context of start is canceled at once, and stop is called
// after start has returned.
func TestLeadershipEndsWhileStartRuns(t *testing.T) {
	testbed.Watched(t, testLeadershipEndsWhileStartRuns)
}

func testLeadershipEndsWhileStartRuns(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	leader := c.Leader()
	started, stopped := make(chan struct{}), make(chan struct{})
	var returned bool
	end, err := leader.OnLeader(func(ctx context.Context, _ codec.Vote) {
		close(started)
		<-ctx.Done()
		returned = true
	}, func(codec.Vote) {
		if !returned {
			t.Error("stop is called before start has returned")
		}
		close(stopped)
	})
	if err != nil {
		t.Fatal(err)
	}
	<-started
	if err := leader.TransferLeadership(t.Context(), leader.NodeID()%3+1); err != nil {
		t.Fatal(err)
	}
	testbed.Within(t, "stop", stopped)
	end()
	end()
}

// TestLeadershipThatCameAndWentIsLeftOut: a leadership that begins and ends while a function runs
// gets no calls.
func TestLeadershipThatCameAndWentIsLeftOut(t *testing.T) {
	testbed.Watched(t, testLeadershipThatCameAndWentIsLeftOut)
}

func testLeadershipThatCameAndWentIsLeftOut(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	first := c.Leader()
	recorder := newLeadershipRecorder(t)
	hold := make(chan struct{})
	end, err := first.OnLeader(recorder.start, func(vote codec.Vote) {
		<-hold
		recorder.stop(vote)
	})
	if err != nil {
		t.Fatal(err)
	}
	var changes []codec.NodeID
	told := make(chan struct{}, 100)
	endChange, err := first.OnLeaderChange(func(leader codec.Node, vote codec.Vote) {
		if leader.ID != 0 && vote.Leader.Node != leader.ID {
			t.Errorf("node %d leads by %v", leader.ID, vote)
		}
		changes = append(changes, leader.ID)
		told <- struct{}{}
	})
	if err != nil {
		t.Fatal(err)
	}
	<-told
	votes := []codec.Vote{<-recorder.started}
	for n := range 2 { // away, back, away, back
		if err := first.TransferLeadership(t.Context(), first.NodeID()%3+1); err != nil {
			t.Fatal(err)
		}
		if n == 0 {
			<-told // it may miss the others, and then nothing has changed
		}
		if err := c.Leader().TransferLeadership(t.Context(), first.NodeID()); err != nil {
			t.Fatal(err)
		}
	}
	now := first.Metrics().Vote
	close(hold)
	if got := <-recorder.stopped; got != votes[0] {
		t.Errorf("%v is stopped first, want %v", got, votes[0])
	}
	if got := <-recorder.started; got != now {
		t.Errorf("%v is started next, want the newest, %v", got, now)
	}
	end()
	if got := <-recorder.stopped; got != now || recorder.starts != 2 {
		t.Errorf("the end of the registration stops %v after %d starts, want %v and 2", got, recorder.starts, now)
	}
	c.Close(first.NodeID())
	endChange()
	if n := len(changes); n < 3 || changes[0] != first.NodeID() || changes[n-1] != 0 {
		t.Errorf("leaders told: %v, want the first, changes, and none at the end", changes)
	}
}

// TestCallbackRefusals: invalid registrations return an error.
func TestCallbackRefusals(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	var argument *engine.ArgumentError
	if _, err := r.OnLeader(nil, func(codec.Vote) {}); !errors.As(err, &argument) {
		t.Errorf("without start: %v", err)
	}
	if _, err := r.OnLeaderChange(nil); !errors.As(err, &argument) || fmt.Sprint(err) != "OnLeaderChange with a nil function, want a function" {
		t.Errorf("without a function: %v", err)
	}
	calls := 0
	end, err := r.OnLeaderChange(func(codec.Node, codec.Vote) { calls++ })
	if err != nil {
		t.Fatal(err)
	}
	end()
	before := calls
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
	if calls != before {
		t.Error("a call after the end of the registration")
	}
	if _, err := r.OnLeader(func(context.Context, codec.Vote) {}, func(codec.Vote) {}); !errors.Is(err, engine.ErrStopped) {
		t.Errorf("on a closed node: %v", err)
	}
}

// TestCallbacksMayUseTheNode: callbacks may make any call except Close.
func TestCallbacksMayUseTheNode(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(cfg *engine.Config) { cfg.CloseTimeout = 10 * time.Millisecond })
	done := make(chan struct{})
	_, err := r.OnLeader(func(ctx context.Context, _ codec.Vote) {
		defer close(done)
		if _, err := r.Propose(ctx, []byte("x")); err != nil {
			t.Error(err)
		}
	}, func(codec.Vote) {
		if _, err := r.Propose(t.Context(), []byte("y")); err == nil {
			t.Error("a node that closes takes a proposal")
		}
		if m := r.Metrics(); m.Entries != 1 {
			t.Errorf("metrics while closing: %d entries", m.Entries)
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	<-done
	if err := r.Close(); err != nil {
		t.Fatal(err)
	}
}

// TestCloseEndsWhatCallbacksWaitFor: callbacks may call the node without a deadline, while Close
// waits for them.
func TestCloseEndsWhatCallbacksWaitFor(t *testing.T) {
	t.Parallel()
	r := testbed.OpenAlone(t, testbed.NewRegister(), func(*engine.Config) {})
	events, err := r.Events()
	if err != nil {
		t.Fatal(err)
	}
	defer events.Close()
	never := engine.When("what never holds", func(engine.Metrics) bool { return false })
	waits := map[string]func(context.Context) error{
		"WaitLeader": func(ctx context.Context) error { return testbed.Err(r.WaitLeader(ctx)) },
		"Wait":       func(ctx context.Context) error { return testbed.Err(r.Wait(ctx, never)) },
		"Barrier":    func(ctx context.Context) error { return testbed.Err(r.Barrier(ctx)) },
		"Next": func(ctx context.Context) (err error) {
			for err == nil {
				_, err = events.Next(ctx)
			}
			return err
		},
	}
	started := make(chan struct{}, len(waits))
	for name, wait := range waits {
		if _, err := r.OnLeader(func(context.Context, codec.Vote) { started <- struct{}{} }, func(codec.Vote) {
			if err := wait(context.Background()); !errors.Is(err, engine.ErrStopped) && !errors.As(err, new(*engine.NotLeaderError)) {
				t.Errorf("%s in a stop function: %v, want %v", name, err, engine.ErrStopped)
			}
		}); err != nil {
			t.Fatal(err)
		}
	}
	for range waits {
		<-started
	}
	closed := make(chan struct{})
	go func() {
		defer close(closed)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}()
	testbed.Within(t, "Close", closed)
}
