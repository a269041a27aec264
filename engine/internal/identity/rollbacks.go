package identity

import "github.com/millrace/millrace/codec"

// A disk goes back with all its groups, but a peer proves that in only one of them. So the registry
// counts the rollbacks of the disk, and each group stores the count that it has handled. A group
// that is closed, or that the older copy lacks, finds the difference whenever it is opened.

// ownMetadata returns the metadata of the records that belong to no group.
func (r *Registry) ownMetadata() *Metadata { return &Metadata{registry: r, group: noGroup} }

// savedRollbacks returns the count in this metadata. mu must be held.
func (m *Metadata) savedRollbacks() uint64 {
	var stored rollbacksRecord
	m.read(m.registry.self, &stored)
	return stored.count
}

// CountRollback stores that this disk is an older copy, and wakes all groups. Only the first call
// in a process counts, since a disk can't go back while it is in use.
func (m *Metadata) CountRollback() { m.registry.countRollback(false) }

// countRollback counts again if the process was rewound together with its disk.
func (r *Registry) countRollback(rewound bool) {
	r.counting.Lock()
	defer r.counting.Unlock()
	if r.counted && !rewound {
		return
	}
	r.counted = true
	if rewound {
		r.rewinds.Add(1)
	}
	// The record is submitted before any group sees the count. If a crash left a group's count ahead
	// of the disk's, that group would miss the next rollback.
	count := r.rollbacks.Load() + 1
	r.ownMetadata().write(r.self, &rollbacksRecord{count}, ignored)
	r.rollbacks.Store(count)
	r.notify(r.self)
}

// Rewinds returns how often this process has learned that it was set back together with its disk.
func (m *Metadata) Rewinds() uint32 { return m.registry.rewinds.Load() }

// Rollbacks returns the count of this disk's rollbacks, and whether this group has yet to handle
// the last one.
func (m *Metadata) Rollbacks() (count uint64, pending bool) {
	count = m.registry.rollbacks.Load()
	return count, count != m.handled.Load()
}

// SaveHandled stores count, the number of rollbacks that this group has handled. Save its floor
// first.
func (m *Metadata) SaveHandled(count uint64) {
	m.handled.Store(count)
	m.write(m.registry.self, &rollbacksRecord{count}, ignored)
}

// SetGroups tells the registry of a host all groups in its log, including removed ones. Without
// this call, the process neither reports its highest group nor asks for those of its peers.
func (r *Registry) SetGroups(groups []codec.GroupID) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.knowsGroups = true
	for _, group := range groups {
		r.highestGroup = max(r.highestGroup, group)
	}
}

// HighestGroup returns the highest ID of any group that this disk may have had, if that is known.
func (m *Metadata) HighestGroup() (highest codec.GroupID, known bool) {
	r := m.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.highestGroup, r.knowsGroups
}

// highestGroupOf returns the group that a peer has reported since the last rollback. mu must be
// held.
func (r *Registry) highestGroupOf(id codec.NodeID) (highest codec.GroupID, known bool) {
	var stored highestGroupRecord
	found := r.ownMetadata().read(id, &stored)
	return codec.GroupID(stored.group), found && stored.rollbacks == r.rollbacks.Load()
}

// NeedsHighestGroup reports whether this host was rolled back, and a peer has not reported its
// highest group since. That includes members that have never connected, but no unknown peers.
func (m *Metadata) NeedsHighestGroup(id codec.NodeID) bool {
	r := m.registry
	if r.rollbacks.Load() == 0 {
		return false
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	_, known := r.highestGroupOf(id)
	_, member := m.members[id]
	return r.knowsGroups && !known && id != r.self && (member || !r.disk(id).IsZero())
}

// SaveHighestGroup stores the highest group that a peer has reported to this process, and wakes all
// groups. It keeps an earlier report, which proves more groups to be new.
func (m *Metadata) SaveHighestGroup(id codec.NodeID, highest codec.GroupID) {
	// The record belongs to the peer's disk. Unknown peers get none, so that they can't fill the
	// log.
	if r := m.registry; m.NeedsHighestGroup(id) && !m.Disk(id).IsZero() {
		r.ownMetadata().write(id, &highestGroupRecord{rollbacks: r.rollbacks.Load(), group: uint64(highest)}, ignored)
		r.notify(id)
	}
}

// IsNewTo reports whether a peer is known not to have had this group before the last rollback.
func (m *Metadata) IsNewTo(id codec.NodeID) bool {
	r := m.registry
	r.mu.Lock()
	defer r.mu.Unlock()
	if named := m.members[id]; !named.IsZero() && named != r.disk(id) {
		return false // the report came from another disk than the member's
	}
	highest, known := r.highestGroupOf(id)
	return known && m.group > highest
}
