// Package tracing makes OpenTelemetry spans of the writes of traced callers:
//
//	cfg.Observers = append(cfg.Observers, tracing.Observer(provider)) // before Open or OpenHost
//	...
//	ctx, span := tracer.Start(ctx, "order")
//	result, err := node.Propose(ctx, data)
//
// If the span in ctx is sampled, the call gets a child span, with one for each [engine.Stage] of
// the write:
//
//	order                |------------------------------------------------------------|
//	  millrace.propose     |--------------------------------------------------------|
//	    millrace.intake    |------|                                                     waits until its batch is in the log
//	    millrace.wal_write        |-----|                                               written to this node's log
//	    millrace.wal_sync               |-----------|                                   synced
//	    millrace.network          |----------------------|                              sent to a peer and synced there; a span for each peer
//	    millrace.quorum           |-----------------------|                             until it is committed
//	    millrace.apply                                    |------------------|          until the state machine has applied it
//	    millrace.answer                                                      |------|   until the caller runs again
//
// On a node that doesn't lead, [engine.Proposal].Forward sends the write to the leader. If that has
// this observer too, it continues the trace:
//
//	millrace.propose       |------------------------------------------------------------|
//	  millrace.forward      |----------------------------------------------------------|     to the leader and back
//	    millrace.forwarded       |------------------------------------------------|          on the leader, with the stages above
//
// All calls that propose are traced like this, also those of sessions, where each attempt has its
// own span. The parts of a restored state are left out, since there may be
// thousands.
//
// A span may end after its parent: wal_sync or network if the quorum did not need that disk, and
// all of them if the caller's context ended first. A stage that never ended, such as quorum without
// one, has no span.
//
// # Attributes
//
//	millrace.cluster_id, node_id, group    where the call was made, or the leader; the group is 1 without OpenHost
//	millrace.entries, bytes                what it proposed
//	millrace.leader_id, term, index        log ID of the first entry, if known
//	millrace.outcome                       after an error: "unknown", or another value of engine.FateOf
//	millrace.peer_id                       on network and forward: the other node
//
// After an error, millrace.propose has the status Error and the message.
//
// # Costs
//
// Without this observer, a write costs one comparison more than it would without tracing. With it,
// calls without a sampled span cost a look at their context, and no allocation. The program's
// sampler decides how many have one.
//
// # A module of its own
//
// Programs that embed the engine without this package have no OpenTelemetry among their modules,
// and keep the version that they use themselves. So this folder has its own go.mod. With a clone of
// the repository:
//
//	go mod edit -replace github.com/millrace/millrace=../millrace -replace github.com/millrace/millrace/engine/tracing=../millrace/engine/tracing
//	go mod tidy
//
// From a git server, get both modules at the same version:
//
//	go get github.com/millrace/millrace@main github.com/millrace/millrace/engine/tracing@main
package tracing
