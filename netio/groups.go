package netio

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// groupQueues divides a stream's queue among the Raft groups that send on it, if
// [codec.Link].GroupDown is set. A group may have as much in the queue as is still free, so there
// is room for others beside a busy one. Beyond that, only the group's own packets are refused.
//
// Owner: the stream, whose lock guards the fields.
type groupQueues struct {
	// queued has the bytes of each group in the queue. It is nil as long as they fit, whichever
	// group they belong to.
	queued  map[codec.GroupID]int
	takes   uint64 // how often the queue was emptied
	refused map[codec.GroupID]refusal
}

// refusal is the state of a group from its first refused packet until GroupDown was called.
type refusal struct {
	sent    uint64 // value of takes at which everything that was queued before is written
	telling bool   // GroupDown is being called, and no packet was refused since
}

// fits reports whether a packet may be queued. The lock is held.
func (s *stream) fits(group codec.GroupID, size int) bool {
	free := s.t.cfg.LaneBytesMax - s.queued - s.unsent
	if !s.sharesQueue() {
		return size <= free
	}
	// The packet would fit even if the whole queue belonged to its group, so there is no need to
	// count by group yet.
	if s.queued+size <= free {
		return true
	}
	g := &s.groups
	if g.queued == nil {
		g.queued = map[codec.GroupID]int{}
		for i := range s.queue {
			g.queued[s.queue[i].Message.Group] += wireSize(&s.queue[i])
		}
	}
	// A group with nothing in the queue may always add one packet, however little is free.
	own := g.queued[group]
	return own == 0 || own+size <= free
}

func (s *stream) sharesQueue() bool { return s.t.link.GroupDown != nil }

// refuseGroup counts a refused packet of one group. The lock is held.
func (s *stream) refuseGroup(cause Cause, group codec.GroupID) {
	s.t.counters.count(cause, 1)
	g := &s.groups
	r, again := g.refused[group]
	if !again {
		// The next take removes the group's earlier packets from the queue. The writer takes a
		// second time only after it has written them.
		r.sent = g.takes + 2
	}
	r.telling = false
	if g.refused == nil {
		g.refused = map[codec.GroupID]refusal{}
	}
	g.refused[group] = r
	s.signal()
}

// noteTaken notes that the writer has emptied the queue. The lock is held.
func (s *stream) noteTaken() {
	s.groups.takes++
	s.groups.queued = nil
	if len(s.groups.refused) > 0 {
		s.signal()
	}
}

// tellGroups calls GroupDown for the groups that were refused packets and have none left in the
// stream. It returns when to look again, 0 if the next signal is enough. Calls are at least
// BackoffMin apart; *told is the time of the last ones.
func (s *stream) tellGroups(told *time.Time) (again time.Duration) {
	groups, again := s.beginTelling(*told)
	if len(groups) == 0 {
		return again
	}
	for _, group := range groups {
		s.groupDown(group)
	}
	*told = time.Now()
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, group := range groups {
		// A group that lost another packet during the call stays refused, and is told again.
		if s.groups.refused[group].telling {
			delete(s.groups.refused, group)
		}
	}
	if len(s.groups.refused) == 0 {
		return 0
	}
	return s.t.cfg.BackoffMin
}

// beginTelling returns the groups for which GroupDown is due, and marks them as being told. If it
// is too early for that, it returns how long to wait.
func (s *stream) beginTelling(told time.Time) (groups []codec.GroupID, again time.Duration) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.conn == nil || s.refusing || len(s.groups.refused) == 0 {
		return nil, 0
	}
	if early := s.t.cfg.BackoffMin - time.Since(told); early > 0 {
		return nil, early
	}
	for group, r := range s.groups.refused {
		if allWritten := !s.writing || s.groups.takes >= r.sent; allWritten {
			r.telling = true
			s.groups.refused[group] = r
			groups = append(groups, group)
		}
	}
	return groups, 0
}

func (s *stream) groupDown(group codec.GroupID) {
	defer s.t.contain("GroupDown", func() {})
	s.t.link.GroupDown(s.peer, s.id, group)
}
