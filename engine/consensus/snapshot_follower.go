package consensus

import (
	"fmt"

	"github.com/millrace/millrace/codec"
)

// A received snapshot reaches the core once it is durable here. Its contents are committed. It is
// ignored if it ends at or before the commit index. If the log has its last entry, the commit index
// rises to that. Otherwise it replaces the whole log, which can't contain a committed entry that
// the snapshot lacks. State never goes back, however late a snapshot arrives (Raft 7, thesis 5.1).

// wantsSnapshot reports whether the node lacks the state at its log's base, because its snapshot
// was lost or damaged or its log is obsolete. Such a node votes and accepts appends, but can't
// apply anything. It campaigns after all others and transfers any leadership that it gets. A
// witness never needs a state.
func (c *Core) wantsSnapshot() bool {
	return c.logObsolete || (c.snapshot.Index < c.log.base.Index && !c.members.isWitness(c.members.self))
}

func (c *Core) install(in *Input) {
	if in.Base == nil {
		panic("BUG: a snapshot without a base to install")
	}
	if in.Peer == 0 {
		c.installFromCaller(in)
		return
	}
	m := &in.Message
	if m.Group != c.cfg.Group {
		panic(fmt.Sprintf("BUG: snapshot of group %d given to group %d", m.Group, c.cfg.Group))
	}
	if !c.wellFormedSnapshot(in) {
		c.malformed++
		return
	}
	if c.hasOtherMode(m) {
		c.tell(Event{Kind: PeerDisagrees, Peer: in.Peer})
		return
	}
	// The answer has no stamp: the transfer stamps its messages outside the leader's core, which
	// could not relate them to its own.
	reply := codec.Message{Kind: codec.MessageAppendReply, Stream: m.Stream}
	if accepted := c.follow(in.Peer, m); !accepted {
		reply.Vote, reply.Status = c.vote, codec.StatusRefused
		c.sendNow(in.Peer, codec.LaneAppend, reply, codec.FrameMeta{})
		return
	}
	if c.failIfContradicted(in, in.Base.ID) {
		return
	}
	c.checkOrigin(in)
	if c.logObsolete && !c.replacesObsolete(in) {
		return // an acknowledgement would name an entry of the obsolete log
	}
	c.take(in)
	reply.Vote = c.vote
	c.acknowledge(in.Peer, reply, c.verified)
}

// installFromCaller installs a snapshot from the caller. No leader vouches for it, only the
// leadership of its last entry.
func (c *Core) installFromCaller(in *Input) {
	if err := c.checkInstall(in); err != nil {
		c.refuse(err)
		return
	}
	c.raiseVote(in.Base.ID.Leader)
	c.take(in)
}

func (c *Core) checkInstall(in *Input) error {
	base := in.Base
	if err := checkBase(base); err != nil {
		return fmt.Errorf("%w: %w", ErrSnapshot, err)
	}
	m := c.members.membership
	// With one leader per term, a term whose leader is established can have no entries of another.
	oneLeaderPerTerm := m != nil && m.Mode == codec.OneLeaderPerTerm
	ofRival := base.ID.Leader.Term == c.vote.Leader.Term && base.ID.Leader != c.vote.Leader
	switch {
	case base.ID.IsZero() || base.Membership.ID.IsZero():
		return fmt.Errorf("%w: it ends at %v with a membership of %v; both are required",
			ErrSnapshot, base.ID, base.Membership.ID)
	case m != nil && base.Membership.Membership.Mode != m.Mode:
		return fmt.Errorf("%w: vote mode %v, want %v as in this group",
			ErrSnapshot, base.Membership.Membership.Mode, m.Mode)
	case oneLeaderPerTerm && c.vote.Committed && ofRival:
		return fmt.Errorf("%w: it ends at %v, but the leader of that term is node %d here",
			ErrSnapshot, base.ID, c.vote.Leader.Node)
	case base.ID.Index <= c.commit && !c.log.matches(base.ID):
		return fmt.Errorf("%w: it ends at %v, but another entry is committed here", ErrSnapshot, base.ID)
	case base.ID.Index <= c.commit && !c.restores(in):
		return fmt.Errorf("%w: it ends at %v, but entries up to %d are committed here", ErrSnapshot, base.ID, c.commit)
	case base.ID.Index > c.commit && c.role == Leader:
		return fmt.Errorf("%w: it ends at %v, beyond the commit index %d of this leader; transfer the leadership first",
			ErrSnapshot, base.ID, c.commit)
	}
	return nil
}

// wellFormedSnapshot reports whether a correct peer could have sent the snapshot.
func (c *Core) wellFormedSnapshot(in *Input) bool {
	m, base := &in.Message, in.Base
	if !c.wellFormedSender(in) || m.Kind != codec.MessageSnapshot {
		return false
	}
	fromEstablishedLeader := fromLeader(in) && m.Vote.Committed
	namesLastEntry := base.ID == m.Log && !base.ID.IsZero()
	return fromEstablishedLeader && namesLastEntry && checkBase(base) == nil
}

// restores reports whether a snapshot that adds nothing to the log contains the state that this
// node lacks.
func (c *Core) restores(in *Input) bool {
	wanted := c.wantsSnapshot() || c.skips(in)
	return wanted && in.Base.ID.Index >= c.log.base.Index && !in.MetadataOnly
}

// take installs the new part of a snapshot that contradicts nothing.
func (c *Core) take(in *Input) {
	switch id := in.Base.ID; {
	case c.logObsolete && !c.replacesObsolete(in):
		return
	case c.logObsolete:
		// Entries committed in an obsolete log no longer count.
		c.before.commit, c.before.snapshot = 0, 0
		c.before.base = 0
		c.jumpTo(cloneBase(in.Base))
	case id.Index <= c.commit && !c.restores(in):
		return
	case id.Index <= c.commit:
		// The log needs no change. Only the state is installed.
	case c.log.holds(id):
		// The log stays. Its entries after the snapshot may have been acknowledged, and the leader
		// may have committed them with this copy.
		c.verify(id.Index, id.Index)
	default:
		c.jumpTo(cloneBase(in.Base))
	}
	if !in.MetadataOnly && !c.members.isWitness(c.members.self) {
		c.snapshot, c.skipTo = in.Base.ID, 0
		c.out.Install = cloneBase(in.Base)
	}
	if c.role != Leader && c.election.rank != c.priorityRank() {
		c.election.reset(c)
	}
}

// jumpTo replaces the log by the base of a snapshot, and keeps base.
func (c *Core) jumpTo(base *codec.LogBase) {
	c.logObsolete, c.unwrittenBase = false, nil
	w := c.write()
	w.Jump = base
	c.log.jump(base, w.Seq)
	c.commit, c.verified = base.ID.Index, base.ID.Index
	c.refreshMembers()
	c.updateRole()
}

// noteSnapshot handles a new snapshot of this node's own. It may be late, after a received one has
// replaced it.
func (c *Core) noteSnapshot(in *Input) {
	id := in.Log
	if id.Index <= c.snapshot.Index || id.Index < c.log.base.Index {
		return
	}
	if id.Index > c.commit || !c.log.holds(id) {
		c.broken("snapshot of %v, log from %v to %v, commit %d", id, c.log.base, c.log.last, c.commit)
	}
	c.snapshot = id
}
