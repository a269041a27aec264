package peers

import (
	"cmp"
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Checker checks the invariants of one table after each round: those of its state, and those of the
// change since the last round. The simulator has one for each life of a member.
type Checker struct {
	hasChecked       bool
	waits, settled   bool
	epoch, diskEpoch uint32
	vote             codec.Vote
	turns            map[*peer]consensus.Instant
}

// Check returns the first invariant that is broken.
func (c *Checker) Check(t *Table) error {
	err := cmp.Or(t.checkRecovery(), t.checkStart(), t.checkHeld(), c.checkChange(t))
	for i, p := range t.peers {
		if i > 0 && t.peers[i-1].id >= p.id {
			return fmt.Errorf("peer %d follows peer %d", p.id, t.peers[i-1].id)
		}
		if broken := cmp.Or(p.check(), c.checkTurn(p)); broken != nil {
			return fmt.Errorf("peer %d: %w", p.id, broken)
		}
	}
	return err
}

// checkRecovery checks rule 8.
func (t *Table) checkRecovery() error {
	d := &t.disk
	switch {
	case !d.rolledBack && !d.floor.IsZero():
		return fmt.Errorf("a disk that is not rolled back has the floor %v", d.floor)
	case d.rolledBack && d.stored != consensus.MoreThanAny:
		return fmt.Errorf("a restart would forget the rollback: the stored floor is %v", d.stored)
	case !d.rolledBack && d.stored != d.committed:
		return fmt.Errorf("entry %v is missing here, but the stored floor is %v", d.committed, d.stored)
	case d.rolledBack && d.settled:
		return fmt.Errorf("a node that has settled recovers, with the floor %v", d.floor)
	}
	return nil
}

// checkStart checks rule 13.
func (t *Table) checkStart() error {
	switch s := &t.start; {
	case t.core.AwaitsVoters() && !s.waits:
		return fmt.Errorf("acknowledgements wait for longer than votes, since %v", s.askedAt)
	case s.required.Compare(t.disk.committed) < 0:
		return fmt.Errorf("a leader needs only entry %v, although %v is committed", s.required, t.disk.committed)
	}
	return nil
}

func (t *Table) checkHeld() error {
	for _, q := range t.held {
		bytes := 0
		for i := range q.packets {
			bytes += len(q.packets[i].Body())
		}
		tooMany := q.rule != ruleDisk && len(q.packets) > HeldReadsMax
		if len(q.packets) == 0 || tooMany || bytes != q.bytes {
			return fmt.Errorf("rule %d holds %d packets of node %d with %d bytes, counted as %d", q.rule, len(q.packets), q.from, bytes, q.bytes)
		}
	}
	return nil
}

func (p *peer) check() error {
	switch c := &p.conflict; {
	case (c.kind == NoConflict) != (c.err == nil), c.kind != Diverged && !c.divergedAt.IsZero():
		return fmt.Errorf("conflict %d has the error %v and the entry %v", c.kind, c.err, c.divergedAt)
	case p.turn.countsUntil > p.turn.turnEnds:
		return fmt.Errorf("its log counts until %v, but its turn ends at %v", p.turn.countsUntil, p.turn.turnEnds)
	case p.turn.newestEnd.Compare(p.report.logEnd) > 0:
		return fmt.Errorf("it has reported entry %v, but a floor would be only %v", p.turn.newestEnd, p.report.logEnd)
	case p.report.reported && !p.report.reportedEnd:
		return fmt.Errorf("it counts as having reported, without the end of its log %v", p.report.logEnd)
	}
	return nil
}

// checkChange checks what only moves one way in the life of a process.
func (c *Checker) checkChange(t *Table) (err error) {
	d := &t.disk
	switch {
	case !c.hasChecked:
	case t.start.waits && !c.waits:
		err = fmt.Errorf("the wait of a start has begun again at %v", t.member.Now())
	case c.settled && !d.settled:
		err = fmt.Errorf("the node is no longer settled at %v", t.member.Now())
	case d.epoch.Number < c.epoch, t.diskEpoch.number < c.diskEpoch:
		err = fmt.Errorf("the epochs have gone from %d and %d to %d and %d", c.epoch, c.diskEpoch, d.epoch.Number, t.diskEpoch.number)
	case d.vote.Compare(c.vote) < 0:
		err = fmt.Errorf("the greatest reported vote has gone from %v to %v", c.vote, d.vote)
	}
	c.hasChecked, c.waits, c.settled = true, t.start.waits, d.settled
	c.epoch, c.diskEpoch, c.vote = d.epoch.Number, t.diskEpoch.number, d.vote
	return err
}

// checkTurn checks that nothing renews a peer's turn.
func (c *Checker) checkTurn(p *peer) error {
	if p.turn.turnEnds == 0 && len(c.turns) == 0 {
		return nil
	}
	if before := c.turns[p]; before != 0 && before != p.turn.turnEnds {
		return fmt.Errorf("its turn was to end at %v, and now ends at %v", before, p.turn.turnEnds)
	}
	if c.turns == nil {
		c.turns = map[*peer]consensus.Instant{}
	}
	c.turns[p] = p.turn.turnEnds
	return nil
}
