package observability

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"

	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// callRecorder has a line for each call that was traced, with its stages, which end in an order of
// their own.
type callRecorder struct {
	mu    sync.Mutex
	lines []string
}

// traceKey marks the contexts of traced calls.
type traceKey struct{}

func (b *callRecorder) trace(ctx context.Context, c engine.TracedCall) *engine.CallTrace {
	name, ok := ctx.Value(traceKey{}).(string)
	if !ok {
		return nil
	}
	size := min(c.Bytes, 9) // the header of a session's command has 9 or more
	var mu sync.Mutex
	var stages []string
	note := func(s string) {
		mu.Lock()
		defer mu.Unlock()
		stages = append(stages, s)
	}
	return &engine.CallTrace{
		Stage:   func(s engine.StageTime) { note(s.Stage.String()) },
		Forward: func(leader engine.NodeID) { note(fmt.Sprintf("forward to %d", leader)) },
		End: func(at engine.LogID, err error) {
			mu.Lock()
			slices.Sort(stages)
			line := fmt.Sprintf("%s, %d entries, %d bytes: %s; %t %t", name, c.Entries, size, strings.Join(stages, " "), at.Index > 0, err == nil)
			mu.Unlock()
			b.mu.Lock()
			defer b.mu.Unlock()
			b.lines = append(b.lines, line)
		},
	}
}

func (b *callRecorder) take() []string {
	b.mu.Lock()
	defer b.mu.Unlock()
	lines := b.lines
	b.lines = nil
	return lines
}

// TestTracedCalls: the observers that want to trace a call get its stages and its end, once, and
// other calls none.
func TestTracedCalls(t *testing.T) { testbed.Virtually(t, testTracedCalls) }

func testTracedCalls(t *testing.T) {
	one, other := new(callRecorder), new(callRecorder)
	c := testbed.Start(t, testbed.Options{Nodes: 2, Memory: true, Machine: testbed.KeptMachine, Adjust: func(cfg *engine.Config) {
		testbed.LongTimeouts(cfg)
		cfg.Observers = append(cfg.Observers,
			func(string, engine.NodeID) engine.Observer { return engine.Observer{Trace: one.trace} },
			func(string, engine.NodeID) engine.Observer { return engine.Observer{} },
			func(string, engine.NodeID) engine.Observer {
				return engine.Observer{Trace: func(ctx context.Context, c engine.TracedCall) *engine.CallTrace {
					if c.Entries == 1 {
						return nil
					}
					return other.trace(ctx, c)
				}}
			})
	}})
	leader, x := c.Leader(), []byte("x")
	follower := c.Nodes[c.Others(leader.NodeID())[0]]
	traced := func(name string) context.Context { return context.WithValue(t.Context(), traceKey{}, name) }
	async := func(ctx context.Context, r *engine.Raft) error {
		done := make(chan error, 1)
		if err := r.SubmitAsync(ctx, engine.Proposal{Data: x}, func(_ engine.Result, err error) { done <- err }); err != nil {
			return err
		}
		return <-done
	}
	session := testbed.OpenSession(t, leader)
	stages := "answer apply intake network quorum"
	for _, call := range []struct {
		name, want string
		do         func(context.Context) error
	}{
		{"Propose", "1 entries, 1 bytes: " + stages + "; true true", func(ctx context.Context) error { return testbed.Err(leader.Propose(ctx, x)) }},
		{"ProposeBatch", "2 entries, 2 bytes: " + stages + "; true true", func(ctx context.Context) error { return testbed.Err(leader.ProposeBatch(ctx, [][]byte{x, x})) }},
		{"SubmitAsync", "1 entries, 1 bytes: " + stages + "; true true", func(ctx context.Context) error { return async(ctx, leader) }},
		{"session", "1 entries, 9 bytes: " + stages + "; true true", func(ctx context.Context) error { return testbed.Err(session.Do(ctx, x)) }},
		{"forwarded", fmt.Sprintf("1 entries, 1 bytes: forward to %d; true true", leader.NodeID()), func(ctx context.Context) error {
			return testbed.Err(follower.Submit(ctx, engine.Proposal{Data: x, Forward: true}))
		}},
		{"Propose refused", "1 entries, 1 bytes: ; false false", func(ctx context.Context) error { return testbed.Err(follower.Propose(ctx, x)) }},
		{"ProposeBatch refused", "2 entries, 2 bytes: ; false false", func(ctx context.Context) error { return testbed.Err(follower.ProposeBatch(ctx, [][]byte{x, x})) }},
		{"SubmitAsync refused", "1 entries, 1 bytes: ; false false", func(ctx context.Context) error { return async(ctx, follower) }},
	} {
		refused := strings.HasSuffix(call.name, " refused")
		for _, ctx := range []context.Context{traced(call.name), t.Context()} {
			if err := call.do(ctx); refused != errors.As(err, new(*engine.NotLeaderError)) || !refused && err != nil {
				t.Errorf("%s: %v", call.name, err)
			}
		}
		want := []string{call.name + ", " + call.want}
		if got := one.take(); !slices.Equal(got, want) {
			t.Errorf("observed %q, want %q", got, want)
		}
		if got := other.take(); strings.HasPrefix(call.name, "ProposeBatch") != slices.Equal(got, want) {
			t.Errorf("%s: the observer of batches saw %q", call.name, got)
		}
	}
	ended, cancel := context.WithCancel(traced("ended"))
	cancel()
	if err := async(ended, leader); !errors.Is(err, context.Canceled) || len(one.take()) > 0 {
		t.Errorf("with an ended context: %v", err)
	}
	if err := leader.SubmitAsync(t.Context(), engine.Proposal{Data: x}, nil); !errors.As(err, new(*engine.ArgumentError)) {
		t.Errorf("without a function: %v", err)
	}
	if _, err := leader.Restore(traced("restore"), bytes.NewReader(testbed.ForeignState(t, "new"))); err != nil || len(one.take()) > 0 {
		t.Errorf("a restored state was traced, or failed: %v", err)
	}
}

// TestTracingChangesNoAnswer: the same calls return the same errors.
func TestTracingChangesNoAnswer(t *testing.T) { testbed.Virtually(t, testTracingChangesNoAnswer) }

func testTracingChangesNoAnswer(t *testing.T) {
	recorder := new(callRecorder)
	c := testbed.Start(t, testbed.Options{Nodes: 2, Memory: true, Adjust: func(cfg *engine.Config) {
		testbed.LongTimeouts(cfg)
		cfg.ProposalBytesMax, cfg.IntakeBytesMax = 100, 50
		cfg.Observers = append(cfg.Observers, func(string, engine.NodeID) engine.Observer { return engine.Observer{Trace: recorder.trace} })
	}})
	ended, cancel := context.WithCancel(t.Context())
	cancel()
	leader := c.Leader()
	for _, node := range []*engine.Raft{leader, c.Nodes[c.Others(leader.NodeID())[0]]} {
		for _, size := range []int{1, 70, 200} {
			for name, call := range map[string]func(context.Context, []byte) error{
				"Propose": func(ctx context.Context, data []byte) error { return testbed.Err(node.Propose(ctx, data)) },
				"ProposeBatch": func(ctx context.Context, data []byte) error {
					return testbed.Err(node.ProposeBatch(ctx, [][]byte{data}))
				},
				"Submit": func(ctx context.Context, data []byte) error {
					return testbed.Err(node.Submit(ctx, engine.Proposal{Data: data}))
				},
				"SubmitAsync": func(ctx context.Context, data []byte) error {
					done := make(chan error, 1)
					if err := node.SubmitAsync(ctx, engine.Proposal{Data: data}, func(_ engine.Result, err error) { done <- err }); err != nil {
						return err
					}
					return <-done
				},
			} {
				for _, ctx := range []context.Context{t.Context(), ended} {
					want := fmt.Sprint(call(ctx, make([]byte, size)))
					if got := fmt.Sprint(call(context.WithValue(ctx, traceKey{}, name), make([]byte, size))); got != want {
						t.Errorf("%s of %d bytes on node %d: %s, want %s", name, size, node.NodeID(), got, want)
					}
				}
			}
		}
	}
	// A call that is too large is refused before its trace begins, as is an asynchronous one whose
	// context has ended.
	if n := len(recorder.take()); n != 28 {
		t.Errorf("%d calls were traced", n)
	}
}

// TestLeaderContinuesATrace: its observer gets what that of the forwarding node returned, and for
// other calls nothing.
func TestLeaderContinuesATrace(t *testing.T) { testbed.Virtually(t, testLeaderContinuesATrace) }

func testLeaderContinuesATrace(t *testing.T) {
	parent, state := engine.TraceParent{1, 24: 1}, "vendor="+strings.Repeat("x", 18) // as long as a parent
	leaders := make(chan string, 10)
	c := testbed.Start(t, testbed.Options{Nodes: 2, Memory: true, Adjust: func(cfg *engine.Config) {
		testbed.LongTimeouts(cfg)
		cfg.Observers = append(cfg.Observers, func(_ string, id engine.NodeID) engine.Observer {
			return engine.Observer{Trace: func(ctx context.Context, c engine.TracedCall) *engine.CallTrace {
				switch {
				case c.Parent == parent:
					return &engine.CallTrace{End: func(at engine.LogID, err error) { leaders <- fmt.Sprint(id, c.Bytes, c.State, at.Index > 0, err) }}
				case c.Parent != engine.TraceParent{}:
					t.Errorf("node %d continues %v", id, c.Parent)
				case ctx.Value(traceKey{}) != nil:
					return &engine.CallTrace{Parent: func() engine.TraceParent { return parent }, State: func() string { return state }}
				}
				return nil
			}}
		})
	}})
	leader := c.Leader()
	follower := c.Nodes[c.Others(leader.NodeID())[0]]
	traced := context.WithValue(t.Context(), traceKey{}, "traced")
	for _, ctx := range []context.Context{t.Context(), traced, t.Context(), traced} {
		if _, err := follower.Submit(ctx, engine.Proposal{Data: []byte("abc"), Forward: true}); err != nil {
			t.Fatal(err)
		}
	}
	if _, err := leader.Submit(traced, engine.Proposal{Data: []byte("here"), Forward: true}); err != nil {
		t.Fatal(err)
	}
	want := fmt.Sprint(leader.NodeID(), 3, state, true, nil)
	for range 2 {
		if got := <-leaders; got != want {
			t.Errorf("the leader saw %q, want %q", got, want)
		}
	}
	if len(leaders) > 0 {
		t.Errorf("the leader also continued %q", <-leaders)
	}
}
