package tracing

import (
	"context"
	"errors"
	"strconv"
	"strings"
	"sync"

	"go.opentelemetry.io/otel"
	"go.opentelemetry.io/otel/attribute"
	"go.opentelemetry.io/otel/codes"
	"go.opentelemetry.io/otel/trace"

	"github.com/millrace/millrace/engine"
)

const scope = "github.com/millrace/millrace/engine/tracing"

// Observer returns a function for [engine.Config].Observers that makes spans of sampled proposals.
// provider may be nil, for the one that the program has registered globally. Its exporter must not
// hold up the node, whose own goroutines end some of the spans: with OpenTelemetry's SDK, use
// WithBatcher and not WithSyncer.
func Observer(provider trace.TracerProvider) func(clusterID string, node engine.NodeID) engine.Observer {
	if provider == nil {
		provider = otel.GetTracerProvider()
	}
	tracer := provider.Tracer(scope)
	return func(clusterID string, node engine.NodeID) engine.Observer {
		// An exporter drops a whole batch of spans if one text is not UTF-8.
		common := []attribute.KeyValue{attribute.String("millrace.cluster_id", strings.ToValidUTF8(clusterID, "\ufffd")), id("millrace.node_id", node)}
		return engine.Observer{Trace: func(ctx context.Context, c engine.TracedCall) *engine.CallTrace {
			if c.Parent != (engine.TraceParent{}) {
				ctx = trace.ContextWithRemoteSpanContext(ctx, spanOf(c.Parent, c.State))
			}
			if !trace.SpanContextFromContext(ctx).IsSampled() {
				return nil
			}
			return begin(ctx, tracer, common, c)
		}}
	}
}

// call is a traced call.
type call struct {
	tracer  trace.Tracer
	ctx     context.Context // with the call's span
	span    trace.Span
	forward trace.Span // nil unless the proposal is forwarded

	// mu guards the fields below. A mutex, because the node's loop, its log and the caller end
	// stages.
	mu     sync.Mutex
	stages []engine.StageTime // they become spans when the call ends, to spare the loop that work
	ended  bool
}

func begin(ctx context.Context, tracer trace.Tracer, common []attribute.KeyValue, about engine.TracedCall) *engine.CallTrace {
	c := &call{tracer: tracer}
	name, kind := "millrace.propose", trace.SpanKindInternal
	if about.Parent != (engine.TraceParent{}) {
		name, kind = "millrace.forwarded", trace.SpanKindServer
	}
	c.ctx, c.span = tracer.Start(ctx, name, trace.WithSpanKind(kind), trace.WithAttributes(common...), trace.WithAttributes(
		id("millrace.group", about.Group), attribute.Int("millrace.entries", about.Entries), attribute.Int("millrace.bytes", about.Bytes)))
	if !c.span.IsRecording() {
		return nil
	}
	return &engine.CallTrace{Stage: c.stage, Forward: c.forwarded, Parent: c.parent, State: c.state, End: c.end}
}

func (c *call) stage(s engine.StageTime) {
	c.mu.Lock()
	late := c.ended
	if !late {
		c.stages = append(c.stages, s)
	}
	c.mu.Unlock()
	if late {
		c.emit(&s)
	}
}

// emit makes a span of a stage.
func (c *call) emit(s *engine.StageTime) {
	_, span := c.tracer.Start(c.ctx, "millrace."+s.Stage.String(), trace.WithTimestamp(s.End.Add(-s.Duration)))
	if s.Peer != 0 {
		span.SetAttributes(id("millrace.peer_id", s.Peer))
	}
	span.End(trace.WithTimestamp(s.End))
}

func (c *call) forwarded(leader engine.NodeID) {
	_, c.forward = c.tracer.Start(c.ctx, "millrace.forward", trace.WithSpanKind(trace.SpanKindClient))
	if leader != 0 {
		c.forward.SetAttributes(id("millrace.peer_id", leader))
	}
}

// parent returns the span in which the leader continues.
func (c *call) parent() (p engine.TraceParent) {
	span := c.forward.SpanContext()
	trace, id := span.TraceID(), span.SpanID()
	copy(p[copy(p[:], trace[:]):], id[:])
	p[len(p)-1] = byte(span.TraceFlags())
	return p
}

func (c *call) state() string { return c.forward.SpanContext().TraceState().String() }

func spanOf(p engine.TraceParent, state string) trace.SpanContext {
	others, _ := trace.ParseTraceState(state) // an invalid one is left out, as the standard says
	return trace.NewSpanContext(trace.SpanContextConfig{
		TraceID: trace.TraceID(p[:16]), SpanID: trace.SpanID(p[16:24]), TraceFlags: trace.TraceFlags(p[24]), TraceState: others, Remote: true,
	})
}

func (c *call) end(at engine.LogID, err error) {
	c.mu.Lock()
	stages := c.stages
	c.stages, c.ended = nil, true
	c.mu.Unlock()
	for i := range stages {
		c.emit(&stages[i])
	}
	if c.forward != nil {
		c.forward.End()
	}
	if unknown, ok := errors.AsType[*engine.UnknownError](err); ok {
		at = unknown.LogID // zero if it never got one
	}
	if at.Index != 0 {
		c.span.SetAttributes(id("millrace.leader_id", at.Leader.Node), attribute.Int64("millrace.term", int64(at.Leader.Term)), attribute.Int64("millrace.index", int64(at.Index)))
	}
	if err != nil {
		c.span.SetAttributes(attribute.String("millrace.outcome", engine.FateOf(err).String()))
		c.span.SetStatus(codes.Error, err.Error())
	}
	c.span.End()
}

// id returns an attribute for an ID, as text: it may be greater than the integers of OpenTelemetry.
func id[N ~uint64](key string, value N) attribute.KeyValue {
	return attribute.String(key, strconv.FormatUint(uint64(value), 10))
}
