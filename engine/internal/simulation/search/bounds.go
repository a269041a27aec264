package search

import (
	"fmt"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// bound names a class of steps of which a run may take only a limited number.
type bound uint8

const (
	writes bound = iota
	reads
	elections
	ticks
	transfers
	changes
	purges
	cuts
	stalls
	crashes
	closes
	copies
	restores
	inits
	asks
	splits
	packets
	// unbounded steps only complete what others have begun, so each run has a limited number.
	unbounded
)

var boundNames = [unbounded]string{
	"writes", "reads", "elections", "ticks", "transfers", "changes", "purges", "cuts", "stalls",
	"crashes", "closes", "copies", "restores", "inits", "asks", "splits", "packets",
}

// bounds has the number of steps for each class.
type bounds [unbounded]uint8

// unlimited is a number of steps that is never used up. As that of packets, it makes the search try
// every order of single packets.
const unlimited = 255

func (b bounds) String() string {
	var parts []string
	for class, count := range b {
		if count == unlimited {
			parts = append(parts, boundNames[class]+" unlimited")
		} else if count > 0 {
			parts = append(parts, fmt.Sprint(boundNames[class], " ", count))
		}
	}
	return strings.Join(parts, ", ")
}

func (r *run) allows(kind stepKind) bool {
	class := stepKinds[kind].bound
	return class == unbounded || r.left[class] > 0
}

// take applies a step that the bounds allow.
func (r *run) take(s step) {
	if class := stepKinds[s.kind].bound; class != unbounded && r.left[class] != unlimited {
		r.left[class]--
	}
	r.apply(s)
	// Copies that can't be restored any more would only tell equal states apart.
	if r.left[restores] == 0 {
		r.copies, r.left[copies] = [nodesMax]diskID{}, 0
	}
}

// choices collects the steps that are possible in a state.
type choices struct {
	r     *run
	steps []step
}

func (c *choices) offer(possible bool, kind stepKind, i, j, arg int) {
	if possible && c.r.allows(kind) {
		c.steps = append(c.steps, step{kind, uint8(i), uint8(j), uint8(arg)})
	}
}

// of returns the steps that are possible and within the bounds. The next call overwrites them.
func (c *choices) of(r *run) []step {
	c.r, c.steps = r, c.steps[:0]
	c.offer(r.cluster.leases, stepTimeout, 0, 0, 0)
	for i := range r.size() {
		c.offerAt(i)
		for j := range r.size() {
			if j != i {
				c.offerBetween(i, j)
			}
		}
	}
	return c.steps
}

func (c *choices) offerAt(i int) {
	r := c.r
	n, leads := r.node(i), r.leads(i)
	offer := func(possible bool, kind stepKind) { c.offer(possible, kind, i, 0, 0) }
	offer(leads && !n.blocked, stepWrite)
	offer(n.log != 0 && r.readNeeds[i] == 0, stepRead)
	// With leases it matters who has heard the leader after the timeout, so that is a step of its
	// own.
	offer(n.log != 0 && !leads && !r.cluster.leases, stepElect)
	offer(n.log != 0 && !leads && r.cluster.leases, stepCampaign)
	offer(n.hearsLeader && !leads && r.cluster.leases, stepForget)
	offer(leads, stepBeat)
	offer(leads, stepLapse)
	// A former leader campaigns by itself, once it has waited for the voters.
	offer(n.role < consensus.Candidate && n.vote.Committed && n.vote.Leader.Node == idOf(i), stepWait)
	for k := range r.cluster.changes {
		c.offer(leads, stepChange, i, 0, k)
	}
	offer(n.commit > r.diskOf(i).purged, stepSnapshot)
	offer(n.commit > r.diskOf(i).purged, stepPurge)
	offer(!n.stalled, stepStall)
	offer(n.hasPending, stepSync)
	offer(n.hasPending, stepFlush)
	offer(true, stepCrash)
	offer(true, stepClose)
	offer(r.copies[i] == 0, stepCopy)
	offer(r.copies[i] == 0, stepBackup)
	offer(r.copies[i] != 0 && r.copies[i] != n.disk, stepRestore)
	offer(n.log == 0 && n.vote.IsZero() && strings.ContainsRune(r.cluster.first.voters, rune('1'+i)), stepInit)
}

func (c *choices) offerBetween(i, j int) {
	r := c.r
	waiting := r.messages(i, j)
	c.offer(i < j && waiting+r.messages(j, i) > 0, stepTalk, i, j, 0)
	c.offer(len(r.network.items[r.queues[i][j]]) > waiting, stepShip, i, j, 0)
	c.offer(i < j, stepCut, i, j, 0)
	c.offer(r.wasRestored(idOf(i)), stepAsk, i, j, 0)
	c.offer(r.leads(i) && idOf(j) != r.cluster.witness, stepTransfer, i, j, 0)
	if waiting > 0 && r.allows(stepSplit) {
		trial := *r
		for turns := range trial.talk(i, j, deliveriesMax) {
			c.offer(true, stepSplit, i, j, turns+1)
		}
	}
	if waiting > 0 && r.allows(stepPacket) {
		for _, lane := range []codec.Lane{codec.LaneControl, codec.LaneAppend} {
			begin, end := r.network.span(r.queues[i][j], lane)
			c.offer(end-begin > 0, stepPacket, i, j, int(lane))
			c.offer(end-begin > 1, stepLane, i, j, int(lane))
		}
	}
}
