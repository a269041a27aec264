package storage

import (
	"maps"
	"slices"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/host"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/internal/datadir"
)

// Group is one member's use of a [Storage], from its start to its end.
//
// Owner: the goroutine that starts the member, and then the one that closes it.
type Group struct {
	storage *Storage
	id      codec.GroupID
	// log is the member's view of the log. On a host, closing it ends only this member's use.
	log contract.Log
}

// Member is how the storage asks a running member for space. Its functions must not block, and
// return false once the member has ended.
type Member struct {
	Snapshots *snapshots.Group
	InRound   func(func()) bool          // runs a function in the next round
	Request   func(replica.Request) bool // leaves a request for the next round

	starting bool // see [Group.Register]
}

// Group begins a member's use of its files, which [Group.Close] ends. The group must not be open.
func (s *Storage) Group(id codec.GroupID) *Group {
	// If the group was removed earlier, a retry of that deletion would hit the new snapshots.
	s.stopDeleting(id)
	// Mark the group as in use, so that a full disk no longer treats it as closed.
	s.setMember(id, nil)
	g := &Group{storage: s, id: id, log: s.log}
	if s.cfg.OnlyGroup == 0 {
		g.log = host.NewLog(s.log)
	}
	return g
}

// List adds the group to a host's list, with the kind of its state machine; see [Group.WhenListed].
func (g *Group) List(sm contract.StateMachine) {
	_, keepsOwnState := sm.(contract.OnDisk)
	g.storage.list.Opening(g.id, keepsOwnState)
	// A simulation must be repeatable, so the list's goroutine may not outlive this call.
	if g.storage.cfg.Simulation.Manual {
		g.storage.list.Wait()
	}
}

// WhenListed calls start once the member may write to the log. A repair asks only the listed groups
// whether they can do without this node, so no other group may have data.
func (g *Group) WhenListed(start func()) { g.storage.list.WhenListed(g.id, start) }

// OpenLog opens the group's part of the log; see [contract.Log].
func (g *Group) OpenLog(flushed func(seq uint64, err error)) (contract.GroupLog, codec.LogState, error) {
	return g.log.Group(g.id, flushed)
}

// DeleteSnapshots durably deletes the group's snapshots, which must not be open.
func (g *Group) DeleteSnapshots() error { return g.storage.deleteSnapshots(g.id) }

// ConfigureSnapshots completes the configuration of the group's snapshots with their directory and
// its space.
func (g *Group) ConfigureSnapshots(c *snapshots.Config) {
	s := g.storage
	c.FS, c.Dir = s.snapshotPlace.FS, s.snapshotPlace.Dir
	c.Spares = forSnapshot{s}
	if c.LogRoom == nil {
		c.LogRoom = s.logRoom
	}
	// A host has locked a separate directory for all its groups. A lone member locks it itself.
	if s.cfg.SnapshotDir != "" && s.lock == nil {
		c.Lock = datadir.Lock
	}
}

// Register lets the storage ask the member to free space and to purge damaged entries.
//
// A member gives up no snapshot before it has picked one to start from, which can take minutes.
// Other groups write meanwhile, so until [Group.Started] a host also deletes its older snapshots as
// it does those of a closed group.
func (g *Group) Register(m Member) {
	m.starting = g.storage.cfg.OnlyGroup == 0
	g.storage.setMember(g.id, &m)
	g.storage.healKnown(g.id, &m)
}

// endStart marks the member as started. It now decides which snapshots to delete on a full disk.
func (g *Group) endStart() {
	if registered, _ := g.storage.member(g.id); registered != nil {
		// Other goroutines read the registered member without the lock, so it is replaced, not
		// changed.
		started := *registered
		started.starting = false
		g.storage.setMember(g.id, &started)
	}
}

// Close makes the member's writes durable, and ends its use of the storage. It closes a storage
// that has no other group.
func (g *Group) Close() error {
	defer g.storage.forgetMember(g.id)
	return g.log.Close()
}

func (s *Storage) setMember(id codec.GroupID, m *Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.members[id] = m
}

func (s *Storage) forgetMember(id codec.GroupID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	delete(s.members, id)
}

// member returns the member of a group, nil if it can't be asked, and the number of groups in use.
func (s *Storage) member(id codec.GroupID) (m *Member, groups int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.members[id], len(s.members)
}

// registered returns the members that can be asked, in the order of their groups.
func (s *Storage) registered() (all []*Member) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(s.members)) {
		if m := s.members[id]; m != nil {
			all = append(all, m)
		}
	}
	return all
}

// whileClosed implements [space.Closed].WhileClosed. It holds the lock while free deletes one file.
func (s *Storage) whileClosed(id codec.GroupID, free func() bool) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if _, inUse := s.members[id]; inUse {
		return false
	}
	return free()
}
