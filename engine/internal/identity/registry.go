package identity

import (
	"cmp"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

const (
	// savedMax bounds the nodes that are saved while a group has no membership. Members are always
	// saved.
	savedMax = codec.MembershipNodesMax + 64
	// UnknownPeersMax bounds the other nodes that are remembered, in memory only, since anyone who
	// reaches a node's port can invent IDs. All members of a cluster may be new to a node that lags
	// behind, and as many may have left before them.
	UnknownPeersMax = 2 * codec.MembershipNodesMax
)

// Registry binds node IDs to data directories (rule 1) for all groups of a process, since they
// share its connections. Each group has its own [Metadata].
type Registry struct {
	self   codec.NodeID
	log    Log
	table  table
	locate Locator // nil if unknown

	// rollbacks counts the processes that were told that this disk was rolled back. Every round
	// reads it.
	rollbacks atomic.Uint64
	// rewinds counts those that also took this process's memory back.
	rewinds atomic.Uint32
	// counting orders the writes of rollbacks, and guards counted, which is set by the first.
	counting sync.Mutex
	counted  bool
	// epochWrites orders the writes of the disk's epoch, and guards the newest number among them.
	epochWrites  sync.Mutex
	epochWritten uint32

	// mu guards the fields below, and those of each Metadata. There is no single owner because
	// transports ask from their own goroutines and need the answer at once.
	mu            sync.Mutex
	groupMetadata []*Metadata                        // of the open groups, by group
	nodes         map[codec.NodeID]*node             // including this one
	lastSeen      map[codec.NodeID]codec.Incarnation // the incarnation with which each member last tried to connect
	locations     map[codec.NodeID]place             // where to look for members; see locations.go
	records       map[key]value                      // see v1.go
	// highestGroup is the highest group that was opened, or is in the log if knowsGroups is set.
	highestGroup codec.GroupID
	knowsGroups  bool
	epoch        diskEpoch
}

// node is another node that has connected.
type node struct {
	disk    codec.Incarnation
	saved   bool // the incarnation was submitted to the log, or is about to be
	durable bool // the log has reported it as durable
}

// Log is the part of a node's log that stores incarnations.
type Log interface {
	Incarnation() codec.Incarnation
	Peers() map[codec.NodeID]codec.Incarnation
	RememberPeer(id codec.NodeID, incarnation codec.Incarnation, done func(error))
}

// NewRegistry returns the registry of a process, with what its log has saved.
func NewRegistry(self codec.NodeID, log Log) *Registry {
	r := &Registry{
		self: self, log: log, table: table{log},
		nodes: map[codec.NodeID]*node{}, lastSeen: map[codec.NodeID]codec.Incarnation{},
	}
	saved := loaded{self: log.Incarnation()}
	maps.Copy(saved, log.Peers())
	r.takeRecords(saved)
	r.takeLocations(saved)
	for id, disk := range saved {
		r.nodes[id] = &node{disk: disk, saved: true, durable: true}
	}
	r.rollbacks.Store(r.ownMetadata().savedRollbacks())
	r.openDiskEpoch()
	return r
}

// HasPeers reports whether another node has ever connected.
func (r *Registry) HasPeers() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	_, hasSelf := r.nodes[r.self]
	return len(r.nodes) > 1 || (len(r.nodes) == 1 && !hasSelf)
}

// Verify reports whether a connection from a node with this incarnation is acceptable. It is if one
// group accepts it; the others then ignore the node's packets.
func (r *Registry) Verify(id codec.NodeID, disk codec.Incarnation) error {
	if id == r.self {
		return fmt.Errorf("peer claims to be node %d, which is this node", id)
	}
	if id == 0 || disk.IsZero() {
		return errors.New("peer without a node ID or incarnation")
	}
	r.mu.Lock()
	news, err := r.connect(id, disk)
	save := news && r.nodes[id].saved
	r.mu.Unlock()
	if save {
		r.save(id)
	} else if news {
		r.notify(id)
	}
	return err
}

// connect checks a node's data directory, and reports whether that is new here. mu must be held.
//
// All groups use the same connections, so the process accepts only one data directory of a node.
// That is the one that a membership names, unless another group already counts the messages of a
// different one.
func (r *Registry) connect(id codec.NodeID, disk codec.Incarnation) (news bool, err error) {
	known, use := r.nodes[id], r.useOf(id, disk)
	if use.member {
		r.lastSeen[id] = disk
	}
	want := disk
	switch {
	case known != nil && (use.counted || use.named.IsZero()):
		want = known.disk
	case !use.named.IsZero():
		want = use.named
	}
	if want != disk {
		return false, &contract.IncarnationError{Node: id, Seen: want, Got: disk}
	}
	save := use.member || (use.founding && r.numSaved() < savedMax)
	if known != nil && known.disk == disk && (known.saved || !save) {
		return false, nil
	}
	if !save && len(r.nodes)-r.numSaved() >= UnknownPeersMax {
		maps.DeleteFunc(r.nodes, func(_ codec.NodeID, n *node) bool { return !n.saved })
	}
	if known != nil && known.disk != disk {
		delete(r.locations, id)
	}
	r.nodes[id] = &node{disk: disk, saved: save}
	return true, nil
}

// use says what a node ID means to the open groups.
type use struct {
	// member says that the node is in a membership, and founding that a group has none yet.
	member, founding bool
	// counted says that a group counts the messages of the data directory that is known for the
	// node.
	counted bool
	// named is the incarnation that a membership has for the node, zero for none.
	named codec.Incarnation
}

// useOf asks all groups about a node that connects from a disk. If their memberships differ, it
// prefers that disk. mu must be held.
func (r *Registry) useOf(id codec.NodeID, disk codec.Incarnation) (u use) {
	known := r.nodes[id]
	for _, m := range r.groupMetadata {
		named, member := m.members[id]
		u.member = u.member || member
		u.founding = u.founding || m.members == nil
		if known != nil && member && (named.IsZero() || named == known.disk) {
			u.counted = true
		}
		if !named.IsZero() && u.named != disk {
			u.named = named
		}
	}
	return u
}

// numSaved returns the number of nodes whose incarnation is persisted. mu must be held.
func (r *Registry) numSaved() (count int) {
	for _, n := range r.nodes {
		if n.saved {
			count++
		}
	}
	return count
}

// save makes the data directory of a node durable.
func (r *Registry) save(id codec.NodeID) {
	r.mu.Lock()
	n := r.nodes[id]
	r.mu.Unlock()
	r.log.RememberPeer(id, n.disk, func(err error) {
		if err != nil {
			return
		}
		r.mu.Lock()
		n.durable = true // has no effect if the node has another one by now
		r.mu.Unlock()
		r.notify(id)
	})
}

// notify makes all groups check whether they trust a node now.
func (r *Registry) notify(id codec.NodeID) {
	r.mu.Lock()
	groupMetadata := slices.Clone(r.groupMetadata)
	r.mu.Unlock()
	for _, m := range groupMetadata {
		m.changed(id)
	}
}

// Knows reports whether a node is known by this incarnation.
func (r *Registry) Knows(id codec.NodeID, disk codec.Incarnation) bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	n := r.nodes[id]
	return (n != nil && n.saved && n.disk == disk) || slices.ContainsFunc(r.groupMetadata, func(m *Metadata) bool { return m.members[id] == disk })
}

// disk returns the saved incarnation of a node, which may be this one. mu must be held.
func (r *Registry) disk(id codec.NodeID) codec.Incarnation {
	if n := r.nodes[id]; n != nil && n.saved {
		return n.disk
	}
	return codec.Incarnation{}
}

// find returns the position of a group's metadata, or where it would be. mu must be held.
func (r *Registry) find(group codec.GroupID) (int, bool) {
	return slices.BinarySearchFunc(r.groupMetadata, group, func(m *Metadata, group codec.GroupID) int { return cmp.Compare(m.group, group) })
}
