package peers

import (
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/event"
)

// Rule 8: what a node does when it learns that its own disk was restored from an older copy. It has forgotten votes, and perhaps
// committed entries, so it stays out of elections until it has caught up.
//
//	start --> diskUnconfirmed --StaleDisk--> diskRolledBack <-- start with a stored floor
//	                 |                             |
//	                 +--------- caught up ---------+--> diskCurrent
//
// A StaleDisk that comes later sets no floor. The node has caught up with a leader, so its cluster has moved on, and the peer that
// still holds the lost entries has a diverged log.

// diskHealth is what a node knows about its own disk.
type diskHealth uint8

const (
	// diskUnconfirmed: no peer has complained, but the node has not caught up since its process started.
	diskUnconfirmed diskHealth = iota
	// diskRolledBack: a peer remembers more than the disk has. The core has a floor.
	diskRolledBack
	// diskCurrent: the node has caught up since its process started.
	diskCurrent
)

// diskState is this node's part in rules 7 and 8.
type diskState struct {
	health diskHealth
	// epoch is this node's epoch. Its Number is 0 before the first round.
	epoch control.Epoch
	// resumeAt is the least number for the epoch after a rollback: above all that peers remember. It is 0 without a rollback.
	resumeAt uint32
	// floor is the stored floor, zero for none.
	floor codec.LogID
	// inherited is the floor with which this process started, if enough peers had reported the ends of their logs by then.
	inherited codec.LogID
	// reportedAgain says that a peer has reported a rollback to this process. It may be a second one, after which the inherited
	// floor is too low.
	reportedAgain bool
	// upheld says that a quorum has shown to have this node's committed log, against a log that contradicts it.
	// compareAt is when peers may be asked for that again. See abandoned.go.
	upheld    bool
	compareAt consensus.Instant
	// committedElsewhere and disputed are what the core was last given by [Table.updateCommitted].
	committedElsewhere codec.LogID
	disputed           bool
	// recordAt is when a leader next stores the progress of its peers.
	recordAt consensus.Instant
}

// newDiskState continues where the last process stopped: a node that had not caught up is still rolled back.
func newDiskState(since uint32, floor codec.LogID) diskState {
	d := diskState{health: diskUnconfirmed, epoch: control.Epoch{Since: since}, floor: floor}
	if !floor.IsZero() {
		d.health, d.resumeAt = diskRolledBack, 1
	}
	if floor != consensus.MoreThanAny {
		d.inherited = floor
	}
	return d
}

// beginEpoch begins an epoch, also in the middle of a process's life: peers then forget what they found out about this log.
func (t *Table) beginEpoch(e control.Epoch) {
	e.Since = t.disk.epoch.Since
	t.disk.epoch = e
	t.store.SaveEpoch(t.cfg.Node, e)
	for _, id := range t.store.Nodes() {
		// An outsider may have become a member after this disk was copied.
		if id != t.cfg.Node && (t.store.IsMember(id) || t.isOutsider(t.find(id))) {
			t.add(id).hello.schedule()
		}
	}
}

func (t *Table) nextEpoch() control.Epoch { return epochAfter(t.store.Epoch(t.cfg.Node), t.nonce()) }

func (t *Table) nonce() uint16 { return uint16(mix(t.cfg.Life)) }

// ownProgress returns this node's epoch and how far it has got.
func (t *Table) ownProgress() control.Epoch {
	e, status := t.disk.epoch, t.member.Status()
	e.Term, e.Index = status.Vote.Leader.Term, status.LastLog.Index
	return e
}

// provesRollback reports whether a StaleDisk is about the current epoch. It may be a late answer to a Hello of the last process.
func (t *Table) provesRollback(m control.StaleDisk) bool {
	own := t.ownProgress()
	// Hellos wait until the epoch is durable, so before that no peer can be answering one of this
	// epoch.
	wasTold := own.Number > 0 && own.Number == t.store.DurableEpoch()
	return wasTold && rolledBack(m.Remembered, own)
}

// handleStaleDisk handles a peer's word that this disk is an older copy. The floor is set at once, since the next packet may ask
// for a vote.
func (t *Table) handleStaleDisk(p *peer, m control.StaleDisk) {
	if !t.provesRollback(m) {
		return
	}
	d, own := &t.disk, t.ownProgress()
	isNew := d.resumeAt <= m.Remembered.Number
	d.resumeAt = max(d.resumeAt, m.Remembered.Number+1)
	d.reportedAgain = true
	// The floor must cover what this peer knows to be committed, and its HelloAck may come later
	// or never.
	p.hello.raiseLogEnd(m.Committed)
	if d.health == diskCurrent {
		// It is too late for a floor; see the top of this file. The node still needs an epoch
		// above the remembered one, or the peer would report the same rollback after each Hello.
		t.endRollback()
	} else {
		d.health = diskRolledBack
		t.updateFloor()
	}
	// This lets a leader forget what the node had acknowledged, and refill its log. That is safe
	// only now that the floor, if one is needed, is set.
	t.member.SendControl(p.id, control.RolledBack{Epoch: own, DivergedAt: p.conflict.divergedAt})
	if isNew {
		t.member.Notice(event.NodeWentBack{ToldBy: p.id, Last: own.Index, Known: m.Remembered.Index})
	}
}

// checkOwnDisk makes the transitions that need no message.
func (t *Table) checkOwnDisk() {
	d, status := &t.disk, t.member.Status()
	if d.epoch.Number == 0 {
		t.beginEpoch(t.nextEpoch())
		if t.core.BelowFloor() && !d.floor.IsZero() {
			t.member.Notice(event.NodeWentBack{Last: status.LastLog.Index, Known: d.floor.Index})
		}
	}
	// This comes before caughtUp, which would otherwise wait for the end of an abandoned log.
	if d.health != diskCurrent {
		t.checkAbandoned()
	}
	wasRolledBack := d.health == diskRolledBack
	if d.health != diskCurrent && t.caughtUp() {
		d.health = diskCurrent
	}
	switch {
	case d.health == diskRolledBack:
		t.updateFloor()
	case wasRolledBack:
		t.endRollback()
	case !d.floor.IsZero() && status.Flushed.Compare(d.floor) >= 0:
		// The stored floor goes only once the entries are flushed. Before that, a crash could take
		// them away again, and the node would restart with neither the entries nor a floor.
		t.storeFloor(codec.LogID{})
	}
	if !d.committedElsewhere.IsZero() {
		t.updateCommitted()
	}
}

// caughtUp reports whether this log has every entry that the node can ever have acknowledged, or whether it is too late to ask.
func (t *Table) caughtUp() bool {
	status := t.member.Status()
	if status.Role == consensus.Leader || t.soleVoter {
		// A leader takes entries from no other node, and a sole voter has no leader to wait for.
		return true
	}
	// Reports of other peers are not enough without a leader, since those may have been restored
	// as well. With five voters, restored nodes could confirm each other before they hear the one
	// that remembers more, take its warning as too late, and elect one of themselves.
	return t.hearsLeader() && t.enoughReported() && status.LastLog.Compare(t.highestLogEnd()) >= 0
}

// highestLogEnd returns the greatest last entry that a peer has reported, except in abandoned logs.
func (t *Table) highestLogEnd() codec.LogID {
	highest := t.disk.inherited
	for _, p := range t.peers {
		if p.hello.logEnd.Compare(highest) > 0 && !t.abandoned(p) {
			highest = p.hello.logEnd
		}
	}
	return highest
}

// enoughReported reports whether this node's lost entries can't have committed anything after [Table.highestLogEnd]. That is so if
// the leader has reported where its log ends, or so many voters have that the others are no quorum with this node. A node that is
// a write quorum by itself waits for all other voters.
func (t *Table) enoughReported() bool {
	reported := func(id codec.NodeID) bool { return t.find(id).hello.reportedEnd }
	if t.hearsLeader() && reported(t.member.Status().Leader) {
		return true
	}
	m := t.core.Membership()
	if m == nil {
		return false
	}
	silent := func(n codec.Node) bool { return n.ID != t.cfg.Node && m.IsVoter(n.ID) && !reported(n.ID) }
	return !slices.ContainsFunc(m.Nodes, silent) || !consensus.CanCommit(m, func(id codec.NodeID) bool { return !reported(id) })
}

// hearsLeader reports whether this process has recently heard a leader. The one in a restored copy does not count before that,
// since others may have replaced it. Nor does one with an abandoned log, which says nothing about this one.
func (t *Table) hearsLeader() bool {
	status := t.member.Status()
	gotEntries := status.LastLog.Leader == status.Vote.Leader
	if status.Leader == 0 || (!gotEntries && t.abandoned(t.find(status.Leader))) {
		return false
	}
	return t.core.HearsLeader(max(t.member.Now(), t.startedAt.Add(t.cfg.ElectionTimeoutMin)))
}

// updateFloor gives the core the floor of a rolled-back node. While that is unknown, the node votes for nobody.
func (t *Table) updateFloor() {
	d, floor := &t.disk, consensus.MoreThanAny
	// The highest reported end is a safe floor only if the voters that are still silent can't have
	// committed anything later with this node. A stored floor has passed that test in an earlier
	// process, and holds unless the disk may have been restored once more.
	inheritedHolds := !d.inherited.IsZero() && !d.reportedAgain
	if inheritedHolds || t.enoughReported() {
		floor = t.highestLogEnd()
	}
	t.storeFloor(floor)
	t.member.Step(consensus.Input{Kind: consensus.InputWentBack, Log: floor})
}

// endRollback lifts the floor of a node that has caught up, and begins an epoch that its peers accept.
func (t *Table) endRollback() {
	d := &t.disk
	if !d.floor.IsZero() {
		// The log has caught up, but perhaps only in memory. The floor stays on disk in case of a
		// crash, until [Table.checkOwnDisk] finds those entries flushed.
		t.storeFloor(t.highestLogEnd())
	}
	// Peers would see another rollback in a number that they have seen before, or in predecessors
	// that differ from the ones they remember. So the number is higher, and the epoch names none.
	t.beginEpoch(control.Epoch{Number: max(d.resumeAt, d.epoch.Number+1), Nonce: t.nonce()})
	d.resumeAt = 0
	t.member.Step(consensus.Input{Kind: consensus.InputWentBack})
}

// Floor is what keeps a node that has lost entries from voting.
type Floor struct {
	// Entry is the one that a candidate needs for the node's vote. It is zero if that is not known
	// yet: the node then votes for nobody, until more voters have reported where their logs end.
	Entry codec.LogID
	// Last is the last entry that the node has.
	Last codec.LogID
}

// Floor returns the floor of a restored disk, or the entry that a member has reported as committed,
// if this log has not reached it.
func (t *Table) Floor() (f Floor, below bool) {
	d := &t.disk
	f = Floor{Entry: d.committedElsewhere, Last: t.member.Status().LastLog}
	if d.health == diskRolledBack && d.floor.Compare(f.Entry) > 0 {
		f.Entry = d.floor
	}
	if f.Entry.Compare(f.Last) <= 0 {
		return Floor{}, false
	}
	if f.Entry == consensus.MoreThanAny {
		f.Entry = codec.LogID{}
	}
	return f, true
}

// LiftFloor gives up the entries that this node has lost, at an operator's word. The node goes on as
// one that has caught up, so no further report sets a floor in this process.
func (t *Table) LiftFloor() {
	d := &t.disk
	wasRolledBack := d.health == diskRolledBack
	d.health = diskCurrent
	// The floor is cleared first. endRollback would otherwise store one for the entries that are
	// being given up, and it would be back after a restart.
	t.storeFloor(codec.LogID{})
	if wasRolledBack {
		t.endRollback()
	}
	t.updateCommitted()
}

// storeFloor makes the floor outlast a restart.
func (t *Table) storeFloor(floor codec.LogID) {
	if floor != t.disk.floor {
		t.disk.floor = floor
		t.store.SaveFloor(floor)
	}
}

// Only a leader knows what its members have acknowledged, and nobody knows what is durable on the leader. So if the leader itself
// returns from a copy that was made while it ran, no peer can prove that. Its peers report their last committed entry instead, and
// until a node has caught up, it votes for no candidate without that entry, and can't win without it. That is not stored, since
// there is no proof of a loss.

// sendCommitted tells a member that has just started or reconnected the last committed entry.
func (t *Table) sendCommitted(p *peer) {
	entry, _ := t.core.LogIDAt(t.member.Status().Commit)
	if entry.Index > SharedEntries && p.level.understands(codec.Level2) && t.store.IsMember(p.id) {
		t.member.SendControl(p.id, control.Committed{Entry: entry})
	}
}

func (t *Table) handleCommitted(p *peer, m control.Committed) {
	if t.level > codec.Level1 && t.disk.health != diskCurrent {
		contradicts := t.core.ExcludesCommitted(m.Entry)
		if contradicts {
			p.hello.otherCommitted = m.Entry
		}
		if !contradicts || m.Entry.Compare(p.hello.committed) > 0 { // it may be an earlier one, in answer to a digest
			p.hello.committed = m.Entry
		}
		t.updateCommitted() // at once, since the next packet may ask for a vote
	}
}

// updateCommitted gives the core the last entry that a member has reported as committed, if this log lacks it.
func (t *Table) updateCommitted() {
	var required codec.LogID
	last, undisputed := t.member.Status().LastLog, false
	for _, p := range t.peers {
		// This node will never get the entries of a rejected peer or an abandoned log. Requiring
		// them would make it refuse the candidates of its own cluster.
		counts := t.disk.health != diskCurrent && p.conflict.kind == NoConflict && !t.abandoned(p)
		if !counts || p.hello.committed.Compare(last) <= 0 || !t.store.IsMember(p.id) {
			continue
		}
		if p.hello.committed.Compare(required) > 0 {
			required = p.hello.committed
		}
		// A peer that has committed other entries than this node may be of an earlier cluster, and
		// without digests no quorum can prove that. Its word alone must not bar this node from
		// leading. If it can prove that this disk was restored, the floor does that.
		excludes := t.core.ExcludesCommitted
		undisputed = undisputed || (!excludes(p.hello.committed) && !excludes(p.hello.otherCommitted))
	}
	disputed := !required.IsZero() && !undisputed
	if d := &t.disk; required != d.committedElsewhere || disputed != d.disputed {
		d.committedElsewhere, d.disputed = required, disputed
		t.member.Step(consensus.Input{Kind: consensus.InputCommitted, Log: required, Disputed: disputed})
	}
}
