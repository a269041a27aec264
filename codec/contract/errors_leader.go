package contract

import (
	"cmp"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/brief"
	"github.com/millrace/millrace/internal/fate"
)

// NotLeaderError is returned by a node that is not the leader. Nothing was proposed; ask the
// leader. An error with an unknown outcome can wrap it too, so ask FateOf first.
type NotLeaderError struct {
	// Node is the node that got the request.
	Node codec.NodeID
	// Leader is the leader that the node knows, with its address if that is known; the zero Node
	// for none.
	Leader codec.Node
	// Why explains a missing leader if the node knows the reason: it belongs to no cluster yet,
	// found another node at a member's address, or does not reach the leader or a quorum.
	Why string
	// Group is the one without a leader here, on a host with several; else 0.
	Group codec.GroupID
}

// Error names the node and the leader.
func (e *NotLeaderError) Error() string {
	if e.Leader.ID == 0 {
		s := brief.Member(e.Node, e.Group) + " is not the leader and knows of no leader"
		if e.Why != "" {
			s += ": " + e.Why
		}
		return s
	}
	if e.Leader.Address == "" {
		return fmt.Sprintf("%s is not the leader; node %d is", brief.Member(e.Node, e.Group), e.Leader.ID)
	}
	return fmt.Sprintf("%s is not the leader; node %d at %q is",
		brief.Member(e.Node, e.Group), e.Leader.ID, e.Leader.Address)
}

// Outcome tells ClassOf and FateOf: ClassLeader, and not done.
func (*NotLeaderError) Outcome() fate.NotDone { return fate.Leader }

// LeadershipError is returned for a proposal whose Proposal.IfLeader is not this node's
// leadership. Nothing was proposed. Any state that the caller keeps for that leadership is out of
// date.
type LeadershipError struct {
	Node codec.NodeID
	Want codec.LeaderID
	Vote codec.Vote // of the node when it refused
	// Group is the one that refused, on a host with several; else 0.
	Group codec.GroupID
}

// Error names the wanted leadership and the node's vote.
func (e *LeadershipError) Error() string {
	return fmt.Sprintf("%s does not lead under %v; its vote is %v", brief.Member(e.Node, e.Group), e.Want, e.Vote)
}

// Outcome tells ClassOf and FateOf: ClassChanged, and not done.
func (*LeadershipError) Outcome() fate.NotDone { return fate.Changed }

// ForwardError is the error that another node returned for a forwarded proposal. By itself, it
// means that the proposal was rejected and had no effect. Wrapped in an [UnknownError], it means
// that the other node doesn't know the outcome.
type ForwardError struct {
	Node codec.NodeID
	Text string
}

// Error returns the node and its message.
func (e *ForwardError) Error() string { return fmt.Sprintf("node %d: %s", e.Node, e.Text) }

// Outcome tells ClassOf and FateOf: ClassRefused, and not done.
func (*ForwardError) Outcome() fate.NotDone { return fate.Refused }

// QuorumError means that a leader got too few responses from voters to confirm that it is still the
// leader. If a read returns it, nothing was read; retry on any node. If it is the cause of an
// [UnknownError], the leader stepped down for that reason.
type QuorumError struct {
	Node   codec.NodeID // that got the request, or that led
	Leader codec.NodeID // as known to Node: itself, or a leader that did not answer either
	// Waited is how long no write quorum answered: since a read began, or at least that long for a
	// leader that stepped down.
	Waited time.Duration
	// Cause is the error of the context that ended first; nil if the leader stepped down.
	Cause error
	Group codec.GroupID // on a host with several groups; else 0
}

// Error names the node, how long it waited and the cause.
func (e *QuorumError) Error() string {
	waited := cmp.Or(e.Waited.Round(time.Millisecond), e.Waited)
	s := fmt.Sprintf("no write quorum has answered %s for %v", brief.Member(e.Node, e.Group), waited)
	if e.Leader != e.Node {
		s = fmt.Sprintf("node %d has not confirmed to %s for %v that it still leads",
			e.Leader, brief.Member(e.Node, e.Group), waited)
	}
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Outcome tells ClassOf and FateOf: ClassRetry, and not done.
func (*QuorumError) Outcome() fate.NotDone { return fate.Retry }

// Unwrap returns the cause.
func (e *QuorumError) Unwrap() error { return e.Cause }

// DiskStallError is the cause of an [UnknownError] if the leader stepped down because its disk
// flushed nothing for Config.DiskStallTimeout.
type DiskStallError struct {
	Node  codec.NodeID
	Waits time.Duration // since the last completed sync
}

// Error names the node and the time.
func (e *DiskStallError) Error() string {
	return fmt.Sprintf("the disk of node %d has flushed nothing for %v", e.Node, e.Waits)
}

// Outcome tells FateOf that the call may take effect.
func (*DiskStallError) Outcome() fate.Unknown { return fate.Unknown{} }

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *DiskStallError) Is(target error) bool { return target == fate.Unknown{} }

// ApplyStallError is the cause of an [UnknownError] if the leader gave up its leadership because
// its state machine applied nothing for Config.DiskStallTimeout.
type ApplyStallError struct {
	Node  codec.NodeID
	Waits time.Duration // how long committed entries have been waiting
}

// Error names the node and the time.
func (e *ApplyStallError) Error() string {
	return fmt.Sprintf("committed entries have been waiting %v for the state machine of node %d",
		e.Waits, e.Node)
}

// Outcome tells FateOf that the call may take effect.
func (*ApplyStallError) Outcome() fate.Unknown { return fate.Unknown{} }

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *ApplyStallError) Is(target error) bool { return target == fate.Unknown{} }

// StagedError ends a membership change that has added the new voters as learners but not yet made
// them voters.
type StagedError struct {
	// LogID is the membership entry that added them.
	LogID    codec.LogID
	Learners []codec.NodeID
	// Cause says why the call ended: a context's error together with the BehindError of a
	// learner, or lost leadership.
	Cause error
}

// Error names the learners and the cause.
func (e *StagedError) Error() string {
	return fmt.Sprintf("nodes %v were added as learners by entry %v and are not voters yet; "+
		"repeat the call to continue, or remove them: %v", e.Learners, e.LogID, e.Cause)
}

// Outcome tells ClassOf and FateOf: ClassRetry, and not done.
func (*StagedError) Outcome() fate.NotDone { return fate.Retry }

// InCause hides the error in the cause of a [ContextError], where it belongs to another call.
func (*StagedError) InCause() error { return nil }

// Unwrap returns the cause.
func (e *StagedError) Unwrap() error { return e.Cause }

// TransferError is returned by Raft.TransferLeadership if the target did not become the leader.
// Check which node is the leader before retrying.
type TransferError struct {
	Target codec.NodeID // 0: any other node
	Leader codec.NodeID // known at the end, 0 for none
	Cause  error        // nil if another node was elected
}

// Error names the target, the leader and the cause.
func (e *TransferError) Error() string {
	target := "another node"
	if e.Target != 0 {
		target = fmt.Sprintf("node %d", e.Target)
	}
	leader := "no leader is known"
	if e.Leader != 0 {
		leader = fmt.Sprintf("node %d leads", e.Leader)
	}
	if e.Cause == nil {
		return fmt.Sprintf("leadership was not transferred to %s: %s", target, leader)
	}
	return fmt.Sprintf("leadership was not transferred to %s: %s: %v", target, leader, e.Cause)
}

// Outcome tells FateOf that the call may take effect.
func (*TransferError) Outcome() fate.Unknown { return fate.Unknown{} }

// InCause hides the error in the cause of a [ContextError], where it belongs to another call.
func (*TransferError) InCause() error { return nil }

// Is lets FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *TransferError) Is(target error) bool { return target == fate.Unknown{} }

// Unwrap returns the cause.
func (e *TransferError) Unwrap() error { return e.Cause }

// LagError is wrapped by the error of a read whose context ended before this node had applied the
// entries that the read needs. Allow more time, or ask another node.
type LagError struct {
	Node           codec.NodeID
	Index, Applied codec.Index   // the index that the read needs, and the last applied one
	Cause          error         // the context's error
	Group          codec.GroupID // on a Host; else 0
}

// Error names the node, both indexes and the cause.
func (e *LagError) Error() string {
	return fmt.Sprintf("%s has applied entries up to %d, but the read needs those up to %d: %v",
		brief.Member(e.Node, e.Group), e.Applied, e.Index, e.Cause)
}

// Outcome tells ClassOf and FateOf: ClassRetry, and not done.
func (*LagError) Outcome() fate.NotDone { return fate.Retry }

// Unwrap returns the cause.
func (e *LagError) Unwrap() error { return e.Cause }
