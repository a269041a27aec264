package engine

import (
	"context"
	"fmt"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/live"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/fault"
	"github.com/millrace/millrace/pipeline"
)

// Leader returns the leader that this node knows. It returns false if there is none, or if it has
// been silent for too long; see [Raft.WaitLeader]. The address is the one in the membership,
// whatever [Config].PeerAddress returns, and empty until this node knows the membership.
func (r *Raft) Leader() (Node, bool) {
	n := r.live.Status().Leader
	return n, n.ID != 0
}

// WaitLeader waits until this node knows the leader and its address in the membership, and returns
// it. A leader that has been silent for about twice [Config].ElectionTimeoutMax, by default 4 s,
// doesn't count until this node hears from it again: either it is gone and no quorum is left, or
// this node is cut off.
//
// Errors: the context's error; one that wraps [ErrStopped]; and, immediately if waiting can't
// succeed, a [RemovedError], an [OtherClusterError], or an [IncarnationError] for this node itself.
func (r *Raft) WaitLeader(ctx context.Context) (Node, error) {
	for {
		now := r.live.Status()
		if err := now.RemovedOrExcluded(); err != nil {
			return codec.Node{}, err
		}
		if n := now.Reachable(); n.ID != 0 {
			return n, nil
		}
		select {
		case <-now.Changed:
		case <-ctx.Done():
			return codec.Node{}, pipeline.EndedWaiting(ctx, now.Awaits())
		case <-r.live.Stopped:
			return codec.Node{}, r.live.StoppedErr()
		}
	}
}

// Switches are parts of the protocol that can be turned off while a node runs. The zero value has
// everything on.
type Switches = consensus.Switches

// SetSwitches replaces the current switches, which [Metrics] shows. A node whose elections are
// switched on again first waits for a new election timeout. Errors wrap [ErrStopped].
func (r *Raft) SetSwitches(s Switches) error {
	err := r.live.Command(consensus.Input{Kind: consensus.InputSwitch, Switches: s})
	return r.live.LogCall("SetSwitches", err, "switches", fmt.Sprintf("%+v", s))
}

// ForgetLeader makes a follower grant votes immediately, even though it has recently heard from its
// leader. Call it if the leader is known to be gone. If it isn't, the node follows it again as soon
// as it hears from it. A follower forgets its leader automatically when the leader's process ends.
// Errors: [ErrNoLeaderToForget]; [ErrLeaseReads]; one that wraps [ErrStopped].
func (r *Raft) ForgetLeader() error {
	return r.live.LogCall("ForgetLeader", r.live.Command(consensus.Input{Kind: consensus.InputForgetLeader}))
}

// Trigger starts actions that a node otherwise takes automatically.
type Trigger struct{ r *Raft }

// Trigger returns a handle for manual actions on the node, such as taking a snapshot.
func (r *Raft) Trigger() Trigger { return Trigger{r} }

// Elect makes the node start an election, even if elections by timeout are switched off. The usual
// rules apply: voters reject the candidate if they are in contact with a leader, or if its log is
// behind theirs, and a node that knows that it lacks a committed entry can't win. It returns once
// the election has begun; [Raft.WaitLeader] returns the winner. On the leader it does nothing.
// Errors: one that wraps [ErrMayNotCampaign] or [ErrStopped].
func (t Trigger) Elect() error {
	return t.r.live.LogCall("Trigger.Elect", t.r.live.Command(consensus.Input{Kind: consensus.InputElect}))
}

// Heartbeat makes the leader send heartbeats to all peers, even if heartbeats are switched off.
// Errors: [NotLeaderError]; one that wraps [ErrStopped].
func (t Trigger) Heartbeat() error {
	return t.r.live.Command(consensus.Input{Kind: consensus.InputHeartbeat})
}

// AllowReversion allows the leader, once, to resume replication to a peer whose log lost
// acknowledged entries. A peer is normally told about the loss, and then catches up. A peer that
// has lost entries for another reason receives nothing more without this call, and its metrics show
// Lost.
//
// Entries that were committed with its copies may be lost. Errors: [NotLeaderError]; one that
// wraps [ErrNotMember] or [ErrStopped].
func (t Trigger) AllowReversion(peer NodeID) error {
	err := t.r.live.Command(consensus.Input{Kind: consensus.InputAllowReversion, Peer: peer})
	return t.r.live.LogCall("Trigger.AllowReversion", err, "peer", peer)
}

// TransferLeadership makes another voter the leader, or the best one if target is 0, and returns
// once it leads. It must be called on the leader. The best voter is a responsive one, chosen by the
// progress of its state machine, then by its log, then by its priority.
//
// The leader first serves the writes that it has accepted, as far as the deadline of ctx leaves
// time for that, and bulk ones only briefly. They go at the pace of the target's state machine if
// that is the faster one. If the target is far behind, needs a snapshot, or is still loading
// its state after a start, it catches up while proposals continue. A second call during that time
// replaces this one. Then proposals wait, for at most [Config].ElectionTimeoutMin. Those that are
// still waiting when another node becomes the leader return a [NotLeaderError] that names it.
//
// The leader keeps its leadership if the target has not taken over by the deadline of ctx, or
// within ElectionTimeoutMin after the accepted writes if ctx has none, or if the target is silent
// for that long. Canceling ctx ends the wait, also for those writes, but not the transfer.
//
// Errors after which nothing was done: [NotLeaderError]; one that wraps [ErrTransferTarget],
// [ErrTransferInProgress], [ErrLeaderLeaves] or [ErrStopped]; the context's error, if the context
// ended before the call. Any other error is a [TransferError].
func (r *Raft) TransferLeadership(ctx context.Context, target NodeID) error {
	return r.live.Transfer(ctx, target, nil)
}

// OnLeader runs a part of the program only while this node leads. It calls start when this node
// becomes the leader, or if it already is the leader, and stop when the leadership ends. Calls
// alternate, beginning with start, and run one after the other on their own goroutine: each start
// is followed by a stop, even when the node is closed; [Raft.Close] waits for that call. A
// leadership that begins and ends while a function runs is skipped. The context of start is
// canceled as soon as the leadership ends, even while start runs. The vote identifies the
// leadership.
//
// A new leader may not have applied all entries of earlier leaders yet; [Raft.EnsureLinearizable]
// waits for that. It may also have lost its leadership without knowing: to be certain at the time
// of an action, put the action in the log.
//
// The returned function ends the registration, and waits for a last stop if one is due. Neither
// start nor stop may call that function or Close, or wait for [Raft.Done], since Close waits for
// them. Other calls that they make to the node return an error that wraps [ErrStopped] once it has
// ended. Errors: an [ArgumentError]; one that wraps [ErrStopped].
func (r *Raft) OnLeader(start func(ctx context.Context, vote Vote), stop func(vote Vote)) (end func(), err error) {
	if start == nil || stop == nil {
		return nil, fault.Argument("OnLeader", "a nil function", "two functions")
	}
	return r.live.CallBack(func(quit context.Context) {
		for {
			now := r.live.Status()
			if now.Leads && quit.Err() == nil {
				r.whileLeading(quit, now.Vote, start, stop)
				continue
			}
			if !r.live.AwaitNewer(quit, now) {
				return
			}
		}
	})
}

// whileLeading calls start, and stop once this leadership is over.
func (r *Raft) whileLeading(quit context.Context, vote Vote, start func(context.Context, Vote), stop func(Vote)) {
	ctx, cancel := context.WithCancel(quit)
	over := make(chan struct{})
	// Goroutine: cancels ctx; ends with the leadership or with quit, and is awaited below.
	go func() {
		now := r.live.Status()
		for now.Leads && now.Vote == vote {
			if !r.live.AwaitNewer(quit, now) {
				break
			}
			now = r.live.Status()
		}
		cancel()
		close(over)
	}()
	start(ctx, vote)
	<-over
	stop(vote)
}

// OnLeaderChange calls fn with the leader that [Raft.WaitLeader] would return, or the zero Node for
// none, and again after each change, sequentially on a dedicated goroutine. It doesn't repeat a
// leadership, which the vote identifies, unless it has reported no leader in between. Changes that
// occur while fn runs are coalesced into one call with the newest state. When the node ends, the
// last call reports no leader. To follow the leader's Address or Data, use [Raft.OnLeaderUpdate].
//
// The first leader of a cluster publishes its Data just after its election. On a node with
// [Config].MemberData, the call waits for that, for at most a second and two heartbeat intervals.
// The end of the previous leadership is reported without delay.
//
// The returned function ends the registration and waits for a running call;
// fn must call neither it nor [Raft.Close]. Errors: an [ArgumentError]; one that wraps
// [ErrStopped].
func (r *Raft) OnLeaderChange(fn func(leader Node, vote Vote)) (end func(), err error) {
	if fn == nil {
		return nil, fault.Argument("OnLeaderChange", "a nil function", "a function")
	}
	return r.followLeader(fn, r.lacksData, func(a, b Node) bool { return a.ID == b.ID })
}

// OnLeaderUpdate is like [Raft.OnLeaderChange], but also calls fn, with the same vote, when the
// leader's Address or Data changes. Use it to direct clients to the leader: the first leader of a
// cluster publishes its [Config].MemberData only after its election.
func (r *Raft) OnLeaderUpdate(fn func(leader Node, vote Vote)) (end func(), err error) {
	if fn == nil {
		return nil, fault.Argument("OnLeaderUpdate", "a nil function", "a function")
	}
	never := func(Node) bool { return false }
	return r.followLeader(fn, never, func(a, b Node) bool {
		return a.ID == b.ID && a.Address == b.Address && a.Data == b.Data
	})
}

// followLeader calls fn for each new leadership, and whenever same says that the leader differs
// from the one last reported. It waits briefly before it reports a leader that is incomplete.
func (r *Raft) followLeader(
	fn func(Node, Vote), incomplete func(Node) bool, same func(a, b Node) bool,
) (end func(), err error) {
	return r.live.CallBack(func(quit context.Context) {
		var told Node
		var vote Vote
		for first := true; ; first = false {
			now := r.live.Status()
			isNews := func() bool {
				leader := now.Reachable()
				newLeadership := leader.ID != 0 && now.Vote != vote
				return first || !same(leader, told) || newLeadership
			}
			if isNews() && incomplete(now.Reachable()) {
				// Report the end of the previous leadership before the wait, or a job that the
				// program runs under that leadership would go on for too long.
				if told.ID != 0 {
					told = Node{}
					fn(told, vote)
				}
				now = r.awaitComplete(quit, incomplete)
			}
			if isNews() {
				told, vote = now.Reachable(), now.Vote
				fn(told, vote)
			}
			if !r.live.AwaitNewer(quit, now) {
				return
			}
		}
	})
}

// lacksData reports whether a leader is expected to publish its Data soon. A node can't know the
// setting of another, so it assumes that all members have MemberData if it has.
func (r *Raft) lacksData(leader Node) bool {
	switch {
	case leader.ID == 0 || r.cfg.MemberData == "":
		return false
	case leader.ID == r.cfg.NodeID:
		return leader.Data != r.cfg.MemberData
	}
	return leader.Data == ""
}

// awaitComplete returns the first status without an incomplete leader, or the newest one when the
// time is up.
func (r *Raft) awaitComplete(quit context.Context, incomplete func(Node) bool) *live.Status {
	// A leader checks its Data once per heartbeat interval, and must have committed an entry first.
	ctx, cancel := context.WithTimeout(quit, 2*r.cfg.HeartbeatInterval+min(r.cfg.ElectionTimeoutMax, time.Second))
	defer cancel()
	for {
		now := r.live.Status()
		if !incomplete(now.Reachable()) {
			return now
		}
		if !r.live.AwaitNewer(ctx, now) {
			return r.live.Status()
		}
	}
}

// Floor describes why a node refuses to vote: its data directory was restored from an older copy,
// or a peer has reported a committed entry that it lacks. It votes only for a node that has the
// entries, and can't be elected itself. On a restored [Host], each group has its own floor.
type Floor struct {
	// Entry is the last entry that may be missing. It is zero until all voters have reported
	// where their logs end, and the node then counts in no quorum.
	Entry LogID
	// Last is the last entry that the node has.
	Last LogID
}

// Floor returns the node's [Floor], and reports whether it restricts the node's vote. A node that
// has a leader reports one only while it waits for other voters, since the leader sends the rest.
func (r *Raft) Floor() (floor Floor, below bool) {
	now := r.live.Status()
	return Floor(now.Floor), now.BelowFloor
}

// LiftFloor lets this node vote and be elected although it is below its [Floor]. It does nothing
// unless [Raft.Floor] reports one.
//
// Acknowledged writes after the floor's Last may be lost permanently if the new leader lacks them.
// A node that still has them is then refused, or overwritten. So start all nodes that you can
// first, and lift a floor only if those entries are gone or unwanted. If the node restarts before
// the cluster has committed a new entry, its peers may give it a floor again.
//
// Errors: the context's error; one that wraps [ErrStopped].
func (t Trigger) LiftFloor(ctx context.Context) error {
	c := live.NewCaller("the floor to be lifted")
	floor, _ := t.r.Floor()
	err := t.r.live.RequestDurable(ctx, c, replica.LiftFloor{Caller: c})
	return t.r.live.LogCall("Trigger.LiftFloor", err, "entry", floor.Entry)
}
