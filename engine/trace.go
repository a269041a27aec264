package engine

import (
	"cmp"
	"context"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/internal/fault"
)

// Observer has callbacks that receive a node's timings. Each may be nil. Stages, SyncTime and
// ApplyTime are called in addition to the [Config] fields of the same names.
type Observer struct {
	Stages              func(StageTime) // called only if Config.Stages is set
	SyncTime, ApplyTime func(time.Duration)
	// Trace is called at the start of each call that proposes entries, with its context, on the
	// caller's goroutine. It returns the callbacks that trace this call, or nil to skip the call at
	// no further cost. It is not called for [Raft.Restore], which proposes too many entries.
	//
	// The leader also calls it for proposals that another node has forwarded with a [TraceParent],
	// on its own goroutine and with an empty context. It must not block.
	//
	// Package engine/tracing turns traced calls into OpenTelemetry spans.
	Trace func(context.Context, TracedCall) *CallTrace
}

// askObservers adds the functions of Observers to the configuration, and returns the one that
// traces calls.
func (c *Config) askObservers() (trace tracer) {
	for _, wanted := range c.Observers {
		if wanted == nil {
			continue
		}
		o := wanted(c.ClusterID, c.NodeID)
		c.SyncTime = both(c.SyncTime, o.SyncTime)
		c.ApplyTime = both(c.ApplyTime, o.ApplyTime)
		if c.Stages != nil {
			c.Stages = both(c.Stages, o.Stages)
		}
		trace = bothTraces(trace, o.Trace)
	}
	return trace
}

// both returns a function that calls both functions, or the one that is not nil.
func both[T any](one, other func(T)) func(T) {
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

// TracedCall describes a call that proposes entries, for [Observer].Trace.
type TracedCall struct {
	Group   GroupID
	Entries int // 1, except for [Raft.ProposeBatch]
	Bytes   int // total size of their data, plus up to 32 for a [Session] command
	// Parent is the value that [CallTrace].Parent returned on the node that forwarded the proposal
	// to this one; zero for a call on this node.
	Parent TraceParent
	// State is the value of the W3C tracestate header that came with Parent.
	State string
}

// TraceParent identifies a span as W3C Trace Context does: 16 bytes for the ID of the trace, 8 for
// that of the span, and one for the flags. [contract.TraceParent] has the details.
type TraceParent = contract.TraceParent

// CallTrace has the callbacks that trace one call, for [Observer].Trace. Each may be nil. They must
// not block.
type CallTrace struct {
	// Stage receives the time that the proposal spent in each [Stage] on this node, when that stage
	// has ended. For ProposeBatch it is the time of the last entry. Several goroutines may call it
	// at once, and also after End: for disks and peers that the quorum didn't need, or if the
	// caller's context ended first.
	Stage func(StageTime)
	// Forward is called when this node is about to forward the proposal, with the leader that it
	// knows, or 0 if it has to wait for one.
	Forward func(leader NodeID)
	// Parent is called after Forward. The leader's [Observer].Trace receives what it returns,
	// unless that is zero, and reports the stages there.
	Parent func() TraceParent
	// State returns the tracestate that belongs to Parent. It is called after Parent.
	State func() string
	// End is called once, before the caller gets its result, with the log ID of the first entry or
	// an error.
	End func(LogID, error)
}

// tracer is [Observer].Trace.
type tracer = func(context.Context, TracedCall) *CallTrace

// trace returns the callbacks that trace a call, or nil if it is not traced. Without a tracer that
// costs one comparison, since the compiler inlines it.
func (r *Raft) trace(ctx context.Context, entries, bytes int) *CallTrace {
	if r.tracer == nil {
		return nil
	}
	return r.tracer(ctx, TracedCall{Group: r.group, Entries: entries, Bytes: bytes})
}

// observe returns the callback for the stages, or nil if the call is not traced.
func (t *CallTrace) observe() func(StageTime) {
	if t == nil {
		return nil
	}
	return t.Stage
}

func (t *CallTrace) forwards(leader NodeID) {
	if t != nil && t.Forward != nil {
		t.Forward(leader)
	}
}

func (t *CallTrace) parent() TraceParent {
	if t == nil || t.Parent == nil {
		return TraceParent{}
	}
	return t.Parent()
}

func (t *CallTrace) state() string {
	if t == nil || t.State == nil {
		return ""
	}
	return t.State()
}

func (t *CallTrace) end(at LogID, err error) {
	if t != nil && t.End != nil {
		t.End(at, err)
	}
}

// tracedContext takes a span along with an asynchronous write.
type tracedContext struct {
	context.Context
	parent TraceParent
	state  string
}

// Span implements [replica.TracedContext].
func (c *tracedContext) Span() (TraceParent, string) { return c.parent, c.state }

// bothTraces returns a tracer that asks both, or the one that is not nil.
func bothTraces(one, other tracer) tracer {
	switch {
	case one == nil:
		return other
	case other == nil:
		return one
	}
	return func(ctx context.Context, call TracedCall) *CallTrace {
		a, b := one(ctx, call), other(ctx, call)
		switch {
		case a == nil:
			return b
		case b == nil:
			return a
		}
		return &CallTrace{
			Stage: both(a.Stage, b.Stage), Forward: both(a.Forward, b.Forward),
			Parent: func() TraceParent { return cmp.Or(a.parent(), b.parent()) },
			State: func() string {
				if a.parent() != (TraceParent{}) {
					return a.state()
				}
				return b.state()
			},
			End: func(at LogID, err error) {
				a.end(at, err)
				b.end(at, err)
			},
		}
	}
}

// Types for [Config].Stages.
type (
	// Stage is a part of a write's latency. Its String method returns a name for metrics. See
	// [contract.Stage].
	Stage = contract.Stage
	// StageTime is the time that one write spent in one stage. [contract.StageTime] has the
	// details.
	StageTime = contract.StageTime
)

// The stages of a write on the leader:
//
//	caller     loop            log, network, quorum                loop       state machine     caller
//	   |--------|---------------------------------------------------|---------------|------------|
//	     intake |                     quorum                        |     apply     |   answer
//	            |-- wal_write --|-- wal_sync --|                    |
//	            |-- network, to each peer and back, with its log ---|
//
// A write's latency is the sum of intake, quorum, apply and answer. The stages within quorum are
// shorter than that, unless the quorum did not wait for them, as for the slowest peer.
const (
	// StageIntake begins with the call, before it waits for space in the queue, and ends when the
	// write's batch is assigned its log IDs.
	StageIntake = contract.StageIntake
	// StageWALWrite begins where StageIntake ends, and ends when this node's log has written the
	// batch, before the sync. It includes the wait for the sync in progress. A [Log] that doesn't
	// measure ([codec.LogWrite].Timed), such as [MemoryLog], reports neither it nor StageWALSync.
	StageWALWrite = contract.StageWALWrite
	// StageWALSync begins where StageWALWrite ends, and ends when the batch is durable.
	StageWALSync = contract.StageWALSync
	// StageNetwork begins when the batch is sent to one peer, and ends when the peer has confirmed
	// that it is durable there. It is reported for each peer to which the batch was sent before it
	// was committed, unless the connection broke.
	StageNetwork = contract.StageNetwork
	// StageQuorum begins where StageIntake ends, and ends when the write is committed.
	StageQuorum = contract.StageQuorum
	// StageApply begins where StageQuorum ends, and ends when the call of the state machine's Apply
	// that includes the write has returned.
	StageApply = contract.StageApply
	// StageAnswer begins where StageApply ends, and ends when the caller's goroutine resumes or its
	// callback is called.
	StageAnswer = contract.StageAnswer
	// StageEnd is one more than the last stage.
	StageEnd = contract.StageEnd
)

const stageIntervalDefault = 500 * time.Microsecond

// timed returns the function for the log to call once a write is durable, nil for most writes.
func (l *loop) timed(w *codec.LogWrite) func(written, durable time.Time) {
	if w.Frame.IsZero() {
		return nil
	}
	stages, tell := l.stages.Timed(w.Frame), l.cfg.SyncTime
	// Time only one write at a time for [Config].SyncTime, so that no group commit counts twice.
	// Under load, about every second one counts.
	if tell == nil || l.Member.Flushed() < l.synced {
		return stages
	}
	l.synced = w.Seq
	return func(written, durable time.Time) {
		tell(durable.Sub(written))
		if stages != nil {
			stages(written, durable)
		}
	}
}

// checkStages validates Stages and StageInterval.
func (c *Config) checkStages() error {
	switch {
	case c.Stages == nil && c.StageInterval != 0:
		return fault.Config("StageInterval", c.StageInterval, "0 without Stages")
	case c.StageInterval < 0:
		return fault.Config("StageInterval", c.StageInterval, "a duration above 0")
	}
	return nil
}
