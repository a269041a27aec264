package identity

import (
	"encoding/binary"
	"math"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Floor describes the entries that this node lost before it started (rule 8). A floor is stored
// until the log has reached it, whichever way the entries were lost, because a restart must not
// give the node its vote back.
type Floor struct {
	// Removed is the last entry that the node may have had before the group was removed from its
	// host, zero for none.
	Removed codec.LogID
	// Since is the number of the first epoch after that removal, 0 if the group never was removed.
	Since uint32
	// RolledBack is [consensus.MoreThanAny] if the node knows that its disk was restored from an
	// older copy. Otherwise it is an entry that a peer has reported as committed and that the log
	// lacks, or zero.
	RolledBack codec.LogID
}

// Floor returns the stored floor of a member whose log has this state.
func (m *Metadata) Floor(state *codec.LogState) Floor {
	removed, since := m.former(state)
	return Floor{Removed: removed, Since: since, RolledBack: m.savedFloor()}
}

// floorTermMax is the term of [consensus.MoreThanAny] as a [floorRecord] holds it.
const floorTermMax = 1<<48 - 1

// floorNodeBetween stands for the node of a floor while its term changes. With its own checksum, the
// floor is that at the end of the old term. With another, it is that at the beginning of the new one.
const floorNodeBetween codec.NodeID = math.MaxUint64

// SaveFloor stores the floor of a restored disk; zero clears it. A log ID needs two records. If a
// crash comes between them, the floor must not fall below the previous one. Nor may it exceed the
// new one, or the node would refuse the very leader that has its entry.
func (m *Metadata) SaveFloor(floor codec.LogID) {
	self := m.registry.self
	saveLeader := func(of codec.LogID) {
		m.write(self, &floorLeaderRecord{node: uint64(of.Leader.Node), checksum: floorChecksum(of)}, ignored)
	}
	old, _ := m.floorRecords()
	termRises := old.Leader.Term < floor.Leader.Term || old.Leader.Term == floorTermMax
	if termRises && old.Leader.Node > floor.Leader.Node && floor.Index > 0 {
		old.Leader.Node = floorNodeBetween
		saveLeader(old)
	}
	m.write(self, &floorRecord{term: uint64(floor.Leader.Term), index: uint64(floor.Index)}, ignored)
	saveLeader(floor)
}

// floorRecords returns what the two records say, and whether they were written together.
func (m *Metadata) floorRecords() (floor codec.LogID, match bool) {
	var entry floorRecord
	var leader floorLeaderRecord
	r := m.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if !m.read(r.self, &entry) {
		return codec.LogID{}, true
	}
	m.read(r.self, &leader)
	floor = codec.LogID{
		Leader: codec.LeaderID{Term: codec.Term(entry.term), Node: codec.NodeID(leader.node)},
		Index:  codec.Index(entry.index),
	}
	return floor, leader.checksum == floorChecksum(floor)
}

func (m *Metadata) savedFloor() codec.LogID {
	floor, match := m.floorRecords()
	switch {
	case floor.Leader.Term == floorTermMax:
		return consensus.MoreThanAny
	case floor.Leader.Node == floorNodeBetween && !match:
		floor.Leader.Node = 0
	}
	return floor
}

func floorChecksum(floor codec.LogID) uint64 {
	b := binary.LittleEndian.AppendUint64(nil, uint64(floor.Leader.Term))
	b = binary.LittleEndian.AppendUint64(b, uint64(floor.Leader.Node))
	b = binary.LittleEndian.AppendUint64(b, uint64(floor.Index))
	return uint64(codec.Checksum(b))
}

// Leave stores what a group's next member on this host must know, given the state of the group's
// log. The end of that log still counts in elections (rule 8). Peers remember how much the member
// had, so they need the number of its next epoch, or they would take its empty log for a restored
// disk.
//
// Submit [codec.LogWrite].Remove after done was called, or at once if the log keeps the order.
func (r *Registry) Leave(group codec.GroupID, state *codec.LogState, done func(error)) {
	m := &Metadata{registry: r, group: group}
	last, removals := lastOf(state), uint32(1)
	if state.Removed != nil {
		removals += state.Removed.Lives
		// The group may be removed again before it has caught up. The floor of the earlier removal
		// is then beyond this log, and must not be lowered.
		former, _ := m.former(state)
		last = codec.MaxLogID(last, former)
	}
	m.write(r.self, &removalRecord{
		removals:  uint64(uint16(removals)),
		nextEpoch: uint64(m.Epoch(r.self).Number + 1),
		logEnd:    endOf(last, state.Vote.Leader),
	}, done)
}

// former returns the last entry that this node may have had before the group was removed from this
// host, and the number of the first epoch since. Both are zero if the group never was removed.
func (m *Metadata) former(state *codec.LogState) (last codec.LogID, since uint32) {
	r := m.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	var stored removalRecord
	if state.Removed == nil || !m.read(r.self, &stored) {
		return codec.LogID{}, 0
	}
	last = lastEntry(stored.logEnd, state.Removed.Vote.Leader)
	if stored.removals != uint64(uint16(state.Removed.Lives)) { // a crash came before the next removal, and the log is still there
		last = lastOf(state)
	}
	return last, uint32(stored.nextEpoch)
}

// lastOf returns the last entry of a log.
func lastOf(state *codec.LogState) codec.LogID {
	last := state.Base.ID
	for f := range state.All() {
		last = f.LastID()
	}
	return last
}

// The end of a removed group's log is saved relative to the node's vote, since there is little room
// for it:
const (
	endEmpty       = 0         // there are no entries
	endOlder       = 1         // + the index of the last entry, if that is of the leader of the vote; else it is of an earlier one
	endEarlierTerm = 1<<48 - 2 // it is of an earlier term
)

// lastEntry returns the last entry that a log with this end may have had, or a later one.
func lastEntry(end uint64, vote codec.LeaderID) codec.LogID {
	switch end {
	case endEmpty:
		return codec.LogID{}
	case endEarlierTerm:
		return codec.LogID{Leader: codec.LeaderID{Term: vote.Term}}
	}
	return codec.LogID{Leader: vote, Index: codec.Index(end - endOlder)}
}

// endOf is the reverse of lastEntry.
func endOf(last codec.LogID, vote codec.LeaderID) uint64 {
	// Where the exact ID does not fit, it is rounded up. A floor that is too high only withholds a
	// vote, but one that is too low could elect a node that lacks committed entries.
	switch {
	case last.IsZero():
		return endEmpty
	case last.Compare(lastEntry(endEarlierTerm, vote)) <= 0:
		return endEarlierTerm
	case last.Leader == vote:
		return endOlder + min(uint64(last.Index), endEarlierTerm-endOlder-1)
	}
	return endOlder
}
