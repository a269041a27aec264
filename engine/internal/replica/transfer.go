package replica

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/pipeline"
)

// transfer is a [Transfer] in progress.
type transfer struct {
	Transfer
	began  bool
	vote   codec.Vote   // leadership being transferred
	leader codec.NodeID // currently known
	// writes is the mark of its [lastWrites].
	writes pipeline.Mark
	// until is how long a caller without a deadline waits for any leader, once the transfer has ended.
	until timer
}

func (t Transfer) begin(r *Replica) { r.operations.add(&transfer{Transfer: t}) }

func (t *transfer) caller() Caller { return t.Caller }

func (t *transfer) deadline() consensus.Instant { return t.until.deadline() }

func (t *transfer) advance(r *Replica) (done, stepped bool) {
	if !t.began {
		t.began, t.vote, t.leader = true, r.status.Vote, r.status.Leader
		if t.Choose != nil && r.status.Role == consensus.Leader {
			if t.Target = t.Choose.of(r.core.NextLeaders()); t.Target == 0 {
				r.answerDone(t.Caller, codec.LogID{})
				return true, false
			}
		}
		r.Step(consensus.Input{Kind: consensus.InputTransfer, Peer: t.Target, Timeout: t.Timeout, Ready: true})
		if r.failure == nil && r.out.Refused {
			r.answerFailed(t.Caller, r.passOnRefusal())
			return true, false
		}
		r.admitting.transfer.begin(r, t.Timeout)
		t.writes = r.admitting.transfer.writes.mark
		return false, true
	}
	t.leader = r.status.Leader
	switch {
	case r.LeadsUnder(t.vote) && r.status.Transferee != 0:
		return false, false
	case t.leader == 0:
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

func (t *transfer) failure(r *Replica) error {
	if p := r.peer(t.Target); p != nil && p.Match < r.status.LastLog.Index {
		return fmt.Errorf("%w; it holds entries up to %d of %d", ErrTransferEnded, p.Match, r.status.LastLog.Index)
	} else if p != nil && p.Apply == consensus.ApplyStalled {
		return fmt.Errorf("%w; its state machine is still restoring its state, or hangs", ErrTransferEnded)
	}
	return ErrTransferEnded
}

func (t *transfer) abandon(r *Replica, cause error) {
	r.admitting.transfer.giveUp(r, t.writes)
	r.answerFailed(t.Caller, &TransferError{Target: t.Target, Leader: t.leader, Cause: cause})
}

// deferCampaign holds back a leader's request to campaign, and reports whether it did, if this
// member's state machine has not applied what is committed: no caller would get an answer before
// that. The request returns then. If even that is far off, it is dropped, since the leader repeats
// it, and may ask others.
func (r *Replica) deferCampaign(request *codec.Packet) bool {
	if r.apply.round(); r.applier.Applied() >= r.out.Commit {
		return false
	}
	if r.apply.to >= r.out.Commit {
		post, held := r.post, heldRequest{*request, r.now.Add(r.cfg.HeartbeatInterval)}
		r.applier.Await(func(err error) {
			if err == nil {
				post(func(m *Inbox) { m.Requests = append(m.Requests, held) })
			}
		})
	}
	return true
}

// heldRequest is a request to campaign whose member has caught up.
type heldRequest struct {
	packet codec.Packet
	until  consensus.Instant
}

// begin drops the request once the leader has sent the next one. That may have gone to another voter,
// which catches up at the same moment, and the two would then split the vote.
func (h heldRequest) begin(r *Replica) {
	if r.now < h.until {
		r.post(func(m *Inbox) { m.Packets = append(m.Packets, h.packet) })
	}
}

func (r *Replica) peer(id codec.NodeID) *consensus.PeerStatus {
	r.peers = r.core.Peers(r.peers[:0])
	for i := range r.peers {
		if r.peers[i].Node == id {
			return &r.peers[i]
		}
	}
	return nil
}
