package search

import (
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/simulation/internal/quorums"
)

// From every state the cluster must be able to heal: if the faults end and time passes, a leader
// commits a new entry, all members get it, and then the nodes store no further epochs or floors.
// That must work with all nodes, and without any one node that the intact others can do without.

const (
	// healRoundsMax bounds the rounds of a healing. Each is a heartbeat interval or an election, so
	// the longest timers of a leader expire in them.
	healRoundsMax = 100
	// restRoundsMax is after how many idle rounds a cluster must have stopped writing.
	restRoundsMax = 12
	// healValue is written by a healing. It does not depend on the run, so that healings share
	// states.
	healValue = 255
)

// healKey has the states of the running nodes when no packet is on its way.
type healKey [nodesMax]stateID

// healer checks that states can heal.
type healer struct {
	// healed has the states that are known to heal.
	healed map[healKey]struct{}
	// passed has the states that the healings of the last check went through without success.
	passed []healKey
}

func newHealer() *healer { return &healer{healed: map[healKey]struct{}{}} }

// check returns a fault that shows in the healing of a state, "" for none. limit names the reason
// why the state need not heal, if it does not.
func (h *healer) check(from *run) (fault string, limit limit) {
	h.passed = h.passed[:0]
	for down := range codec.NodeID(from.size() + 1) {
		if down != 0 && !from.canDoWithout(down) {
			continue
		}
		r := *from
		r.down = down
		stuck := h.heal(&r)
		if r.fault != "" {
			return r.fault, noLimit
		}
		if stuck != "" {
			if limit = r.limit(); limit == noLimit {
				return stuck, noLimit
			}
			return "", limit
		}
	}
	return "", noLimit
}

// acceptPassed records that the states of the last check heal after all. Merging can keep a timer
// from ever expiring, so only a replay can tell.
func (h *healer) acceptPassed() {
	for _, key := range h.passed {
		h.healed[key] = struct{}{}
	}
	h.passed = h.passed[:0]
}

// heal ends all faults, and returns what is wrong with the cluster in the end, "" for nothing.
func (h *healer) heal(r *run) (stuck string) {
	r.endFaults()
	var writes [nodesMax]codec.LogID
	for round := 0; r.fault == ""; round++ {
		key := healKey(r.nodes)
		if r.down != 0 {
			key[positionOf(r.down)] = 0
		}
		if _, known := h.healed[key]; known {
			break
		}
		h.passed = append(h.passed, key)
		r.writeOnce(&writes)
		if stuck = r.unhealed(&writes); stuck == "" {
			if !r.comesToRest() {
				return r.setting() + ", but the nodes never stop writing to their disks"
			}
			break
		}
		if round == healRoundsMax {
			return r.setting() + ", but " + stuck
		}
		r.passRound(round)
	}
	if r.fault == "" {
		h.acceptPassed()
	}
	return ""
}

func (r *run) setting() string {
	if r.down == 0 {
		return "all faults have ended"
	}
	return fmt.Sprintf("all faults have ended except that node %d is down", r.down)
}

func (r *run) endFaults() {
	if r.trace != nil {
		r.trace.beginHealing(r)
	}
	if r.down != 0 {
		down := positionOf(r.down)
		for i := range r.size() {
			r.queues[i][down], r.queues[down][i] = 0, 0
		}
	}
	for i := range r.size() {
		if r.runs(i) && r.node(i).stalled {
			r.apply(step{kind: stepFlush, i: uint8(i)})
		}
	}
	r.apply(step{kind: stepSettle})
}

// writeOnce writes an entry at each leader that has none in writes yet.
func (r *run) writeOnce(writes *[nodesMax]codec.LogID) {
	for i := range r.size() {
		n := r.node(i)
		if !r.runs(i) || !r.leads(i) || n.blocked || writes[i].Leader == n.vote.Leader || !r.isFollowed(i) {
			continue
		}
		r.written = healValue - 1
		r.apply(step{kind: stepWrite, i: uint8(i)})
		if r.node(i).log != n.log {
			writes[i] = r.logs.last(r.node(i).log)
		}
		r.apply(step{kind: stepSettle})
	}
}

// isFollowed reports whether the running nodes that share a leader's vote are a write quorum.
func (r *run) isFollowed(leader int) bool {
	n := r.node(leader)
	return quorums.Writes(r.logs.membership(n.log).membership, func(id codec.NodeID) bool {
		return id != r.down && r.node(positionOf(id)).vote == n.vote
	})
}

// unhealed says what is still missing, "" for nothing.
func (r *run) unhealed(writes *[nodesMax]codec.LogID) string {
	for i := range r.size() {
		n := r.node(i)
		if !r.runs(i) || !r.leads(i) || writes[i].Leader != n.vote.Leader || n.commit < writes[i].Index {
			continue
		}
		m := r.logs.membership(n.log).membership
		if m.Transient || !m.IsVoter(idOf(i)) {
			return "the change of the membership is never completed"
		}
		for _, member := range m.Nodes {
			j := positionOf(member.ID)
			if r.runs(j) && r.logs.last(r.node(j).log) != r.logs.last(n.log) && !r.mayStayApart(j, i) {
				return "a member never catches up"
			}
		}
		return ""
	}
	return "no leader commits a new entry"
}

// passRound lets time pass. The nodes take turns to campaign, as their random timeouts would make
// them.
func (r *run) passRound(round int) {
	candidate, hasLeader := round%r.size(), false
	for i := range r.size() {
		// The leader would step down after many heartbeats. This takes one step.
		if r.runs(i) && r.leads(i) && !r.isFollowed(i) {
			r.apply(step{kind: stepBeat, i: uint8(i)})
			r.apply(step{kind: stepSettle})
			if r.leads(i) && !r.isFollowed(i) {
				r.apply(step{kind: stepLapse, i: uint8(i)})
			}
		}
		hasLeader = hasLeader || (r.runs(i) && r.leads(i))
	}
	switch {
	case hasLeader:
		r.beatAll()
		if r.runs(candidate) && !r.node(candidate).hearsLeader {
			r.apply(step{kind: stepCampaign, i: uint8(candidate)})
		}
	case r.runs(candidate):
		r.apply(step{kind: stepElect, i: uint8(candidate)})
	}
	r.apply(step{kind: stepSettle})
}

func (r *run) beatAll() {
	for i := range r.size() {
		if r.runs(i) {
			r.apply(step{kind: stepBeat, i: uint8(i)})
		}
	}
	r.apply(step{kind: stepSettle})
}

// comesToRest reports whether an idle cluster stops writing. Only the reports about restored disks
// can make it write without a request.
func (r *run) comesToRest() bool {
	if !r.anyRestored() {
		return true
	}
	quiet := 0
	for round := 0; round < restRoundsMax && quiet < 2; round++ {
		before := r.nodes
		r.beatAll()
		for i := range r.size() {
			if n := r.node(i); r.runs(i) && !n.hearsLeader && n.role != consensus.Learner {
				r.apply(step{kind: stepCampaign, i: uint8(i)})
				r.apply(step{kind: stepSettle})
			}
		}
		quiet++
		for i := range r.size() {
			// Only records count. Without pre-votes, a node that stays apart stores a vote for each
			// campaign.
			if r.disks.values[r.states[before[i]].disk].records != r.diskOf(i).records {
				quiet = 0
			}
		}
	}
	return quiet == 2
}
