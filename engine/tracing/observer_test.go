package tracing

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/sdk/trace"
	"go.opentelemetry.io/otel/sdk/trace/tracetest"
	api "go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/engine"
)

// sink is a state machine without state.
type sink struct{}

func (sink) Apply([]engine.Entry, []engine.Result) error { return nil }

// recorder has the spans of a program.
type recorder struct {
	*tracetest.SpanRecorder
	provider *trace.TracerProvider
	ended    chan struct{} // gets a token after each span
}

func newRecorder() *recorder {
	r := &recorder{SpanRecorder: tracetest.NewSpanRecorder(), ended: make(chan struct{}, 1000)}
	r.provider = trace.NewTracerProvider(trace.WithSpanProcessor(r))
	return r
}

func (r *recorder) OnEnd(s trace.ReadOnlySpan) {
	r.SpanRecorder.OnEnd(s)
	r.ended <- struct{}{}
}

// state is what another tracing system has added to the caller's trace.
var state, _ = api.ParseTraceState("vendor=x,tenant@other=y")

// trace runs a call in a span and returns the spans of the node's that are in it, by name, once all
// those of want have ended.
func (r *recorder) trace(t *testing.T, want []string, call func(context.Context) error) map[string]trace.ReadOnlySpan {
	t.Helper()
	r.Reset()
	before := api.NewSpanContext(api.SpanContextConfig{TraceID: api.TraceID{1, byte(len(want))}, SpanID: api.SpanID{1}, TraceFlags: api.FlagsSampled, TraceState: state})
	ctx, caller := r.provider.Tracer("test").Start(api.ContextWithRemoteSpanContext(t.Context(), before), "caller")
	if err := call(ctx); err != nil {
		t.Fatal(err)
	}
	caller.End()
	for {
		spans := map[string]trace.ReadOnlySpan{}
		for _, s := range r.Ended() {
			if s.SpanContext().TraceID() == caller.SpanContext().TraceID() && s.SpanContext().SpanID() != caller.SpanContext().SpanID() {
				spans[strings.TrimPrefix(s.Name(), "millrace.")] = s
			}
		}
		if !slices.ContainsFunc(want, func(name string) bool { return spans[name] == nil }) {
			if got := slices.Sorted(maps.Keys(spans)); !slices.Equal(got, slices.Sorted(slices.Values(want))) {
				t.Errorf("spans are %v, want %v", got, want)
			}
			if parent := spans["propose"].Parent().SpanID(); parent != caller.SpanContext().SpanID() {
				t.Errorf("the parent is %v, want the caller's span", parent)
			}
			return spans
		}
		select {
		case <-r.ended:
		case <-t.Context().Done():
			t.Fatal("spans are missing")
		}
	}
}

// start starts a cluster and returns its nodes, the leader first.
func start(t *testing.T, r *recorder, nodes int) (all []*engine.Raft) {
	t.Helper()
	return startWith(t, r, nodes, sink{})
}

func startWith(t *testing.T, r *recorder, nodes int, state engine.StateMachine) (all []*engine.Raft) {
	t.Helper()
	var members []engine.Node
	for id := engine.NodeID(1); id <= engine.NodeID(nodes); id++ {
		node, err := engine.Open(engine.Config{
			NodeID: id, ClusterID: "traced", Dir: filepath.Join(t.TempDir(), fmt.Sprint(id)), Listen: "127.0.0.1:0",
			ElectionTimeoutMin: time.Minute, // keeps the first leader, however slow the machine is
			Observers:          []func(string, engine.NodeID) engine.Observer{Observer(r.provider)},
		}, state)
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() {
			if err := node.Close(); err != nil {
				t.Error(err)
			}
		})
		all, members = append(all, node), append(members, engine.Node{ID: id, Address: node.Addr()})
	}
	if err := all[0].Initialize(t.Context(), engine.NewMembership(members...)); err != nil {
		t.Fatal(err)
	}
	for _, node := range all {
		leader := engine.Node{}
		for leader.ID == 0 {
			_ = all[0].Trigger().Elect() // refused if another node leads
			soon, cancel := context.WithTimeout(t.Context(), 50*time.Millisecond)
			leader, _ = node.WaitLeader(soon)
			cancel()
		}
		if leader.ID != 1 {
			t.Fatalf("node %d leads", leader.ID)
		}
	}
	return all
}

var stages = []string{"propose", "intake", "wal_write", "wal_sync", "quorum", "apply", "answer"}

// TestEachWayToPropose makes a span with those of all stages.
func TestEachWayToPropose(t *testing.T) {
	r := newRecorder()
	node := start(t, r, 1)[0]
	session, err := node.OpenSession(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	x := []byte("x")
	for name, call := range map[string]func(context.Context) (engine.Result, error){
		"Propose": func(ctx context.Context) (engine.Result, error) { return node.Propose(ctx, x) },
		"ProposeBatch": func(ctx context.Context) (engine.Result, error) {
			results, err := node.ProposeBatch(ctx, [][]byte{x, x, x})
			return results[0], err
		},
		"SubmitAsync": func(ctx context.Context) (result engine.Result, err error) {
			done := make(chan error, 1)
			if err := node.SubmitAsync(ctx, engine.Proposal{Data: x}, func(r engine.Result, err error) { result = r; done <- err }); err != nil {
				return result, err
			}
			return result, <-done
		},
		"Submit":  func(ctx context.Context) (engine.Result, error) { return node.Submit(ctx, engine.Proposal{Data: x}) },
		"session": func(ctx context.Context) (engine.Result, error) { return session.Do(ctx, x) },
	} {
		t.Run(name, func(t *testing.T) {
			var result engine.Result
			spans := r.trace(t, stages, func(ctx context.Context) (err error) {
				result, err = call(ctx)
				return err
			})
			has := attributes(spans["propose"])
			for key, want := range map[string]any{
				"cluster_id": "traced", "node_id": "1", "group": "1", "leader_id": "1", "term": int64(result.LogID.Leader.Term), "index": int64(result.LogID.Index),
				"entries": map[bool]int64{false: 1, true: 3}[name == "ProposeBatch"],
			} {
				if has[key] != want {
					t.Errorf("%s is %v, want %v", key, has[key], want)
				}
			}
			if bytes := has["bytes"].(int64); bytes < 1 || bytes > 33 {
				t.Errorf("bytes is %d", bytes)
			}
			wantOrder(t, spans, "intake", "quorum", "apply", "answer")
			wantOrder(t, spans, "intake", "wal_write", "wal_sync")
		})
	}
}

// attributes returns a span's attributes without the prefix of their names.
func attributes(s trace.ReadOnlySpan) map[string]any {
	all := map[string]any{}
	for _, a := range s.Attributes() {
		all[strings.TrimPrefix(string(a.Key), "millrace.")] = a.Value.AsInterface()
	}
	return all
}

// wantOrder checks that stages follow each other without a gap, within their parent.
func wantOrder(t *testing.T, spans map[string]trace.ReadOnlySpan, stages ...string) {
	t.Helper()
	parent := spans["propose"]
	at := spans[stages[0]].StartTime()
	if at.Before(parent.StartTime()) {
		t.Errorf("%s begins at %v, before its parent at %v", stages[0], at, parent.StartTime())
	}
	for _, name := range stages {
		s := spans[name]
		if !s.StartTime().Equal(at) || s.EndTime().Before(at) || s.Parent().SpanID() != parent.SpanContext().SpanID() {
			t.Errorf("%s is from %v to %v in %v, want it in %s from %v", name, s.StartTime(), s.EndTime(), s.Parent().SpanID(), parent.SpanContext().SpanID(), at)
		}
		at = s.EndTime()
	}
	if name := stages[len(stages)-1]; name == "answer" && at.After(parent.EndTime()) {
		t.Errorf("%s ends at %v, after its parent at %v", name, at, parent.EndTime())
	}
}

// TestSeveralNodes: a leader's peers have spans. The leader continues the trace of a follower's
// proposal.
func TestSeveralNodes(t *testing.T) {
	r := newRecorder()
	all := start(t, r, 2) // both are needed for a quorum
	write := engine.Proposal{Data: []byte("x"), Forward: true}
	spans := r.trace(t, append(slices.Clone(stages), "network"), func(ctx context.Context) error {
		_, err := all[0].Submit(ctx, write)
		return err
	})
	if peer := attributes(spans["network"])["peer_id"]; peer != "2" {
		t.Errorf("the peer is %v, want 2", peer)
	}
	spans = r.trace(t, append(slices.Clone(stages), "network", "forward", "forwarded"), func(ctx context.Context) error {
		_, err := all[1].Submit(ctx, write)
		return err
	})
	if has := attributes(spans["propose"]); has["node_id"] != "2" || has["leader_id"] != "1" || has["index"].(int64) < 1 {
		t.Errorf("attributes are %v", has)
	}
	if peer := attributes(spans["forward"])["peer_id"]; peer != "1" {
		t.Errorf("it is forwarded to %v, want 1", peer)
	}
	if s := spans["forwarded"]; attributes(s)["node_id"] != "1" || s.Parent().SpanID() != spans["forward"].SpanContext().SpanID() {
		t.Errorf("on the leader it has the attributes %v and the parent %v", attributes(s), s.Parent())
	}
	for name, s := range spans {
		if s.SpanContext().TraceState().String() != state.String() {
			t.Errorf("%s has the tracestate %q, want %q", name, s.SpanContext().TraceState(), state)
		}
	}
	if s := spans["apply"]; s.Parent().SpanID() != spans["forwarded"].SpanContext().SpanID() {
		t.Errorf("the stages' parent is %v, want the span on the leader", s.Parent())
	}
	// An error ends the span, too.
	spans = r.trace(t, []string{"propose"}, func(ctx context.Context) error {
		if _, err := all[1].Propose(ctx, write.Data); !errors.As(err, new(*engine.NotLeaderError)) {
			return fmt.Errorf("%v, want a NotLeaderError", err)
		}
		return nil
	})
	if s := spans["propose"]; s.Status().Code != codes.Error || !strings.Contains(s.Status().Description, "leader") || attributes(s)["outcome"] != "not done" {
		t.Errorf("status is %+v, attributes are %v", s.Status(), attributes(s))
	}
}

// TestEndedContext: if the caller leaves before the answer, the span ends with an unknown outcome,
// and later stages still get theirs.
func TestEndedContext(t *testing.T) {
	r := newRecorder()
	state := &gate{entered: make(chan struct{}), open: make(chan struct{})}
	node := startWith(t, r, 1, state)[0]
	spans := r.trace(t, stages[:len(stages)-1], func(ctx context.Context) error { // without the answer
		ctx, cancel := context.WithCancel(ctx)
		left := make(chan error, 1)
		go func() {
			_, err := node.Propose(ctx, []byte("x"))
			left <- err
		}()
		<-state.entered
		cancel()
		err := <-left
		close(state.open)
		if !errors.As(err, new(*engine.UnknownError)) {
			return fmt.Errorf("%v, want an UnknownError", err)
		}
		return nil
	})
	propose := spans["propose"]
	if s := propose.Status(); s.Code != codes.Error || !strings.Contains(s.Description, "canceled") || attributes(propose)["outcome"] != "unknown" {
		t.Errorf("status is %+v, attributes are %v", s, attributes(propose))
	}
	if end := spans["apply"].EndTime(); end.Before(propose.EndTime()) {
		t.Errorf("applied at %v, before the caller left at %v", end, propose.EndTime())
	}
}

// gate is a state machine that applies nothing before it is open.
type gate struct{ entered, open chan struct{} }

func (g *gate) Apply([]engine.Entry, []engine.Result) error {
	close(g.entered)
	<-g.open
	return nil
}

// TestGroups: spans name the group of a host.
func TestGroups(t *testing.T) {
	r := newRecorder()
	host, err := engine.OpenHost(engine.HostConfig{Config: engine.Config{
		NodeID: 1, ClusterID: "traced", Dir: t.TempDir(), Listen: "127.0.0.1:0", Observers: []func(string, engine.NodeID) engine.Observer{Observer(r.provider)},
	}})
	if err != nil {
		t.Fatal(err)
	}
	defer host.Close()
	for group := engine.GroupID(1); group <= 2; group++ {
		shard, err := host.Open(group, engine.GroupConfig{}, sink{})
		if err != nil {
			t.Fatal(err)
		}
		if err := shard.Initialize(t.Context(), engine.NewMembership(engine.Node{ID: 1, Address: host.Addr()})); err != nil {
			t.Fatal(err)
		}
		if _, err := shard.WaitLeader(t.Context()); err != nil {
			t.Fatal(err)
		}
		spans := r.trace(t, stages, func(ctx context.Context) error {
			_, err := shard.Propose(ctx, []byte("x"))
			return err
		})
		if has := attributes(spans["propose"]); has["group"] != fmt.Sprint(group) {
			t.Errorf("group is %v, want %d", has["group"], group)
		}
	}
}

// TestOthersCostNothing: calls without a sampled span are not traced, and the look at their context
// allocates nothing.
func TestOthersCostNothing(t *testing.T) {
	r := newRecorder()
	follow := Observer(r.provider)("traced", 1).Trace
	never := trace.NewTracerProvider(trace.WithSampler(trace.NeverSample()))
	unsampled, span := never.Tracer("test").Start(t.Context(), "caller")
	defer span.End()
	for name, ctx := range map[string]context.Context{"no span": t.Context(), "not sampled": unsampled} {
		if allocs := testing.AllocsPerRun(100, func() {
			if follow(ctx, engine.TracedCall{Group: 1, Entries: 1}) != nil {
				t.Errorf("%s: it is traced", name)
			}
		}); allocs > 0 {
			t.Errorf("%s: %v allocations", name, allocs)
		}
	}
	sampled, span := r.provider.Tracer("test").Start(t.Context(), "caller")
	defer span.End()
	if Observer(never)("traced", 1).Trace(sampled, engine.TracedCall{}) != nil {
		t.Error("a call is traced although the provider records nothing")
	}
	if n := len(r.Started()); n != 1 {
		t.Errorf("%d spans, want the caller's", n)
	}
}

// TestLargeIDs are not negative.
func TestLargeIDs(t *testing.T) {
	if got := id("node", ^engine.NodeID(0)); got != attribute.String("node", "18446744073709551615") {
		t.Error(got)
	}
}
