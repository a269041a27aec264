package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
)

// TraceParent identifies a span. Package engine exports it, and its released API declares it here.
type TraceParent control.TraceParent

// sendTrace tells the leader that the proposal which is sent next belongs to a trace. A node that doesn't know the tracestate ignores
// a message with one, so the parent is sent alone first.
func (w *forwarding) sendTrace(f *Forward) {
	if f.Parent == (TraceParent{}) {
		return
	}
	trace := control.TraceContext{Proposal: f.number, Parent: control.TraceParent(f.Parent)}
	w.r.SendControl(f.to, trace)
	if f.TraceState != "" && len(f.TraceState) <= control.TraceStateMax {
		trace.State = f.TraceState
		w.r.SendControl(f.to, trace)
	}
}

func (w *serving) handleTraceContext(from codec.NodeID, m control.TraceContext) {
	if w.r.book.IsMember(from) {
		w.traced[from] = m
	}
}

// follow lets the observer follow a peer's proposal if its call is traced there. It returns what to call at the end.
func (w *serving) follow(p *codec.Packet, proposal *pipeline.Proposal) (end func(codec.LogID, error)) {
	if t, known := w.traced[p.Node]; known {
		delete(w.traced, p.Node)
		if t.Proposal == p.Message.Stream && w.r.observer != nil {
			proposal.Observe, end = w.r.observer.Forwarded(TraceParent(t.Parent), t.State, len(proposal.Data))
		}
	}
	if end == nil {
		return func(codec.LogID, error) {}
	}
	return end
}
