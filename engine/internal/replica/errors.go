package replica

import (
	"cmp"
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/peers"
	"github.com/millrace/millrace/internal/cause"
	"github.com/millrace/millrace/pipeline"
)

// Package engine exports these errors and documents them for callers.

type (
	// WitnessError says that a node was opened as a witness but is an ordinary member, or the
	// reverse.
	WitnessError = peers.WitnessError
	// OtherClusterError says that a node belongs to another cluster, or has a diverged log.
	OtherClusterError = peers.OtherClusterError
	// LevelError says that a node has a lower protocol level than its cluster.
	LevelError = peers.LevelError
)

// Name returns a node's name for errors, with the group unless that is 0. Callers pass 0 unless the
// node is in several groups.
func Name(node codec.NodeID, group codec.GroupID) string {
	if group == 0 {
		return fmt.Sprintf("node %d", node)
	}
	return fmt.Sprintf("node %d (group %d)", node, group)
}

// ErrLostLeadership is the cause for proposals that a leader accepted but had not committed when it
// lost its leadership.
var ErrLostLeadership = errors.New("this node lost its leadership")

// ErrTransferEnded is the cause in a [TransferError] when the leader gave up the transfer.
var ErrTransferEnded = errors.New("the target refused or did not take over in time")

// Causes of an unknown outcome for a forwarded proposal.
var (
	ErrLaneBroke     = errors.New("the connection to the leader broke")
	ErrLeaderChanged = errors.New("the leader changed before it answered")

	// Don't reword these two: peers of every release recognize them by their text.
	errAnswerDropped = errors.New("too many results were waiting to be sent, " +
		"so the one for this proposal was dropped")
	errCallerGaveUp = errors.New("the caller has stopped waiting")
)

// QuorumError says that a leader could not confirm its leadership, because too few voters answered.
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
	s := fmt.Sprintf("no write quorum has answered %s for %v", Name(e.Node, e.Group), waited)
	if e.Leader != e.Node {
		s = fmt.Sprintf("node %d has not confirmed to %s for %v that it still leads",
			e.Leader, Name(e.Node, e.Group), waited)
	}
	if e.Cause != nil {
		s += ": " + e.Cause.Error()
	}
	return s
}

// Unwrap returns the cause.
func (e *QuorumError) Unwrap() error { return e.Cause }

// DiskStallError says that a leader stepped down because its disk completed no sync for too long.
type DiskStallError struct {
	Node  codec.NodeID
	Waits time.Duration // since the last completed sync
}

// Error names the node and the time.
func (e *DiskStallError) Error() string {
	return fmt.Sprintf("the disk of node %d has flushed nothing for %v", e.Node, e.Waits)
}

// Is lets engine.FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *DiskStallError) Is(target error) bool { return target == cause.ErrUnknown }

// ApplyStallError says that a leader transferred its leadership because its state machine applied
// nothing for too long.
type ApplyStallError struct {
	Node  codec.NodeID
	Waits time.Duration // how long committed entries have been waiting
}

// Error names the node and the time.
func (e *ApplyStallError) Error() string {
	return fmt.Sprintf("committed entries have been waiting %v for the state machine of node %d",
		e.Waits, e.Node)
}

// Is lets engine.FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *ApplyStallError) Is(target error) bool { return target == cause.ErrUnknown }

// StagedError ends a membership change that has added the new voters as learners but not yet made
// them voters.
type StagedError struct {
	// LogID is the membership entry that added them.
	LogID    codec.LogID
	Learners []codec.NodeID
	// Cause says why the call ended: a context's error together with the [BehindError] of a
	// learner, or lost leadership.
	Cause error
}

// Error names the learners and the cause.
func (e *StagedError) Error() string {
	return fmt.Sprintf("nodes %v were added as learners by entry %v and are not voters yet; "+
		"repeat the call to continue, or remove them: %v", e.Learners, e.LogID, e.Cause)
}

// Unwrap returns the cause.
func (e *StagedError) Unwrap() error { return e.Cause }

// TransferError says that a node other than the target leads after a transfer.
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

// Is lets engine.FateOf see the outcome through a wrapper that passes on only errors.Is.
func (e *TransferError) Is(target error) bool { return target == cause.ErrUnknown }

// Unwrap returns the cause.
func (e *TransferError) Unwrap() error { return e.Cause }

// DivergedError says that a state machine differs from the records in the log.
type DivergedError = pipeline.DivergedError

// LeadershipError refuses a proposal that was bound to another leadership.
type LeadershipError struct {
	Node codec.NodeID
	Want codec.LeaderID
	Vote codec.Vote // of the node when it refused
	// Group is the one that refused, on a host with several; else 0.
	Group codec.GroupID
}

// Error names the wanted leadership and the node's vote.
func (e *LeadershipError) Error() string {
	return fmt.Sprintf("%s does not lead under %v; its vote is %v", Name(e.Node, e.Group), e.Want, e.Vote)
}

// ForwardError is another node's reason to refuse a forwarded proposal.
type ForwardError struct {
	Node codec.NodeID
	Text string
}

// Error returns the node and its message.
func (e *ForwardError) Error() string { return fmt.Sprintf("node %d: %s", e.Node, e.Text) }

// NotLeaderError is returned by a node that does not lead.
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
		s := Name(e.Node, e.Group) + " is not the leader and knows of no leader"
		if e.Why != "" {
			s += ": " + e.Why
		}
		return s
	}
	if e.Leader.Address == "" {
		return fmt.Sprintf("%s is not the leader; node %d is", Name(e.Node, e.Group), e.Leader.ID)
	}
	return fmt.Sprintf("%s is not the leader; node %d at %q is",
		Name(e.Node, e.Group), e.Leader.ID, e.Leader.Address)
}

// RemovedError says that this node was removed from its cluster.
type RemovedError struct {
	Node codec.NodeID
	// LogID is the entry of a membership without the node. It is zero if the node only knows that
	// too many other members were removed.
	LogID codec.LogID
	// Group is the one that it was removed from, on a host with several; else 0.
	Group codec.GroupID
}

// Error names the node and the membership.
func (e *RemovedError) Error() string {
	if e.LogID.IsZero() {
		return fmt.Sprintf("%s was removed from its cluster: too many of the members that it "+
			"knows have left, so it is %v of any group that can elect a leader",
			Name(e.Node, e.Group), consensus.ErrNotMember)
	}
	return fmt.Sprintf("%s was removed from its cluster: it is %v in the membership at %v",
		Name(e.Node, e.Group), consensus.ErrNotMember, e.LogID)
}

// Unwrap returns [consensus.ErrNotMember].
func (e *RemovedError) Unwrap() error { return consensus.ErrNotMember }

// ErrNoAnswer is the cause of an unknown outcome if the leader did not answer a forwarded proposal
// in time.
var ErrNoAnswer = errors.New("the leader did not answer in time")

// ErrReadAbandoned ends a confirmed read whose [Reader] no longer waited. Users never see it: a
// caller that gets it all the same repeats the read.
var ErrReadAbandoned = errors.New("nobody waited for the read")

// SoughtError refuses a [Bootstrap] while members dial another ID at this node's address. Programs
// see only the [consensus.ErrInitialized] that it wraps.
type SoughtError struct {
	By        string // the address of the dialing node
	ClusterID string
}

// Error names the dialing node and what to do.
func (e *SoughtError) Error() string {
	return fmt.Sprintf("%v: the node at %s expects another member of cluster %q at this address, "+
		"which has probably lost its disk; "+
		"add this node to that cluster, or stop that cluster's nodes to form a new one",
		e.Unwrap(), e.By, e.ClusterID)
}

// Unwrap returns [consensus.ErrInitialized].
func (e *SoughtError) Unwrap() error { return consensus.ErrInitialized }
