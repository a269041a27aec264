package engine

import (
	"context"
	"time"

	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/live"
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

// askObservers combines the functions of Observers with those of the configuration.
func (c *Config) askObservers() live.Hooks {
	h := live.Hooks{Stages: c.Stages, SyncTime: c.SyncTime, ApplyTime: c.ApplyTime}
	for _, wanted := range c.Observers {
		if wanted == nil {
			continue
		}
		o := wanted(c.ClusterID, c.NodeID)
		h.SyncTime = live.Both(h.SyncTime, o.SyncTime)
		h.ApplyTime = live.Both(h.ApplyTime, o.ApplyTime)
		if h.Stages != nil {
			h.Stages = live.Both(h.Stages, o.Stages)
		}
		h.Trace = live.BothTraces(h.Trace, o.Trace)
	}
	return h
}

// TracedCall describes a call that proposes entries, for [Observer].Trace. [contract.TracedCall]
// has the details.
type TracedCall = contract.TracedCall

// CallTrace has the callbacks that trace one call, for [Observer].Trace. [contract.CallTrace] has
// the details.
type CallTrace = contract.CallTrace

// TraceParent identifies a span as W3C Trace Context does: 16 bytes for the ID of the trace, 8 for
// that of the span, and one for the flags. [contract.TraceParent] has the details.
type TraceParent = contract.TraceParent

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
