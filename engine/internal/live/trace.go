package live

import (
	"cmp"
	"context"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// Tracer returns the callbacks that trace a call, or nil to skip it.
type Tracer = func(context.Context, contract.TracedCall) *contract.CallTrace

// Trace traces one call. Its methods accept nil, for a call that is not traced.
type Trace contract.CallTrace

// Trace begins the trace of a call. Without a tracer that costs one comparison, since the compiler
// inlines it.
func (srv *Server) Trace(ctx context.Context, entries, bytes int) *Trace {
	if srv.Config.Trace == nil {
		return nil
	}
	return (*Trace)(srv.Config.Trace(ctx, contract.TracedCall{Group: srv.Group, Entries: entries, Bytes: bytes}))
}

// observe returns the callback for the stages, or nil if the call is not traced.
func (t *Trace) observe() func(contract.StageTime) {
	if t == nil {
		return nil
	}
	return t.Stage
}

func (t *Trace) forwards(leader codec.NodeID) {
	if t != nil && t.Forward != nil {
		t.Forward(leader)
	}
}

func (t *Trace) parent() contract.TraceParent {
	if t == nil || t.Parent == nil {
		return contract.TraceParent{}
	}
	return t.Parent()
}

func (t *Trace) state() string {
	if t == nil || t.State == nil {
		return ""
	}
	return t.State()
}

// Finish ends the trace.
func (t *Trace) Finish(at codec.LogID, err error) {
	if t != nil && t.End != nil {
		t.End(at, err)
	}
}

// tracedContext takes a span along with an asynchronous write.
type tracedContext struct {
	context.Context
	parent contract.TraceParent
	state  string
}

// Span implements [replica.TracedContext].
func (c *tracedContext) Span() (contract.TraceParent, string) { return c.parent, c.state }

// BothTraces returns a tracer that asks both, or the one that is not nil.
func BothTraces(one, other Tracer) Tracer {
	switch {
	case one == nil:
		return other
	case other == nil:
		return one
	}
	return func(ctx context.Context, call contract.TracedCall) *contract.CallTrace {
		first, second := one(ctx, call), other(ctx, call)
		a, b := (*Trace)(first), (*Trace)(second)
		switch {
		case a == nil:
			return second
		case b == nil:
			return first
		}
		return &contract.CallTrace{
			Stage: Both(a.Stage, b.Stage), Forward: Both(a.Forward, b.Forward),
			Parent: func() contract.TraceParent { return cmp.Or(a.parent(), b.parent()) },
			State: func() string {
				if a.parent() != (contract.TraceParent{}) {
					return a.state()
				}
				return b.state()
			},
			End: func(at codec.LogID, err error) {
				a.Finish(at, err)
				b.Finish(at, err)
			},
		}
	}
}

// Both returns a function that calls both functions, or the one that is not nil.
func Both[T any](one, other func(T)) func(T) {
	switch {
	case one == nil:
		return other
	case other == nil:
		return one
	}
	return func(v T) {
		one(v)
		other(v)
	}
}
