package consensus

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// An election needs three syncs in a row: the candidate's vote, the voters' votes, and the winner's
// vote, which a follower stores before its first answer. A leader commits even if each sync takes
// longer than the election timeouts, so its successor must be able to get elected on such disks:
//
//   - A node that has waited long for its vote to become durable, or for a grant, lengthens its
//     election timeouts. Otherwise it would give up before the grants arrive, or campaign against a
//     rival that is still waiting for a disk. That ends once a leader has committed an entry.
//   - The winner of a slow campaign waits as long again for the first answers of a quorum. So
//     does one whose previous leadership has ended before they came. That ends with its first commit.
//
// Neither changes a lease. That begins with an answered message, and lasts no longer than before.

// slowPart returns how much of a campaign's duration counts. It is 0 for a campaign that fits well
// within the timeouts. The limit is for a process that was paused, or a message that was stuck.
func (c *Core) slowPart(took time.Duration) time.Duration {
	if took < c.cfg.ElectionTimeoutMin/2 {
		return 0
	}
	return min(took, max(c.cfg.DiskStallTimeout, 4*c.cfg.ElectionTimeoutMax))
}

// noteElectionTime lengthens the election timeouts after a step of an election was slow, and
// restarts the current one. The extension at most doubles each time, so that a disk that hung once
// delays the next attempt only a little.
func (c *Core) noteElectionTime(began Instant) {
	e := &c.election
	took := c.slowPart(time.Duration(c.now - began))
	if took == 0 || c.role == Leader {
		return
	}
	e.slowness = max(e.slowness, min(took, max(2*e.slowness, c.cfg.ElectionTimeoutMin)))
	e.reset(c)
}

// noteLateGrant learns from a grant that comes after this node has given up that campaign. A
// candidate with a fast disk has no other sign that those of the voters are slow.
func (c *Core) noteLateGrant(m *codec.Message) {
	isGrant := m.Status == codec.StatusOK && !m.PreVote && m.Vote.Leader.Node == c.cfg.Node
	givenUp := m.Vote.Leader != c.vote.Leader
	// The grant returns the stamp of the request, which is when that campaign began.
	ofThisLife := Instant(m.Stamp) <= c.election.began
	if isGrant && givenUp && ofThisLife {
		c.noteElectionTime(Instant(m.Stamp))
	}
}

// noteLateAnswer learns from an answer to an earlier leadership of this node, which has ended for lack
// of it. A leader that needs no slow disk to be elected may still need one to commit.
func (c *Core) noteLateAnswer(m *codec.Message) {
	if e := &c.election; m.Vote.Leader.Node == c.cfg.Node && m.Stamp > 0 {
		e.answerTook = max(e.answerTook, c.slowPart(time.Duration(c.now-Instant(m.Stamp))))
	}
}

// endSlowStart ends a leader's longer wait for its first answers, which have come.
func (c *Core) endSlowStart() {
	c.lead.quorumDue = min(c.lead.quorumDue, c.now.Add(c.cfg.ElectionTimeoutMin))
}

// leaderHasCommitted reports whether the leader that this node follows is known to have committed
// an entry of its own. Before that, a rival's requests may still be waiting for its disk.
func (c *Core) leaderHasCommitted() bool {
	committed, _ := c.LogIDAt(c.commit)
	return committed.Leader == c.vote.Leader
}
