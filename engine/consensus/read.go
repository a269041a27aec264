package consensus

import "github.com/millrace/millrace/codec"

// Linearizable reads use the read index (thesis 6.4). A leader confirms a read once a write quorum of every voter set
// has answered a message sent after the read arrived. None of those voters had a greater vote, and every election
// quorum contains one of them, so there was no later leader when the read arrived. A new leader knows all committed
// entries only after it commits one of its own, so the read also waits for that entry.
//
// "After" compares stamps, and several steps may share an instant. A read therefore ignores answers to messages stamped
// before it arrived, or at an instant at which something had already been sent. Answers to appends count too;
// heartbeats are sent only if nothing in flight can confirm the oldest read. Reads that arrive meanwhile share the next
// round.

// readsMax limits the pending reads, including those of other nodes.
const readsMax = 1 << 16

// waitingRead is a read that the leader has not confirmed yet.
type waitingRead struct {
	token uint64
	index codec.Index
	after Instant      // only answers to messages with a later stamp count
	peer  codec.NodeID // the node that asked, 0 for this node's caller
	stamp int64        // returned in the answer to peer
}

func (c *Core) read(in *Input) {
	switch {
	case in.Lease && c.now < c.leaseUntil():
		c.out.Reads = append(c.out.Reads, Read{Token: in.Token, Index: c.commit, Lease: true})
	case c.reads.n == readsMax:
		c.out.Reads = append(c.out.Reads, Read{Token: in.Token, Reason: ErrTooManyReads})
	default:
		c.awaitRead(waitingRead{token: in.Token})
	}
}

func (c *Core) readRequest(in *Input) {
	if c.peer(in.Peer) == nil || c.reads.n == readsMax {
		c.refuseRead(in)
		return
	}
	c.awaitRead(waitingRead{token: in.Message.Stream, peer: in.Peer, stamp: in.Message.Stamp})
}

func (c *Core) awaitRead(r waitingRead) {
	// A new leader's commit index may be behind what its predecessor has acknowledged to clients.
	// All of that lies before this leader's first entry, so the read waits at least for that
	// entry.
	r.index, r.after = max(c.commit, c.lead.first), max(c.lead.sentAt, c.now-1)
	c.reads.push(r)
}

func (c *Core) refuseRead(in *Input) {
	c.replyRead(in.Peer, codec.Message{Status: codec.StatusRefused, Stream: in.Message.Stream, Stamp: in.Message.Stamp})
}

func (c *Core) replyRead(to codec.NodeID, m codec.Message) {
	m.Kind, m.Vote = codec.MessageReadReply, c.vote
	c.sendNow(to, codec.LaneControl, m, codec.FrameMeta{})
}

// confirmReads answers the reads that a quorum has confirmed, and sends heartbeats for the next if necessary.
func (c *Core) confirmReads() {
	if c.reads.n == 0 {
		return
	}
	heard := c.quorumHeard()
	for c.reads.n > 0 && c.reads.front().after < heard {
		r := c.reads.front()
		if r.peer == 0 {
			c.out.Reads = append(c.out.Reads, Read{Token: r.token, Index: r.index})
		} else {
			c.replyRead(r.peer, codec.Message{Status: codec.StatusOK, Commit: r.index, Stream: r.token, Stamp: r.stamp})
		}
		c.reads.popFront()
	}
	if c.reads.n > 0 && c.now > c.reads.front().after && c.quorumAsked() <= c.reads.front().after {
		c.heartbeats(true)
	}
}

// readDeadline returns when heartbeats for the oldest read can be sent: later than the stamp of any message sent before
// it arrived.
func (c *Core) readDeadline() Instant {
	if c.reads.n == 0 || c.now > c.reads.front().after {
		return Never
	}
	return c.reads.front().after + 1
}

// quorumHeard returns the latest instant such that a write quorum has answered messages stamped then or later. This
// node always counts as having answered.
func (c *Core) quorumHeard() Instant {
	l := &c.lead
	for i := range l.peers {
		l.answered[i] = l.peers[i].answered
	}
	return c.quorumInstant()
}

// quorumAsked returns the latest instant such that a write quorum was sent messages stamped then or later.
func (c *Core) quorumAsked() Instant {
	l := &c.lead
	for i := range l.peers {
		l.answered[i] = l.peers[i].sentAt
	}
	return c.quorumInstant()
}

func (c *Core) quorumInstant() Instant {
	if c.members.self >= 0 {
		c.lead.answered[c.members.self] = Never
	}
	return reached(&c.members, c.lead.answered, c.lead.answeredScratch)
}

func (c *Core) failReads() {
	for ; c.reads.n > 0; c.reads.popFront() {
		r := c.reads.front()
		if r.peer == 0 {
			c.out.Reads = append(c.out.Reads, Read{Token: r.token, Reason: ErrReadLost})
		} else {
			c.replyRead(r.peer, codec.Message{Status: codec.StatusRefused, Stream: r.token, Stamp: r.stamp})
		}
	}
}

// barrier appends a blank entry. Once it is applied, so is everything committed before it.
func (c *Core) barrier(*Input) {
	if c.mayPropose() {
		c.appendBlank()
		c.streamAll()
	}
}
