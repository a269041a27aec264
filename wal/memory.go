package wal

import (
	"crypto/rand"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
)

// Memory is a log without files, for nodes that keep their state in memory. Writes count as durable
// when Submit returns. [Memory.Close] discards everything, [MemoryGroup.Close] nothing.
//
// Owner: none; mu guards the peers and groups, which connections and loops access at any time.
type Memory struct {
	incarnation codec.Incarnation
	mu          sync.Mutex
	peers       map[codec.NodeID]codec.Incarnation
	groups      map[codec.GroupID]*memoryState
	closed      bool
}

// memoryState is the log of a group, which outlives its [MemoryGroup].
//
// Owner: the group's loop while the group is open; otherwise Memory.mu. That always guards open.
type memoryState struct {
	held    recent
	base    codec.LogBase
	commit  codec.Index
	open    bool
	written atomic.Bool // the group has voted or has a log
	removed atomic.Bool // the group was removed before
}

// NewMemory returns an empty log with a random incarnation.
func NewMemory() *Memory {
	m := &Memory{peers: map[codec.NodeID]codec.Incarnation{}, groups: map[codec.GroupID]*memoryState{}}
	rand.Read(m.incarnation[:]) // never returns an error
	return m
}

// Incarnation returns the random ID of this log.
func (m *Memory) Incarnation() codec.Incarnation { return m.incarnation }

// Peers returns the recorded incarnation of each peer.
func (m *Memory) Peers() map[codec.NodeID]codec.Incarnation {
	m.mu.Lock()
	defer m.mu.Unlock()
	return maps.Clone(m.peers)
}

// RememberPeer records the incarnation of a peer and calls done before it returns. Errors:
// [ErrClosed].
func (m *Memory) RememberPeer(id codec.NodeID, incarnation codec.Incarnation, done func(error)) {
	m.mu.Lock()
	var err error
	if m.closed {
		err = fmt.Errorf("wal: peer %d: %w", id, ErrClosed)
	} else {
		m.peers[id] = incarnation
	}
	m.mu.Unlock()
	done(err)
}

// Group opens the log of a group, which is empty unless the group was open before. Errors:
// [ErrGroupOpen], [ErrClosed], and [codec.ErrCorrupt] if the log was truncated within a frame that
// does not decompress.
func (m *Memory) Group(id codec.GroupID, flushed func(seq uint64, err error)) (*MemoryGroup, codec.LogState, error) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.groups[id]
	switch {
	case m.closed:
		return nil, codec.LogState{}, fmt.Errorf("wal: group %d: %w", id, ErrClosed)
	case s == nil:
		s = &memoryState{}
		m.groups[id] = s
	case s.open:
		return nil, codec.LogState{}, fmt.Errorf("wal: group %d: %w", id, ErrGroupOpen)
	}
	state, err := s.state()
	if err != nil {
		return nil, codec.LogState{}, fmt.Errorf("wal: group %d: %w", id, err)
	}
	s.open, s.held.ended = true, ""
	return &MemoryGroup{log: m, id: id, flushed: flushed, memoryState: s}, state, nil
}

// state returns the state of the group when it is opened.
func (s *memoryState) state() (codec.LogState, error) {
	state := codec.LogState{Vote: s.held.vote, Base: s.base, Commit: s.commit}
	if removed := s.held.removed; removed.Lives > 0 {
		state.Removed = &removed
	}
	for i := range s.held.frames.Len() {
		held := s.held.frames.At(i)
		if held.frame.IsZero() {
			return state, fmt.Errorf("the frame at index %d could not be truncated: %w", held.first, codec.ErrCorrupt)
		}
		meta := held.frame.Meta()
		state.Frames, state.Checksums = append(state.Frames, meta), append(state.Checksums, held.frame.Checksum())
		if meta.Kind == codec.EntryMembership {
			m, err := readMembership(held.frame)
			if err != nil {
				return state, err
			}
			state.Memberships = append(state.Memberships, m)
		}
	}
	return state, nil
}

// Groups returns the groups of which the log contains anything, in ascending order. It includes the
// removed ones.
func (m *Memory) Groups() []codec.GroupID {
	return m.groupsWhere(func(s *memoryState) bool { return s.removed.Load() || s.written.Load() })
}

// GroupsRemoved returns the groups that were removed and not written to since, in ascending order.
func (m *Memory) GroupsRemoved() []codec.GroupID {
	return m.groupsWhere(func(s *memoryState) bool { return s.removed.Load() && !s.written.Load() })
}

// HasGroup is like [Log.HasGroup].
func (m *Memory) HasGroup(id codec.GroupID) (has, removed bool) {
	m.mu.Lock()
	defer m.mu.Unlock()
	s := m.groups[id]
	if s == nil {
		return false, false
	}
	written := s.written.Load()
	removed = s.removed.Load() && !written
	return removed || written, removed
}

func (m *Memory) groupsWhere(is func(*memoryState) bool) (ids []codec.GroupID) {
	m.mu.Lock()
	defer m.mu.Unlock()
	for _, id := range slices.Sorted(maps.Keys(m.groups)) {
		if is(m.groups[id]) {
			ids = append(ids, id)
		}
	}
	return ids
}

// Close closes the log. Later calls of Group and RememberPeer fail.
func (m *Memory) Close() error {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.closed = true
	return nil
}

// MemoryGroup is the log of one group within a [Memory].
//
// Owner: the group's loop.
type MemoryGroup struct {
	log     *Memory
	id      codec.GroupID
	flushed func(seq uint64, err error)
	lastSeq uint64
	*memoryState
}

// Submit applies a write and reports it as flushed before it returns. A write that does not fit the
// group's log panics.
func (g *MemoryGroup) Submit(w *codec.LogWrite) {
	meta := checkWrite(g.id, &g.held, g.lastSeq, w)
	if w.Purge != nil {
		f, _ := g.held.frame(w.Purge.ID.Index)
		checkPurge(g.id, w, meta, f.Meta())
	}
	// A frame that can't be cut, because its body does not decompress, is dropped. Reading it
	// fails.
	_ = g.held.apply(w, meta, 0)
	g.keep(w)
	if w.Seq != 0 {
		g.lastSeq = w.Seq
		g.flushed(w.Seq, nil)
	}
}

// keep saves the parts of a write that only the next opening of the group needs.
func (s *memoryState) keep(w *codec.LogWrite) {
	s.commit = max(s.commit, w.Commit)
	if w.Jump != nil {
		s.base = *w.Jump
	}
	if w.Purge != nil {
		s.base = *w.Purge
	}
	if !s.written.Load() && (w.HasVote || w.Jump != nil || !w.Frame.IsZero()) {
		s.written.Store(true)
	}
	if w.Remove {
		s.base, s.commit = codec.LogBase{}, 0
		s.removed.Store(true)
		s.written.Store(false)
	}
}

// Close ends this use of the group's log. [Memory.Group] can then open the group again.
func (g *MemoryGroup) Close() error {
	g.log.mu.Lock()
	defer g.log.mu.Unlock()
	g.open = false
	g.memoryState = &memoryState{held: recent{ended: endedByClose}}
	return nil
}

// Frame returns the frame that contains an entry.
func (g *MemoryGroup) Frame(i codec.Index) (codec.Frame, bool) {
	return g.held.frame(i)
}

// ReadFrame calls done with the frame that contains an entry, or [ErrNotHeld], before it returns.
// After [MemoryGroup.Close] the error is [ErrClosed].
func (g *MemoryGroup) ReadFrame(i codec.Index, done func(codec.Frame, error)) {
	f, ok := g.Frame(i)
	if !ok {
		done(f, g.held.notHeld(g.id, i))
		return
	}
	done(f, nil)
}
