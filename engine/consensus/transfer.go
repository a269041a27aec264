package consensus

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
)

// transferState is a transfer of leadership in progress (thesis 3.10).
//
// Proposals continue until the target is close, and are then blocked for at most
// ElectionTimeoutMin. A target with every committed entry is close, since no client has an answer
// for later ones. Under full load that includes every node that the quorum needs. Others catch up
// in rounds: each ends when the target has what was in the log when the round began (thesis 4.2.1).
// The target is close after a short round.
type transferState struct {
	to       codec.NodeID // 0 if there is no transfer
	began    Instant
	deadline Instant // when the leader abandons the transfer
	// round is the last entry that the target must have at the end of the current round, which
	// began at roundAt.
	round   codec.Index
	roundAt Instant
	// stopped is set once proposals are blocked.
	stopped bool
	// stalled is set if the transfer began because this leader's state machine had stalled.
	stalled bool
	// ready makes the transfer wait while the target's state machine is stalled and this node's
	// is not.
	ready bool
	// any lets the leader ask other voters if the target does not campaign at once.
	any bool
	// asked is set once a request to campaign has been sent. askedAt is when the newest one was.
	asked   bool
	askedAt Instant
}

// transfer starts a transfer. A target that has every entry is told to campaign at once, with votes
// that ignore this leader's lease.
func (c *Core) transfer(in *Input) {
	to := in.Peer
	if best := c.nextLeader(); to == 0 && best != nil {
		to = best.node
	}
	if err := c.checkTarget(to); err != nil {
		c.refuse(err)
		return
	}
	timeout := min(in.Timeout, timeoutMax)
	if timeout <= 0 {
		timeout = c.cfg.ElectionTimeoutMin
	}
	c.beginTransfer(to, timeout, in.Ready)
	c.lead.transfer.any = in.Any
}

func (c *Core) beginTransfer(to codec.NodeID, timeout time.Duration, ready bool) {
	c.setTarget(to)
	c.lead.transfer = transferState{
		to: to, ready: ready, began: c.now, deadline: c.now.Add(timeout),
		round: c.log.last.Index, roundAt: c.now,
	}
	c.advanceTransfer()
}

// HoldTransfer says whether the caller has accepted proposals that it has not passed on yet. While
// it has, a transfer does not block proposals, so that they can still be appended. The transfer's
// deadline stays. HoldTransfer reports whether that has released a transfer, which continues with
// the next step.
func (c *Core) HoldTransfer(hold bool) (released bool) {
	released = c.transferHeld && !hold && c.role == Leader && c.lead.transfer.to != 0
	c.transferHeld = hold
	return released
}

// holdsTransfer reports whether a transfer waits for accepted proposals. It doesn't on a leader
// whose state machine has stalled, since their callers get an answer sooner from the next one.
func (c *Core) holdsTransfer() bool { return c.transferHeld && c.apply != ApplyStalled }

// setTarget changes the target of the transfer, 0 for none.
func (c *Core) setTarget(to codec.NodeID) {
	t := &c.lead.transfer
	if t.to == to {
		return
	}
	if t.to != 0 {
		c.tell(Event{Kind: TransferEnded, Peer: t.to})
	}
	t.to = to
	if to != 0 {
		c.tell(Event{Kind: TransferStarted, Peer: to})
	}
}

// remainsVoter reports whether a voter is still one after a change in progress. A permanent joint
// membership keeps all its voters.
func (c *Core) remainsVoter(id codec.NodeID) bool {
	m := c.members.membership
	return m.Stays(id) || (!m.Transient && m.IsVoter(id))
}

// StateStays reports whether this leader, or a voter that could lead after it, remains a voter once
// a change in progress is complete. Only a leader sends snapshots, so a peer that waits for one
// depends on that.
func (c *Core) StateStays() bool {
	return c.role == Leader && (c.remainsVoter(c.cfg.Node) || c.nextLeader() != nil)
}

// checkTarget returns the reason why a node can't take over the leadership. A new transfer replaces
// one whose target is still catching up.
func (c *Core) checkTarget(to codec.NodeID) error {
	i := c.members.position(to)
	switch {
	case c.leaving():
		return ErrLeaderLeaves
	case c.lead.transfer.stopped:
		return fmt.Errorf("%w: to node %d", ErrTransferInProgress, c.lead.transfer.to)
	case to == 0:
		return fmt.Errorf("%w: no other voter is available", ErrTransferTarget)
	case to == c.cfg.Node:
		return fmt.Errorf("%w: node %d is already the leader", ErrTransferTarget, to)
	case i < 0 || !c.members.voter[i]:
		return fmt.Errorf("%w: node %d is not a voter", ErrTransferTarget, to)
	case c.members.witness[i]:
		return fmt.Errorf("%w: node %d is a witness", ErrTransferTarget, to)
	case !c.remainsVoter(to):
		return fmt.Errorf("%w: node %d is being removed as a voter", ErrTransferTarget, to)
	case c.lead.peers[i].snapshot.wanted:
		return fmt.Errorf("%w: node %d has lost its snapshot and waits for a new one", ErrTransferTarget, to)
	}
	return nil
}

// NextLeaders returns the voters that could best lead after this node, none of them better than
// another: their state machines keep up equally well, they are equally close to the end of the log,
// and have the same priority. The one with most of the log comes first. Whoever needs a next leader
// takes one of these. It returns nil if there is none, and in other roles.
func (c *Core) NextLeaders() (equal []codec.NodeID) {
	first := -1
	for k := range c.lead.peers {
		// Each group starts at another peer, so that the groups of a host that leaves don't all
		// prefer the same one.
		start := int(c.cfg.Group % codec.GroupID(len(c.lead.peers)))
		i := (start + k) % len(c.lead.peers)
		if !c.mayLeadNext(i) {
			continue
		}
		order := 1
		if first >= 0 {
			order = c.compareNext(i, first)
		}
		switch {
		case order < 0:
			continue
		case order > 0:
			equal = equal[:0]
		}
		equal = append(equal, c.lead.peers[i].node)
		if order > 0 || c.lead.peers[i].match > c.lead.peers[first].match {
			first = i
			equal[0], equal[len(equal)-1] = equal[len(equal)-1], equal[0]
		}
	}
	return equal
}

// mayLeadNext reports whether a peer is an ordinary voter that stays, responds and follows.
func (c *Core) mayLeadNext(i int) bool {
	p := &c.lead.peers[i]
	otherOrdinaryVoter := i != c.members.self && p.voter && !p.witness
	intact := !p.lost && !p.snapshot.wanted
	return otherOrdinaryVoter && intact && p.follows() && c.alive(p) && c.remainsVoter(p.node)
}

// compareNext returns whether peer i would be a better (1) or worse (-1) next leader than peer k,
// or an equal one (0).
func (c *Core) compareNext(i, k int) int {
	a, b := &c.lead.peers[i], &c.lead.peers[k]
	// The state machine counts first, since clients get no answer until the leader has applied
	// their writes. A lower state is a better one.
	if a.apply != b.apply {
		return cmp.Compare(b.apply, a.apply)
	}
	aCaughtUp, bCaughtUp := c.caughtUp(a), c.caughtUp(b)
	switch {
	case aCaughtUp && !bCaughtUp:
		return 1
	case bCaughtUp && !aCaughtUp:
		return -1
	}
	return cmp.Compare(c.members.priority[i], c.members.priority[k])
}

// nextLeader returns the default of [Core.NextLeaders], or nil.
func (c *Core) nextLeader() *progress {
	if best := c.NextLeaders(); len(best) > 0 {
		return c.peer(best[0])
	}
	return nil
}

// Successors returns the next leaders of a leader that is about to be closed, nil if the responding
// nodes can't elect one without it, as in a group of two. A leader that is closed then and soon
// reopened campaigns at once ([Config.RestoreLeader]).
func (c *Core) Successors() []codec.NodeID {
	if c.role != Leader {
		return nil
	}
	there := make([]bool, len(c.lead.peers))
	for i := range c.lead.peers {
		p := &c.lead.peers[i]
		there[i] = i != c.members.self && p.follows() && c.alive(p)
	}
	if !c.members.elected(there) {
		return nil
	}
	return c.NextLeaders()
}

// Successor returns the first of [Core.Successors], 0 if there is none.
func (c *Core) Successor() codec.NodeID {
	if next := c.Successors(); len(next) > 0 {
		return next[0]
	}
	return 0
}

// blocked reports whether this leader refuses proposals, because a transfer target is close or
// because this node leaves once its removal is committed (thesis 4.2.2).
func (c *Core) blocked() bool { return c.lead.transfer.stopped || c.leaving() }

// advanceTransfer takes the next step of a transfer: it blocks proposals when the target is close,
// asks it to campaign when it has everything durably, and repeats that, or abandons the transfer.
func (c *Core) advanceTransfer() {
	t := &c.lead.transfer
	if t.to == 0 {
		return
	}
	p := c.peer(t.to)
	// The target was checked when the transfer began, but may have been removed or demoted since,
	// or may now wait for a snapshot.
	unfit := p == nil || !p.voter || p.snapshot.wanted || !c.remainsVoter(t.to)
	if unfit || c.now >= min(t.deadline, c.targetDeadAt(p)) {
		c.abortTransfer()
		return
	}
	unready := t.ready && p.apply == ApplyStalled && c.apply != ApplyStalled
	if !t.stopped && !unready && !c.holdsTransfer() {
		c.stopWhenClose(t, p.holds())
	}
	switch {
	case !t.stopped || !c.complete(p):
	case !t.asked || c.now >= t.askedAt.Add(c.cfg.HeartbeatInterval):
		if t.asked && t.any {
			p = c.nextAfter(p)
		}
		c.setTarget(p.node)
		t.asked, t.askedAt = true, c.now
		c.askToCampaign(p)
	}
}

// nextAfter returns the next voter to ask, in a circle, after one that was asked to campaign and
// has not done so.
func (c *Core) nextAfter(p *progress) *progress {
	at := c.members.position(p.node)
	for k := range c.lead.peers {
		i := (at + 1 + k) % len(c.lead.peers)
		if c.mayLeadNext(i) && c.complete(&c.lead.peers[i]) {
			return &c.lead.peers[i]
		}
	}
	return p
}

// stopWhenClose blocks proposals when the target, which has the entries up to match, is close. A
// round counts as short within half an election timeout, which leaves the other half for the
// election.
func (c *Core) stopWhenClose(t *transferState, match codec.Index) {
	took := time.Duration(c.now - t.roundAt)
	// The commit index covers every committed entry only once this leader has committed its own.
	hasCommitted := match >= c.commit && c.commit >= c.lead.first
	roundEnded := match >= t.round
	switch {
	case hasCommitted || (roundEnded && took <= c.cfg.ElectionTimeoutMin/2):
		t.stopped, t.deadline = true, min(t.deadline, c.now.Add(c.cfg.ElectionTimeoutMin))
	case roundEnded:
		t.round, t.roundAt = c.log.last.Index, c.now
	}
}

// abortTransfer abandons the transfer. The target may receive its request to campaign only now. A
// blank entry invalidates the request as soon as the target has that entry.
func (c *Core) abortTransfer() {
	asked := c.lead.transfer.asked
	c.setTarget(0)
	c.lead.transfer = transferState{}
	if asked && c.leaseWaived() && c.out.Write.Frame.IsZero() {
		c.appendBlank()
		c.streamAll()
	}
}

// transferDeadline returns when advanceTransfer must run again if nothing else happens.
func (c *Core) transferDeadline() Instant {
	t := &c.lead.transfer
	if t.to == 0 {
		return Never
	}
	p := c.peer(t.to)
	end := min(t.deadline, c.targetDeadAt(p))
	if !t.asked || !c.complete(p) {
		return end
	}
	return min(end, t.askedAt.Add(c.cfg.HeartbeatInterval))
}

// targetDeadAt returns when the transfer target counts as dead if it sends no answer before.
func (c *Core) targetDeadAt(p *progress) Instant {
	return max(p.answered, c.lead.transfer.began).Add(c.cfg.ElectionTimeoutMin)
}

// complete reports whether a peer has acknowledged the whole log and has not lost any of it.
func (c *Core) complete(p *progress) bool { return p.match == c.log.last.Index && !p.lost }

// askToCampaign asks a peer to campaign at once, with votes that ignore leases. This leader has no
// lease from then on, until the peer has a later entry than the request names and therefore can't
// obey it any more.
func (c *Core) askToCampaign(p *progress) {
	p.campaignRequest = c.log.last.Index
	m := c.request(codec.MessageTransfer, p, c.log.last.Index, c.lead.base)
	c.sendNow(p.node, codec.LaneControl, m, codec.FrameMeta{})
}

// transferRequest campaigns on request of the leader. The request is valid only from the leader
// that this node follows, and for exactly the log that it names, durable here. It is therefore void
// if the leader has abandoned the transfer and continued. A node that lacks a committed entry
// refuses, since it could not win.
func (c *Core) transferRequest(in *Input) {
	m := &in.Message
	hasNamedLog := c.log.last == m.Log && c.log.flushed >= m.Log.Index
	if m.Vote == c.vote && c.electable() && !c.lacksEntries() && hasNamedLog {
		c.campaign(ignoreLeases)
		return
	}
	reply := c.answer(m)
	reply.Status, reply.Log = codec.StatusRefused, c.log.last
	c.sendNow(in.Peer, codec.LaneControl, reply, codec.FrameMeta{})
}

func (c *Core) transferReply(in *Input) {
	m, t := &in.Message, &c.lead.transfer
	p := c.peer(in.Peer)
	if p == nil || m.Stream != c.lead.base {
		return
	}
	if m.Vote != c.vote {
		// The answer is a refusal, and its vote may end this leadership.
		c.acceptAnswer(p, m)
		return
	}
	refusesNewestRequest := t.to == in.Peer && t.asked && Instant(m.Stamp) == t.askedAt
	if refusesNewestRequest {
		c.abortTransfer()
	}
}

// responsive reports whether a peer has recently answered and acknowledged what was sent.
func (c *Core) responsive(p *progress) bool {
	lately := c.now.Add(-2 * c.cfg.HeartbeatInterval)
	return p.answered > lately && (p.inflight.n == 0 || p.movedAt > lately)
}

// transferBackoff limits how often the leadership is transferred to a preferred node. It survives
// leaderships, because a target that is elected but can't keep the leadership would otherwise be
// tried over and over.
//
// Owner: the [Core] it is part of.
type transferBackoff struct {
	at   Instant
	wait time.Duration // delay between the newest attempt and at
}

// attempted records an attempt. The delay doubles unless the last attempt was long ago. If the last
// leader has failed, that must be several delays, since a target may lead for some of that time.
func (p *transferBackoff) attempted(cfg *Config, now Instant, afterFailure bool) {
	least, remembered := 4*cfg.ElectionTimeoutMax, p.wait
	if afterFailure {
		remembered *= 8
	}
	if p.wait == 0 || now > p.at.Add(remembered) {
		p.wait = least
	} else {
		p.wait = min(2*p.wait, 64*least)
	}
	p.at = now.Add(p.wait)
}

// transferToPreferred transfers the leadership to a caught-up voter of greater priority whose state
// machine is current. A leader whose own state machine has stalled accepts any priority. A leader
// that waits for a snapshot accepts any other voter, even while it is leaving: it has no snapshot
// for peers that lack purged entries, and may need them to commit its removal.
func (c *Core) transferToPreferred() {
	l := &c.lead
	// The target must have a priority above priorityToBeat, and a state no worse than worstApply.
	priorityToBeat := -1
	worstApply := ApplyCurrent
	backoff := &c.priorityBackoff
	switch {
	case l.transfer.to != 0, c.now < l.since.Add(c.cfg.ElectionTimeoutMax):
		return
	case c.wantsSnapshot():
		worstApply = ApplyStalled
	case c.members.self < 0 || c.leaving():
		return
	case c.apply == ApplyStalled:
		backoff = &c.stallBackoff
	default:
		priorityToBeat = int(c.members.priority[c.members.self])
	}
	if c.now < backoff.at || int(slices.Max(c.members.priority)) <= priorityToBeat {
		return
	}
	next := c.nextLeader()
	if next == nil {
		return
	}
	priority := int(c.members.priority[c.members.position(next.node)])
	preferred := next.apply <= worstApply && priority > priorityToBeat
	if !preferred || !c.caughtUp(next) || !c.responsive(next) {
		return
	}
	backoff.attempted(&c.cfg, c.now, !c.election.byTransfer)
	const waitUntilReady = false
	c.beginTransfer(next.node, c.cfg.ElectionTimeoutMin, waitUntilReady)
	l.transfer.stalled = backoff == &c.stallBackoff
}
