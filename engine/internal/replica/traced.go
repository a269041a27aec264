package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
)

// TracedContext is the context of an asynchronous write whose trace the leader should continue.
type TracedContext interface {
	Span() (parent contract.TraceParent, state string)
}

// sendTrace tells the leader that a write in the next message belongs to a trace. A tracestate
// that is too long is left out.
func (u *upstream) sendTrace(number uint64, parent contract.TraceParent, state string) {
	if parent == (contract.TraceParent{}) {
		return
	}
	trace := control.TraceContext{Proposal: number, Parent: parent}
	if len(state) <= control.TraceStateMax {
		trace.State = state
	}
	u.r.SendControl(u.under.Node, trace)
}

// traceBytesMax bounds the traces of one message.
const traceBytesMax = 4 << 20

// traces holds the trace contexts that a peer has sent ahead of its next message, by the numbers of
// their writes.
type traces struct {
	byNumber map[uint64]control.TraceContext
	bytes    int
}

func (s *serving) handleTraceContext(from codec.NodeID, m control.TraceContext) {
	t := s.traced[from]
	// Traces are kept until the peer's next proposal, which may never come, so limit their memory.
	if !s.r.metadata.IsMember(from) || t.bytes > traceBytesMax {
		return
	}
	if t.byNumber == nil {
		t.byNumber = map[uint64]control.TraceContext{}
	}
	t.byNumber[m.Proposal] = m
	t.bytes += pipeline.EntryOverhead + len(m.State)
	s.traced[from] = t
}

// follow lets the observer follow a peer's proposal if its call is traced there. It returns the
// function to call with the outcome, which is never nil.
func (s *serving) follow(id servedID, proposal *pipeline.Proposal) (end func(codec.LogID, error)) {
	if t, known := s.traced[id.peer].byNumber[id.number]; known && s.r.observer != nil {
		proposal.Observe, end = s.r.observer.Forwarded(t.Parent, t.State, len(proposal.Data))
	}
	if end == nil {
		return func(codec.LogID, error) {}
	}
	return end
}
