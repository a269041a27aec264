package writes

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
	"github.com/millrace/millrace/internal/site"
	"github.com/millrace/millrace/internal/testenv"
)

// writeCall is one of the calls that write, made to wait for its outcome.
type writeCall struct {
	name string
	do   func(context.Context, *engine.Raft, engine.Proposal) error
	// options is set if it takes a session and forwards, leaves if its context can withdraw it, and
	// traced if it has a context at all.
	options, leaves, traced bool
}

func outcomeOf(start func(func(engine.Result, error)) error) error {
	done := make(chan error, 1)
	if err := start(func(_ engine.Result, err error) { done <- err }); err != nil {
		return err
	}
	return <-done
}

var writeCalls = []writeCall{
	{name: "Propose", leaves: true, traced: true, do: func(ctx context.Context, r *engine.Raft, p engine.Proposal) error {
		_, err := r.Propose(ctx, p.Data)
		return err
	}},
	{name: "ProposeBatch", leaves: true, traced: true, do: func(ctx context.Context, r *engine.Raft, p engine.Proposal) error {
		_, err := r.ProposeBatch(ctx, [][]byte{p.Data})
		return err
	}},
	{name: "SubmitAsync without cancellation", traced: true, do: func(ctx context.Context, r *engine.Raft, p engine.Proposal) error {
		return outcomeOf(func(fn func(engine.Result, error)) error {
			return r.SubmitAsync(context.WithoutCancel(ctx), engine.Proposal{Data: p.Data}, fn)
		})
	}},
	{name: "Submit", options: true, leaves: true, traced: true, do: func(ctx context.Context, r *engine.Raft, p engine.Proposal) error {
		_, err := r.Submit(ctx, p)
		return err
	}},
	{name: "SubmitAsync", options: true, leaves: true, traced: true, do: func(ctx context.Context, r *engine.Raft, p engine.Proposal) error {
		return outcomeOf(func(fn func(engine.Result, error)) error { return r.SubmitAsync(ctx, p, fn) })
	}},
}

// slowCluster applies 200 entries a second.
type slowCluster struct {
	*testbed.Cluster
	t                       *testing.T
	leader, follower, third *engine.Raft
	costs                   map[codec.NodeID]*testbed.Costly
	// traces counts those that have ended on the first leader.
	traces atomic.Int64
}

type tracedKey struct{}

func startSlowCluster(t *testing.T, adjust func(*engine.Config)) *slowCluster {
	c := &slowCluster{t: t, costs: map[codec.NodeID]*testbed.Costly{}}
	c.Cluster = testbed.Start(t, testbed.Options{
		Nodes: 3, Memory: true, Cables: true, Away: 2 * time.Millisecond,
		Adjust: func(cfg *engine.Config) {
			cfg.Observers = append(cfg.Observers, c.observer)
			adjust(cfg)
		},
		Machine: func(id codec.NodeID) (engine.StateMachine, *testbed.Register) {
			sm := testbed.NewCostly()
			sm.Cost(5 * time.Millisecond)
			c.costs[id] = sm
			return sm, &sm.Register
		},
	})
	c.AwaitApplied()
	c.leader, c.follower = c.Follower()
	c.third = c.Nodes[c.Others(c.leader.NodeID(), c.follower.NodeID())[0]]
	return c
}

func (c *slowCluster) observer(_ string, id engine.NodeID) engine.Observer {
	parent := engine.TraceParent{7}
	return engine.Observer{Trace: func(ctx context.Context, call engine.TracedCall) *engine.CallTrace {
		if ctx.Value(tracedKey{}) == nil && (call.Parent != parent || call.State != "a=b") {
			return nil
		}
		return &engine.CallTrace{
			Parent: func() engine.TraceParent { return parent },
			State:  func() string { return "a=b" },
			End: func(at engine.LogID, _ error) {
				if at.Leader.Node == id {
					c.traces.Add(1)
				}
			},
		}
	}}
}

// fill gives the leader three seconds of work.
func (c *slowCluster) fill() {
	for range 600 {
		if err := c.leader.SubmitAsync(context.Background(), engine.Proposal{Data: make([]byte, 4000)}, func(engine.Result, error) {}); err != nil {
			c.t.Fatal(err)
		}
	}
}

// applied returns the entries apart from those of fill, once all work is done.
func (c *slowCluster) applied() []string {
	time.Sleep(10 * time.Second)
	c.AwaitApplied()
	return slices.DeleteFunc(slices.Clone(c.Machines[c.third.NodeID()].Datas), func(d string) bool { return d[0] == 0 })
}

// trialOfCall is a call at a node.
type trialOfCall struct {
	*slowCluster
	writeCall
	node     *engine.Raft
	proposal engine.Proposal
}

func (x *trialOfCall) write(ctx context.Context) error { return x.do(ctx, x.node, x.proposal) }

func (x *trialOfCall) wantApplied(n int) {
	x.t.Helper()
	if got := len(x.applied()); got != n {
		x.t.Errorf("%d writes were applied, want %d", got, n)
	}
}

// leavesBacklog checks a write whose context ends after half a second, and returns its error.
func (x *trialOfCall) leavesBacklog(ctx context.Context) error {
	x.fill()
	began := time.Now()
	err := x.write(ctx)
	if !x.leaves {
		x.wantApplied(1)
		return err
	}
	if took := time.Since(began); err == nil || took > time.Second {
		x.t.Errorf("after %v: %v, want an error within a second", took, err)
	}
	x.wantApplied(0)
	return err
}

func (x *trialOfCall) deadline() {
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Second/2)
	defer cancel()
	if err := x.leavesBacklog(ctx); x.leaves && engine.FateOf(err) != engine.FateNotDone {
		x.t.Errorf("got %v, want to know that nothing happened", err)
	}
}

func (x *trialOfCall) cancellation() {
	ctx, cancel := context.WithCancel(x.t.Context())
	time.AfterFunc(time.Second/2, cancel)
	if err := x.leavesBacklog(ctx); errors.Is(err, context.Canceled) != x.leaves {
		x.t.Errorf("got %v", err)
	}
}

func (x *trialOfCall) trace() {
	var writes sync.WaitGroup
	for range 5 {
		writes.Go(func() { _ = x.write(x.t.Context()) })
		writes.Go(func() { _ = x.write(context.WithValue(x.t.Context(), tracedKey{}, true)) })
	}
	writes.Wait()
	x.wantApplied(10)
	if got := x.traces.Load(); x.traced && got != 5 {
		x.t.Errorf("the leader has traced %d writes, want 5", got)
	}
}

// overload offers three times the capacity. Most of the capacity must go to callers that still
// wait.
func (x *trialOfCall) overload() {
	const timeout = time.Second
	inTime := 0
	x.proposal.Data = make([]byte, 500)
	// A call that can't leave must only outlast its deadline, which the backlog exceeds long
	// before.
	settled, seconds := 4*time.Second, testenv.Sample(2, 4)
	if !x.leaves {
		settled = testenv.Sample(time.Second, settled)
	}
	end := settled + time.Duration(seconds)*time.Second
	for _, r := range site.Arrive(600, end, site.Call(x.write).Timeout(timeout)).Wait().From(settled) {
		if r.Err == nil && r.Took <= timeout {
			inTime++
		} else if r.Err != nil && !x.leaves {
			x.t.Fatalf("a write that can't leave: %v", r.Err)
		}
	}
	if x.leaves && inTime < seconds*200/2 {
		x.t.Errorf("%d writes were in time in %d s, at a capacity of 200 a second", inTime, seconds)
	}
}

func (x *trialOfCall) leaderChange() {
	writes := site.Arrive(150, time.Second, x.write)
	time.Sleep(time.Second / 2)
	if err := x.leader.TransferLeadership(x.t.Context(), x.third.NodeID()); err != nil {
		x.t.Fatal(err)
	}
	results := writes.Wait()
	for _, r := range results.Failed() {
		if x.options || !errors.As(r.Err, new(*engine.NotLeaderError)) {
			x.t.Errorf("the write at %v: %v", r.At, r.Err)
		}
	}
	x.wantApplied(len(results) - len(results.Failed()))
}

// TestWriteCallsBehaveAlike on the leader and on a follower, with and without a session.
func TestWriteCallsBehaveAlike(t *testing.T) {
	situations := map[string]func(*trialOfCall){
		"deadline": (*trialOfCall).deadline, "cancellation": (*trialOfCall).cancellation, "trace": (*trialOfCall).trace,
		"overload": (*trialOfCall).overload, "leader change": (*trialOfCall).leaderChange,
	}
	for _, call := range writeCalls {
		for _, at := range []struct{ follower, session bool }{{}, {follower: true}, {session: true}, {follower: true, session: true}} {
			if !call.options && (at.follower || at.session) {
				continue // a former leader shows how a follower refuses these
			}
			for name, situation := range situations {
				if at.session && name == "overload" {
					continue // commands with an unknown outcome would fill the session
				}
				t.Run(fmt.Sprintf("%s/%+v/%s", call.name, at, name), func(t *testing.T) {
					if name == "overload" && (call.name == "Propose" || call.name == "Submit") {
						testenv.OnlyFull(t, "TestOverloadIsRefusedAndTheRestAnswered overloads blocking calls on each path")
					}
					testbed.Watched(t, func(t *testing.T) {
						c := startSlowCluster(t, func(*engine.Config) {})
						x := &trialOfCall{c, call, c.leader, engine.Proposal{Data: []byte("x"), Forward: true}}
						if at.follower {
							x.node = c.follower
						}
						if at.session {
							x.proposal.Session = testbed.Resume(t, x.node, testbed.OpenSession(t, c.leader).State())
						}
						situation(x)
					})
				})
			}
		}
	}
}
