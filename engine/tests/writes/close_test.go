package writes

import (
	"context"
	"errors"
	"runtime"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/testenv"
	"github.com/millrace/millrace/netio"
	"github.com/millrace/millrace/wal"
)

// TestCallInManyFramesIsAnsweredOnce: when a node closes, some frames of one call are with the
// state machine, and others are not committed. One goroutine must answer all of them, or the caller
// gets no answer, or two.
func TestCallInManyFramesIsAnsweredOnce(t *testing.T) {
	testbed.Virtually(t, testCallInManyFramesIsAnsweredOnce)
}

func testCallInManyFramesIsAnsweredOnce(t *testing.T) {
	for range testenv.Sample(4, 10) {
		r := testbed.OpenAlone(t, testbed.NewRegister(), func(c *engine.Config) {
			c.FrameBytesMax, c.CloseTimeout, c.UnappliedBytesMax = 1, time.Millisecond, 1<<20
		})
		done := make(chan struct{})
		var err error
		go func() {
			_, err = r.ProposeBatch(context.Background(), make([][]byte, 50_000))
			close(done)
		}()
		for r.Metrics().Applied < 100 {
			runtime.Gosched()
		}
		if closeErr := r.Close(); closeErr != nil {
			t.Fatal(closeErr)
		}
		testbed.Within(t, "ProposeBatch", done)
		if err != nil && !errors.Is(err, engine.ErrStopped) {
			t.Fatalf("the caller was told %v", err)
		}
	}
}

func TestInitializeWhileClosing(t *testing.T) {
	t.Parallel()
	m := codec.NewMembership(codec.SeveralLeadersPerTerm, codec.Node{ID: 1}, codec.Node{ID: 2})
	for range 100 {
		log := engine.MemoryLog()
		r, err := engine.Open(engine.Config{NodeID: 1, ClusterID: "test", Log: log,
			Transport: netio.NewNetwork().Transport(1, "test", log.Incarnation())}, testbed.NewRegister())
		if err != nil {
			t.Fatal(err)
		}
		done := make(chan struct{})
		go func() {
			defer close(done)
			if err := r.Close(); err != nil {
				t.Error(err)
			}
		}()
		if err := r.Initialize(t.Context(), m); err != nil && !errors.Is(err, engine.ErrStopped) {
			t.Fatal(err)
		}
		testbed.Within(t, "Close", done)
	}
}

// curious is a state machine that calls Metrics of its own node.
type curious struct {
	node    chan *engine.Raft
	started chan struct{}
	ask     chan struct{}
}

func (c *curious) Apply([]engine.Entry, []engine.Result) error {
	r := <-c.node
	close(c.started)
	<-c.ask
	r.Metrics()
	return nil
}

func TestStateMachineMayAskForMetricsWhileItsNodeCloses(t *testing.T) {
	t.Parallel()
	sm := &curious{node: make(chan *engine.Raft, 1), started: make(chan struct{}), ask: make(chan struct{})}
	r := testbed.OpenAlone(t, sm, func(*engine.Config) {})
	sm.node <- r
	if err := r.SubmitAsync(context.Background(), engine.Proposal{Data: nil}, func(engine.Result, error) {}); err != nil {
		t.Fatal(err)
	}
	testbed.Within(t, "Apply", sm.started)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := r.Close(); err != nil {
			t.Error(err)
		}
	}()
	testbed.AwaitLoopsEnd(t, r)
	close(sm.ask)
	testbed.Within(t, "Close", done)
}

// TestNodeKnowsAloneWhatItKnewToBeCommitted: after a clean close, leaders and followers still know
// the last commits, even without a later write. So a node that has lost the others has every
// answered write.
func TestNodeKnowsAloneWhatItKnewToBeCommitted(t *testing.T) {
	t.Parallel()
	for _, backend := range []wal.Backend{wal.BackendDirect, wal.BackendTidwall} {
		testbed.RunVirtually(t, string(backend), func(t *testing.T) {
			c := testbed.Start(t, testbed.Options{Nodes: 3, RealDisk: true, Adjust: func(cfg *engine.Config) { cfg.WALBackend = backend }})
			for !proposedMany(c, 5000) {
			}
			c.Agree(5000)
			knew := map[codec.NodeID]codec.Index{}
			for id := range c.Configs {
				knew[id] = c.Nodes[id].Metrics().Commit
				c.Close(id)
			}
			for id := range c.Configs {
				c.Open(id)
				if got := c.Nodes[id].Metrics().Commit; got < knew[id] {
					t.Errorf("node %d alone knows entries up to %d as committed, and knew %d before", id, got, knew[id])
				}
				c.Machines[id].Await(t, 5000)
				c.Close(id)
			}
		})
	}
}

// proposedMany proposes many entries in one call, and reports whether it got the results.
func proposedMany(c *testbed.Cluster, n int) bool {
	_, err := c.Leader().ProposeBatch(c.T.Context(), make([][]byte, n))
	return err == nil
}

// TestErrIsKnownAtOnce: when a proposal fails because the state machine did, Err already returns
// the reason.
func TestErrIsKnownAtOnce(t *testing.T) { testbed.Virtually(t, testErrIsKnownAtOnce) }

func testErrIsKnownAtOnce(t *testing.T) {
	for range 20 {
		sm, broken := testbed.NewRegister(), errors.New("broken")
		r := testbed.OpenAlone(t, sm, func(*engine.Config) {})
		if err := r.Err(); err != nil {
			t.Fatalf("Err of a running node: %v", err)
		}
		sm.Mu.Lock()
		sm.Fail = broken
		sm.Mu.Unlock()
		for range 2 { // the first proposal reaches the state machine, the next one finds a node that stops
			if _, err := r.Propose(t.Context(), nil); !errors.Is(err, broken) || !errors.Is(r.Err(), broken) {
				t.Fatalf("Propose: %v, and then Err: %v, want both to be %v", err, r.Err(), broken)
			}
		}
		if err := r.Close(); !errors.Is(err, broken) || !errors.Is(r.Err(), broken) {
			t.Fatalf("Close: %v, Err: %v", err, r.Err())
		}
	}
}
