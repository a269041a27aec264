package peers

import (
	"encoding/binary"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// Floor describes the entries that this node lost before it started (rule 8). A floor is stored until the log has reached it,
// whichever way the entries were lost, because a restart must not give the node its vote back.
type Floor struct {
	// Removed is the last entry that the node may have had before the group was removed from its host, zero for none.
	Removed codec.LogID
	// Since is the number of the first run after that removal, 0 if the group never was removed.
	Since uint32
	// RolledBack is the entry that the node must catch up to because its disk was restored from an older copy, zero for none.
	// It is [consensus.MoreThanAny] if too few peers have reported where their logs end.
	RolledBack codec.LogID
}

// Floor returns the stored floor of a member whose log has this state.
func (b *Book) Floor(state *codec.LogState) Floor {
	removed, since := b.former(state)
	return Floor{Removed: removed, Since: since, RolledBack: b.savedFloor()}
}

// saveFloor stores the floor of a restored disk; zero clears it. A log ID needs two records. If a crash comes between them, or
// a number does not fit, the checksum differs and the floor is read as [consensus.MoreThanAny], which is always safe.
func (b *Book) saveFloor(floor codec.LogID) {
	b.write(b.self, noteFloor, ignored, uint64(floor.Leader.Term), uint64(floor.Index))
	b.write(b.self, noteFloorLeader, ignored, uint64(floor.Leader.Node), floorChecksum(floor))
}

func (b *Book) savedFloor() codec.LogID {
	b.mu.Lock()
	defer b.mu.Unlock()
	entry, leader := b.read(b.self, noteFloor), b.read(b.self, noteFloorLeader)
	switch {
	case entry == nil && leader == nil:
		return codec.LogID{}
	case entry == nil || leader == nil:
		return consensus.MoreThanAny
	}
	floor := codec.LogID{
		Leader: codec.LeaderID{Term: codec.Term(entry[0]), Node: codec.NodeID(leader[0])},
		Index:  codec.Index(entry[1]),
	}
	if floorChecksum(floor) != leader[1] {
		return consensus.MoreThanAny
	}
	return floor
}

func floorChecksum(floor codec.LogID) uint64 {
	b := binary.LittleEndian.AppendUint64(nil, uint64(floor.Leader.Term))
	b = binary.LittleEndian.AppendUint64(b, uint64(floor.Leader.Node))
	b = binary.LittleEndian.AppendUint64(b, uint64(floor.Index))
	return uint64(codec.Checksum(b))
}

// Leave saves what a group's next member on this host must know, given the contents of the group's log: where that ended, which still
// counts in elections (rule 8), and the number of the next run, since peers remember how much the member had, and would take the next one
// for a disk that was rolled back. Submit [codec.LogWrite].Remove after done was called, or at once if the log keeps the order.
func (r *Registry) Leave(group codec.GroupID, state *codec.LogState, done func(error)) {
	b := &Book{Registry: r, group: group}
	last, removals := lastOf(state), uint32(1)
	if state.Removed != nil {
		removals += state.Removed.Lives
		if former, _ := b.former(state); former.Compare(last) > 0 {
			last = former
		}
	}
	b.write(r.self, noteFormer, done, uint64(uint16(removals)), uint64(b.Run(r.self).Number+1), endOf(last, state.Vote.Leader))
}

// former returns the last entry that this node may have had before the group was removed from this host, zero for none, and the number
// of the first run since, 0 if the group never was removed.
func (b *Book) former(state *codec.LogState) (last codec.LogID, since uint32) {
	if state.Removed == nil {
		return codec.LogID{}, 0
	}
	b.mu.Lock()
	defer b.mu.Unlock()
	saved := b.read(b.self, noteFormer)
	if saved == nil {
		return codec.LogID{}, 0 // no released version has removed a group without that
	}
	last, since = lastEntry(saved[2], state.Removed.Vote.Leader), uint32(saved[1])
	if saved[0] != uint64(uint16(state.Removed.Lives)) { // a crash came before the next removal, and the log is still there
		last = lastOf(state)
	}
	return last, since
}

// lastOf returns the last entry of a log.
func lastOf(state *codec.LogState) codec.LogID {
	last := state.Base.ID
	for f := range state.All() {
		last = f.LastID()
	}
	return last
}
