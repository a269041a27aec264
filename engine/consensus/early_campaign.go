package consensus

import "time"

// earlyCampaign is the campaign of a node that has no leader to wait for, because it led before its
// start, or because its cluster is new. It ends with the node's next vote, or its first timeout.
type earlyCampaign struct {
	wanted bool
	// at is when the node next asks the others, wait after the last time.
	at   Instant
	wait time.Duration
}

// earlyDue returns when this node next asks for pre-votes without a timeout. If others could have
// been elected meanwhile, its state machine must be current first.
func (c *Core) earlyDue() Instant {
	if !c.early.wanted || (c.apply != ApplyCurrent && c.othersCanLead()) {
		return Never
	}
	return max(c.early.at, c.election.notBefore)
}

// askEarly asks for pre-votes. It is repeated quickly until an election is due anyway, because
// connections are still being established.
func (c *Core) askEarly() {
	e := &c.election
	c.early.wait = min(max(2*c.early.wait, c.cfg.HeartbeatInterval/8), c.cfg.HeartbeatInterval)
	c.early.at = c.now.Add(c.early.wait)
	deadline := e.deadline
	c.preVote()
	if c.early.wanted { // it has not won yet
		e.deadline = deadline
		// No voter has had a whole timeout to answer.
		clear(e.unanswered)
	}
}
