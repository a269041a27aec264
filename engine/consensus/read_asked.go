package consensus

import (
	"math/rand/v2"

	"github.com/millrace/millrace/codec"
)

// askedRead is a read that a follower forwarded to its leader.
type askedRead struct {
	token    uint64 // as given by the caller
	deadline Instant
	done     bool // answered, waiting for earlier reads to be removed
}

// askedReads are the reads forwarded to the leader, oldest first. Each is sent once, and fails if
// no answer arrives in time or the leader changes.
//
// On the wire a read has a number that this node never used before, in this life or an earlier one.
// Otherwise a late answer from an earlier life could confirm a new read with an old index.
//
// Owner: the [Core] it is part of.
type askedReads struct {
	list ring[askedRead]
	// first is the number of the oldest read. Numbers are consecutive from a random start.
	first uint64
	// vote is that of the leader that was asked.
	vote codec.Vote
}

func (a *askedReads) start(cfg *Config, now Instant) {
	a.first = rand.New(rand.NewPCG(cfg.Seed^cfg.Life^uint64(now), ^uint64(cfg.Node))).Uint64()
}

func (c *Core) askRead(in *Input) {
	a := &c.asked
	leader := c.knownLeader()
	switch {
	case leader == 0:
		c.out.Reads = append(c.out.Reads, Read{Token: in.Token, Reason: ErrNoLeader})
		return
	case a.list.n == readsMax:
		c.out.Reads = append(c.out.Reads, Read{Token: in.Token, Reason: ErrTooManyReads})
		return
	}
	number := a.first + uint64(a.list.n)
	a.list.push(askedRead{token: in.Token, deadline: c.now.Add(c.cfg.ElectionTimeoutMax)})
	a.vote = c.vote
	c.sendNow(leader, codec.LaneControl, codec.Message{
		Kind: codec.MessageRead, Vote: c.vote, Stream: number, Stamp: int64(c.now),
	}, codec.FrameMeta{})
}

// knownLeader returns the leader that this node follows or is, 0 if there is none.
func (c *Core) knownLeader() codec.NodeID {
	if c.vote.Committed && !c.spent && !c.election.forgot {
		return c.vote.Leader.Node
	}
	return 0
}

func (c *Core) readReply(in *Input) {
	m, a := &in.Message, &c.asked
	i := m.Stream - a.first
	if i >= uint64(a.list.n) || in.Peer != a.vote.Leader.Node {
		return
	}
	r := a.list.at(int(i))
	switch {
	case r.done:
	case m.Status == codec.StatusOK && m.Vote == a.vote:
		r.done = true
		c.out.Reads = append(c.out.Reads, Read{Token: r.token, Index: m.Commit})
	default:
		r.done = true
		c.out.Reads = append(c.out.Reads, Read{Token: r.token, Reason: ErrReadLost})
	}
}

// expireAskedReads fails the reads that will not be answered any more.
func (c *Core) expireAskedReads() {
	a := &c.asked
	for a.list.n > 0 {
		r := a.list.front()
		if !r.done {
			if c.vote == a.vote && c.now < r.deadline {
				return
			}
			c.out.Reads = append(c.out.Reads, Read{Token: r.token, Reason: ErrReadLost})
		}
		a.list.popFront()
		a.first++
	}
}

func (c *Core) askedDeadline() Instant {
	if c.asked.list.n == 0 {
		return Never
	}
	return c.asked.list.front().deadline
}
