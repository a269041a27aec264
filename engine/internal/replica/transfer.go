package replica

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// transfer is a [Transfer] in progress.
type transfer struct {
	Transfer
	began  bool
	vote   codec.Vote   // leadership being transferred
	leader codec.NodeID // leader that this member knows now; 0 for none
	// writes is the mark of the [lastWrites] that are served before this transfer.
	writes pipeline.Mark
	// until is how long a caller without a deadline waits for any leader, once the transfer has
	// ended.
	until timer
}

func (t Transfer) begin(r *Replica) { r.operations.add(&transfer{Transfer: t}) }

func (t *transfer) caller() Caller { return t.Caller }

func (t *transfer) deadline() consensus.Instant { return t.until.deadline() }

func (t *transfer) advance(r *Replica) (done, stepped bool) {
	if !t.began {
		return t.start(r)
	}
	t.leader = r.status.Leader
	switch {
	case r.LeadsUnder(t.vote) && r.status.Transferee != 0:
		return false, false // the transfer is under way
	case t.leader == 0:
		// The election may never end. A caller with a timeout gives up by itself, but any other
		// would wait for ever.
		if t.Timeout == 0 {
			t.until.startOnce(r.now.Add(r.cfg.ElectionTimeoutMin + 2*r.cfg.ElectionTimeoutMax))
		}
		if !t.until.expired(r.now) {
			return false, false
		}
		t.abandon(r, t.NoLeader)
	case t.leader == r.cfg.Node:
		t.abandon(r, t.failure(r))
	case t.Target != 0 && t.leader != t.Target:
		t.abandon(r, nil)
	default:
		r.answerDone(t.Caller, codec.LogID{})
	}
	return true, false
}

// start chooses the target, and begins the transfer in the core.
func (t *transfer) start(r *Replica) (done, stepped bool) {
	t.began = true
	t.vote = r.status.Vote
	t.leader = r.status.Leader
	if t.Choose != nil && r.status.Role == consensus.Leader {
		t.Target = t.Choose.of(r.core.NextLeaders())
		if t.Target == 0 { // this member keeps the leadership
			r.answerDone(t.Caller, codec.LogID{})
			return true, false
		}
	}
	r.Step(consensus.Input{
		Kind: consensus.InputTransfer, Peer: t.Target, Timeout: t.Timeout, Ready: true,
	})
	if r.failure == nil && r.out.Refused {
		r.answerFailed(t.Caller, r.passOnRefusal())
		return true, false
	}
	r.admitting.transfer.begin(&r.admitting, t.Timeout)
	t.writes = r.admitting.transfer.writes.mark
	return false, true
}

// failure explains why this member still leads after the transfer.
func (t *transfer) failure(r *Replica) error {
	p, last := r.peer(t.Target), r.status.LastLog.Index
	switch {
	case p != nil && p.Match < last:
		return fmt.Errorf("%w; it holds entries up to %d of %d", ErrTransferEnded, p.Match, last)
	case p != nil && p.Apply == consensus.ApplyStalled:
		return fmt.Errorf("%w; its state machine is still restoring its state, or hangs",
			ErrTransferEnded)
	}
	return ErrTransferEnded
}

func (t *transfer) abandon(r *Replica, cause error) {
	r.admitting.transfer.giveUp(&r.common, t.writes)
	r.answerFailed(t.Caller, &contract.TransferError{Target: t.Target, Leader: t.leader, Cause: cause})
}

// deferCampaign holds back a leader's order to campaign (TimeoutNow in etcd/raft) until this member
// has applied all committed entries, and reports whether it did. As the leader, it could answer no
// caller before that.
func (r *Replica) deferCampaign(p *codec.Packet) bool {
	// Earlier packets of this round may have committed entries that are not queued yet.
	r.apply.round()
	commit := r.apply.reachable(r.out.Commit)
	if r.applier.Applied() >= commit {
		return false
	}
	// If the applier has all the entries, it returns the message once it has applied them.
	// Otherwise that is far off, and the message is dropped: the leader repeats it, and may choose
	// another target.
	if r.apply.to >= commit {
		post := r.post
		held := heldCampaign{packet: *p, until: r.now.Add(r.cfg.HeartbeatInterval)}
		r.applier.Await(func(err error) {
			if err == nil {
				post(func(m *Inbox) { m.Requests = append(m.Requests, held) })
			}
		})
	}
	return true
}

// heldCampaign is a deferred order to campaign, which returns once the applier has caught up.
type heldCampaign struct {
	packet codec.Packet
	until  consensus.Instant
}

// begin drops the message once the leader has sent the next one. That may have gone to another
// voter, which catches up at the same moment, and the two would then split the vote.
func (h heldCampaign) begin(r *Replica) {
	if r.now < h.until {
		r.post(func(m *Inbox) { m.Packets = append(m.Packets, h.packet) })
	}
}

// peer returns a leader's view of a peer, or nil if it has none. The result points into scratch
// space, and is valid only until the next call.
func (r *common) peer(id codec.NodeID) *consensus.PeerStatus {
	r.peers = r.core.Peers(r.peers[:0])
	for i := range r.peers {
		if r.peers[i].Node == id {
			return &r.peers[i]
		}
	}
	return nil
}
