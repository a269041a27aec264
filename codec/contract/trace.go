package contract

import "github.com/millrace/millrace/codec"

// TracedCall describes a call that proposes entries, for Observer.Trace.
type TracedCall struct {
	Group   codec.GroupID
	Entries int // 1, except for Raft.ProposeBatch
	Bytes   int // total size of their data, plus up to 32 for a Session command
	// Parent is the value that [CallTrace].Parent returned on the node that forwarded the proposal
	// to this one; zero for a call on this node.
	Parent TraceParent
	// State is the value of the W3C tracestate header that came with Parent.
	State string
}

// CallTrace has the callbacks that trace one call, for Observer.Trace. Each may be nil. They must
// not block.
type CallTrace struct {
	// Stage receives the time that the proposal spent in each [Stage] on this node, when that stage
	// has ended. For ProposeBatch it is the time of the last entry. Several goroutines may call it
	// at once, and also after End: for disks and peers that the quorum didn't need, or if the
	// caller's context ended first.
	Stage func(StageTime)
	// Forward is called when this node is about to forward the proposal, with the leader that it
	// knows, or 0 if it has to wait for one.
	Forward func(leader codec.NodeID)
	// Parent is called after Forward. The leader's Observer.Trace receives what it returns,
	// unless that is zero, and reports the stages there.
	Parent func() TraceParent
	// State returns the tracestate that belongs to Parent. It is called after Parent.
	State func() string
	// End is called once, before the caller gets its result, with the log ID of the first entry or
	// an error.
	End func(codec.LogID, error)
}
