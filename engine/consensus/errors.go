package consensus

import (
	"errors"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/internal/fate"
)

// ErrConfig is wrapped by the error of [New] when a field of [Config] is out of bounds.
var ErrConfig = errors.New("invalid consensus config")

// ErrLogState is wrapped by the error of [New] when the parts of the log contradict each other: a
// gap between frames, a membership entry without its membership, an entry from a leader above the
// stored vote, or a snapshot that ends before the log begins or contradicts a committed entry. The
// log is damaged in a way that its checksums don't show. The node must not start.
var ErrLogState = fate.New(fate.Broken, "inconsistent log")

// ErrCommittedConflict is wrapped by [Output.Fatal] when an established leader's log contradicts an
// entry that is committed here. A durable log was lost, replaced or damaged somewhere, or a peer
// violates the protocol. The caller must stop the node, which could otherwise spread the damage.
var ErrCommittedConflict = fate.New(fate.Broken, "leader's log contradicts a committed entry")

// ErrTermsExhausted is wrapped by [Output.Fatal] when the next campaign would need a term above the
// accepted maximum. Only a peer that invents terms can cause this. The caller must stop the node.
var ErrTermsExhausted = fate.New(fate.Broken, "terms exhausted")

// Reasons for refusing a request. A refused request has no effect. [Output.Reason] is one of these
// errors, wraps one, or has one of the error types below.
var (
	// ErrNotLeader: only the leader accepts this request.
	ErrNotLeader = errors.New("not the leader")
	// ErrInitialized: the node already has a log, or has voted in another cluster.
	ErrInitialized = fate.New(fate.Refused, "already initialized")
	// ErrMembership: the requested membership is invalid. The message says why.
	ErrMembership = fate.New(fate.Refused, "membership refused")
	// ErrChangeInProgress: the newest membership is uncommitted or joint. Retry once the change is
	// complete.
	ErrChangeInProgress = fate.New(fate.Retry, "another membership change is in progress")
	// ErrTermNotCommitted: this leader has not yet committed an entry in its own term. Retry soon.
	ErrTermNotCommitted = errors.New("the leader has not committed an entry in its term yet")
	// ErrTransferInProgress: this leader is transferring its leadership. Retry with the next
	// leader.
	ErrTransferInProgress = fate.New(fate.Leader, "leadership is being transferred")
	// ErrLeaderLeaves: this leader is not a voter of the new membership and steps down once that is
	// committed. Retry with the next leader.
	ErrLeaderLeaves = fate.New(fate.Leader, "the leader is being removed")
	// ErrTransferTarget: the node can't take over the leadership. The message says why.
	ErrTransferTarget = fate.New(fate.Refused, "can't transfer leadership")
	// ErrMayNotCampaign: this node can't be elected. The message says why.
	ErrMayNotCampaign = fate.New(fate.Refused, "can't campaign")
	// ErrNoLeaderToForget: this node leads, campaigns, or follows no leader.
	ErrNoLeaderToForget = fate.New(fate.Refused, "no leader to forget")
	// ErrLeaseReads: the leader may be answering reads under the lease that the request would
	// break.
	ErrLeaseReads = fate.New(fate.Refused, "the leader's lease may be in use for reads")
	// ErrSnapshot: a snapshot supplied by the caller can't be installed. The message says why.
	ErrSnapshot = errors.New("snapshot rejected")
	// ErrNothingToPurge: the log still needs the entries. Take a snapshot first, or wait for the
	// peer that the message names.
	ErrNothingToPurge = fate.New(fate.Refused, "nothing to purge")
)

// Reasons for an unconfirmed [Read]. The caller may retry with a new token.
var (
	// ErrNoLeader: this node knows no leader.
	ErrNoLeader = errors.New("no leader")
	// ErrReadLost: the leader lost its leadership or did not answer in time.
	ErrReadLost = errors.New("read not confirmed")
	// ErrTooManyReads: the core's limit of pending reads is reached.
	ErrTooManyReads = errors.New("too many pending reads")
)

// ChangedError reports that the effective membership is not the one that the change expected to
// replace. Read the membership again before retrying.
type ChangedError struct {
	Want, Have codec.LogID
}

// Error implements error.
func (e *ChangedError) Error() string {
	return fmt.Sprintf("the membership changed: it is that of entry %v, the change expected %v", e.Have, e.Want)
}

// Outcome tells ClassOf and FateOf: ClassChanged, and not done.
func (*ChangedError) Outcome() fate.NotDone { return fate.Changed }

// BehindError reports that a new voter has not caught up or does not answer. Commits that need it
// would wait. Add the node as a learner first.
type BehindError struct {
	Node        codec.NodeID
	Match, Last codec.Index   // highest index known to match, and the leader's last index
	Silent      time.Duration // since the newest answered message was sent
	// LacksState says that the node waits for a snapshot or may need one, and that the change would
	// leave no voter that could send one.
	LacksState bool
}

// Error implements error.
func (e *BehindError) Error() string {
	if e.LacksState {
		return fmt.Sprintf("node %d is still waiting for a snapshot, and the change would leave no voter with the state",
			e.Node)
	}
	if e.Match == e.Last {
		return fmt.Sprintf("node %d can't become a voter: it has not answered for %v", e.Node, e.Silent)
	}
	return fmt.Sprintf("node %d can't become a voter yet: it has entries up to %d of %d", e.Node, e.Match, e.Last)
}

// Outcome tells ClassOf and FateOf: ClassRetry, and not done.
func (*BehindError) Outcome() fate.NotDone { return fate.Retry }

// ErrWitnessLog is wrapped by [Output.Fatal] and by the error of [New] when an ordinary member's
// log contains frame headers without entries, as a witness stores them. Such a node could lead but
// not serve its log. The caller must stop it; the machine can rejoin under a new id with an empty
// log.
var ErrWitnessLog = fate.New(fate.Broken, "log of a witness")

// IntersectionError reports two quorums that must intersect but don't: a leader could be elected
// without all committed entries, or two leaders in one term. It is returned by [ProveQuorums] and
// wrapped when a membership is refused. Higher thresholds fix it.
type IntersectionError struct {
	// Position is the config's index in the membership, from 0. Config is a copy.
	Position int
	Config   codec.VoterConfig
	// Uses are the purposes of the two quorums.
	Uses [2]QuorumUse
	// Quorums have no voter in common. Both are sorted and minimal. Both are nil if the weights
	// have too many distinct sums to find either disjoint quorums or a proof.
	Quorums [2][]codec.NodeID
}

// Error implements error.
func (e *IntersectionError) Error() string {
	if e.Quorums[0] == nil {
		return fmt.Sprintf("config %d (%v): can't prove that every %v quorum intersects every %v quorum, "+
			"because the weights have too many distinct sums; "+
			"want thresholds that together exceed the total weight", e.Position, e.Config, e.Uses[0], e.Uses[1])
	}
	return fmt.Sprintf("config %d (%v): %v quorum %v and %v quorum %v have no voter in common, but must intersect",
		e.Position, e.Config, e.Uses[0], e.Quorums[0], e.Uses[1], e.Quorums[1])
}

// Outcome tells ClassOf and FateOf: ClassRefused, and not done.
func (*IntersectionError) Outcome() fate.NotDone { return fate.Refused }

// WitnessQuorumError reports a write quorum that consists of witnesses only. Witnesses store no
// entries, so an entry committed by them would exist nowhere. It is returned by [ProveQuorums] and
// wrapped when a membership is refused. Add ordinary members under new ids, or raise the write
// threshold.
type WitnessQuorumError struct {
	// Position is the config's index in the membership, from 0. Config is a copy.
	Position int
	Config   codec.VoterConfig
	// Quorum is sorted and minimal.
	Quorum []codec.NodeID
}

// Error implements error.
func (e *WitnessQuorumError) Error() string {
	return fmt.Sprintf("config %d (%v): write quorum %v has only witnesses, want an ordinary member in each",
		e.Position, e.Config, e.Quorum)
}

// Outcome tells ClassOf and FateOf: ClassRefused, and not done.
func (*WitnessQuorumError) Outcome() fate.NotDone { return fate.Refused }
