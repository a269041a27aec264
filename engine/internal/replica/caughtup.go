package replica

import (
	"errors"
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/consensus"
)

// caughtUp is a [CaughtUp] in progress.
type caughtUp struct {
	CaughtUp
	blockers
	began bool
	// leader is the leadership under which the wait began.
	leader codec.Vote
	// behind describes the first member that has not caught up, for a caller that gives up.
	behind error
}

func (c CaughtUp) begin(r *Replica) { r.operations.add(&caughtUp{CaughtUp: c}) }

func (c *caughtUp) caller() Caller { return c.Caller }

func (c *caughtUp) advance(r *Replica) (done, stepped bool) {
	if !c.began {
		c.began = true
		c.leader = r.status.Vote
	}
	if !r.LeadsUnder(c.leader) {
		r.answerFailed(c.Caller, r.RefuseAsNonLeader())
		return true, false
	}
	for _, id := range c.Nodes {
		err := r.checkCaughtUp(id)
		if err == nil {
			continue
		}
		c.behind = err
		// Waiting is useless only for a node that is no member, or that can never catch up.
		if !errors.Is(err, contract.ErrNotMember) {
			err = c.blockedBy(r, id)
		}
		if err != nil {
			r.answerFailed(c.Caller, err)
			return true, false
		}
		return false, false
	}
	r.answerDone(c.Caller, codec.LogID{})
	return true, false
}

// checkCaughtUp returns an error that says how far a member is behind, or nil if it has caught up.
func (r *Replica) checkCaughtUp(id codec.NodeID) error {
	if id == r.cfg.Node {
		return nil
	}
	switch p := r.peer(id); {
	case p == nil:
		return fmt.Errorf("node %d: %w", id, contract.ErrNotMember)
	case !p.CaughtUp:
		return &consensus.BehindError{Node: id, Match: p.Match, Last: r.status.LastLog.Index}
	}
	return nil
}

func (c *caughtUp) abandon(r *Replica, cause error) {
	if c.behind != nil {
		cause = stillBehind(c.behind, cause)
	}
	r.answerFailed(c.Caller, cause)
}

// blockers are the reasons why refused peers can never catch up.
type blockers struct{ causes map[codec.NodeID]error }

func (b *blockers) refused(peer codec.NodeID, cause error) {
	if b.causes == nil {
		b.causes = map[codec.NodeID]error{}
	}
	b.causes[peer] = cause
}

// blockedBy returns why a member will never catch up, or nil if it may.
func (b *blockers) blockedBy(r *Replica, id codec.NodeID) error {
	cause := b.causes[id]
	if cause == nil {
		return nil
	}
	// If the member still answers, the refused peer was another node with its ID.
	p := r.peer(id)
	if p != nil && p.LastAnswer != 0 && r.now < p.LastAnswer.Add(r.cfg.ElectionTimeoutMax) {
		return nil
	}
	return cause
}
