package simulation

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/replica"
	"github.com/millrace/millrace/internal/session"
)

// daybreak is the time of day when a run begins, in milliseconds since 1970: eight o'clock.
const daybreak = 1_800_000_000_000

// Amounts by which wall clocks are wrong, in milliseconds.
const (
	hour   = 3600 * 1000
	month  = 30 * 24 * hour
	decade = 120 * month
	// leapMin is more than clocks drift apart during a run, and less than any of their faults.
	leapMin = hour / 2
)

// clockFault is what happens to the wall clocks of a run. In every run, they also differ by
// seconds.
type clockFault uint8

const (
	clocksRight     clockFault = iota
	clockYearsAhead            // most nodes start with a wrong date, once the log has a time
	clockJumps                 // the clocks of some leaders jump an hour ahead
	clockBehind                // some nodes start an hour or a month behind
	clocksOutage               // a month passes while all nodes are down
	clockOneAhead              // one node is a month ahead in most of its lives

	clockFaultEnd
)

// entryTimes is the state of a group's wall clocks, and of the checks for the time of its entries.
type entryTimes struct {
	nodes map[codec.NodeID]*nodeTime

	newest int64 // latest time that any leader has written
	// firsts has the first entry with a time of each leader, until one is known to be applied.
	firsts []codec.LogID

	jumped  map[codec.NodeID]bool // nodes whose clocks have ever jumped
	outages int64
	// awaited says that no time was written since the last outage.
	awaited bool
}

// nodeTime is the part of [entryTimes] for one life of a node.
type nodeTime struct {
	asked     bool  // it has the setting EntryTime
	offset    int64 // of its wall clock
	everWrote bool  // it has written a time

	// The fields below describe its newest leadership.
	leader         codec.LeaderID
	electedAt      consensus.Instant
	inherited      int64 // the time that it had applied then
	wrote, ticked  bool
	timeAt, tickAt consensus.Instant
	// roundAt is when its last round was. It may wait for the voters' clocks for an election
	// timeout after doubtsFrom, its election or the end of a long pause. It owes no tick until
	// waitsTo.
	roundAt, doubtsFrom, waitsTo consensus.Instant
}

func (s *run) clockFault() clockFault {
	if s.trial != nil {
		return clocksRight
	}
	return clockFault(mix(s.seed, 0x71e) % uint64(clockFaultEnd))
}

// lot returns a number that is fixed for a life of the node.
func (n *node) lot(purpose uint64) uint64 {
	return mix(mix(mix(n.s.seed, purpose), uint64(n.id)), uint64(n.life))
}

// beginTime sets the wall clock for a new life, and returns the node's setting of EntryTime. In
// half of the runs with a time, nodes differ in that setting.
func (n *node) beginTime() (entryTime bool) {
	s, t := n.s, &n.s.check.times
	own := &nodeTime{}
	if t.nodes == nil {
		t.nodes, t.jumped = map[codec.NodeID]*nodeTime{}, map[codec.NodeID]bool{}
	}
	t.nodes[n.id] = own
	hasTime, chosen := !s.check.time.IsZero(), n.lot(1)%3 == 0
	alone := !slices.ContainsFunc(s.nodes, func(o *node) bool { return o != n && o.up })
	switch fault := s.clockFault(); {
	case fault == clockYearsAhead && hasTime && !chosen:
		own.offset = decade
	case fault == clockOneAhead && uint64(n.id) == 1+mix(s.seed, 0x720)%3 && !chosen:
		own.offset = month
	case fault == clockBehind && chosen:
		own.offset = []int64{-hour, -month}[n.lot(2)%2]
	case fault == clocksOutage && hasTime && alone && t.outages < 3:
		t.outages++
		t.awaited = true
	}
	uniform := s.trial != nil || mix(s.seed, 0x71f)%2 == 0
	own.asked = s.shape.tick > 0 && (uniform || n.lot(3)%2 == 0)
	return own.asked
}

// timeOfDay returns the true time, in milliseconds since 1970.
func (s *run) timeOfDay() int64 {
	return daybreak + s.now/int64(time.Millisecond) + s.check.times.outages*month
}

// wallClock returns the time of day on a node, in milliseconds since 1970. Clocks differ by
// seconds, and are set while a host is down.
func (n *node) wallClock() int64 {
	t := &n.s.check.times
	skew := int64(mix(uint64(n.host.id), uint64(n.host.life)) % 6000)
	if n.s.trial != nil {
		skew = 0 // for a history that is easy to read
	}
	running := (int64(n.clock.local(n.s.now)) + n.clock.since) / int64(time.Millisecond)
	return daybreak + running + t.outages*month + skew + t.nodes[n.id].offset
}

// leadership returns the state of a node that leads under this ID, and notes its pauses.
func (t *entryTimes) leadership(n *node, leader codec.LeaderID) *nodeTime {
	own := t.nodes[n.id]
	if own.leader != leader {
		*own = nodeTime{
			asked: own.asked, offset: own.offset, everWrote: own.everWrote,
			leader: leader, electedAt: n.now, inherited: int64(n.applier.Time()),
			roundAt: n.now, doubtsFrom: n.now,
		}
	}
	if paused := time.Duration(n.now-own.roundAt) > replica.ClockLeadMax; paused {
		own.inherited, own.doubtsFrom, own.waitsTo = 0, n.now, 0
	}
	own.roundAt = n.now
	return own
}

// timed checks that time has not gone back since the entry before, on the first node that applies
// an entry. On the others it must be the same, since the state depends on it.
func (k *checker) timed(n *node, e *codec.Entry) {
	h := k.historyOf(n)
	if n.fromEarlierCluster || e.ID.Index <= h.timedTo {
		return
	}
	if e.Time.Before(h.time) {
		k.s.violate("entry %v has time %v, and one before it %v", e.ID, e.Time, h.time)
	}
	if h.timedFrom == 0 && !e.Time.IsZero() {
		h.timedFrom = e.ID.Index
	}
	h.timedTo, h.time = e.ID.Index, e.Time
}

// checkTimeKept checks after a round that a node has not lost the time, for example in a snapshot.
func (k *checker) checkTimeKept(n *node) {
	from := k.historyOf(n).timedFrom
	if from != 0 && !n.witness && n.appliedTo() >= from && n.applier.Time() == 0 && !k.hasOnlyImport(n) {
		k.s.violate("node %d has no time at index %d, although entry %d had one", n.id, n.appliedTo(), from)
	}
}

// checkTimeOfFrame checks a frame that a leader has just made: the time in it, or the time before
// it.
func (k *checker) checkTimeOfFrame(n *node, f codec.Frame) {
	meta := f.Meta()
	if k.s.shape.tick == 0 || !k.isNew(n, meta.LastID()) || !meta.Kind.Commands() {
		return
	}
	own := k.times.leadership(n, meta.Leader)
	if meta.Kind == codec.EntrySession {
		entries, err := f.AppendEntries(nil)
		if err != nil {
			return // reported by the caller
		}
		e, err := session.ReadEntry(entries[len(entries)-1].Data)
		if err == nil && e.Op == session.OpRecord {
			return
		}
		if err == nil && e.Session == session.Clock {
			k.checkWrittenTime(n, own, int64(e.Answered))
			k.noteWrittenTime(n, own, meta.LastID(), &e)
			return
		}
	}
	fresh := own.wrote && n.now <= own.timeAt.Add(time.Millisecond)
	// Config.EntryTime names this limit: without the setting, only its lost snapshot could tell the
	// leader of the time.
	cantKnow := !own.asked && n.applier.Time() == 0 && n.appliedTo() < n.status.Purged.Index
	if !fresh && !cantKnow && slices.ContainsFunc(k.times.firsts, n.ghost.mem.holds) {
		k.s.violate("node %d proposes %v with an old time: its log has a time, and it has not just written one", n.id, meta.LastID())
	}
}

// isNew reports whether a node that writes an entry has just made it. A restored leader may use a
// log id again.
func (k *checker) isNew(n *node, id codec.LogID) bool {
	_, known := k.pasts[id]
	return id.Leader.Node == n.id && (!known || n.core.Leads())
}

// checkWrittenTime checks a time that a leader writes against the true time.
func (k *checker) checkWrittenTime(n *node, own *nodeTime, millis int64) {
	s, t := k.s, &k.times
	if !own.everWrote && n.applier.Time() == 0 && slices.ContainsFunc(t.firsts, n.ghost.mem.holds) {
		s.violate("node %d writes a time without knowing the one in its log", n.id)
	}
	m := n.core.Membership()
	onlyVoter := !slices.ContainsFunc(m.Nodes, func(o codec.Node) bool { return o.ID != n.id && m.IsVoter(o.ID) })
	unanswered := n.now >= own.doubtsFrom.Add(s.shape.timeout)
	mayLeap := false
	switch s.clockFault() {
	case clockJumps:
		mayLeap = onlyVoter || len(t.jumped) > 1
	case clockYearsAhead: // restored disks may have lost the first time
		mayLeap = len(k.histories) > 1 && n.applier.Time() == 0
	case clockOneAhead:
		mayLeap = onlyVoter || (unanswered && n.applier.Time() == 0)
	}
	if leap := millis - max(s.timeOfDay(), t.newest); leap >= leapMin && !mayLeap {
		s.violate("node %d makes the time leap by %d ms on the word of its clock", n.id, leap)
	}
	if lag := s.timeOfDay() - millis; t.awaited && lag >= leapMin && !unanswered {
		s.violate("after an outage, node %d writes a time that is %d ms behind all clocks", n.id, lag)
	}
	led := time.Duration(n.now - own.electedAt).Milliseconds()
	if own.inherited != 0 && millis < own.inherited+led/2-1 {
		s.violate("node %d has led for %d ms, and advanced the time by %d ms", n.id, led, millis-own.inherited)
	}
}

func (k *checker) noteWrittenTime(n *node, own *nodeTime, id codec.LogID, e *session.Entry) {
	t := &k.times
	if !own.wrote && k.time.IsZero() {
		t.firsts = append(t.firsts, id)
	}
	t.newest, t.awaited = max(t.newest, int64(e.Answered)), false
	own.wrote, own.everWrote, own.timeAt = true, true, n.now
	if e.IsTick() {
		own.ticked, own.tickAt = true, n.now
	}
	if k.s.clockFault() == clockJumps && n.lot(1)%3 == 0 {
		own.offset, t.jumped[n.id] = hour, true
	}
}

// forget is called when a restored leader writes another entry under a log id, which then no longer
// stands for a time.
func (t *entryTimes) forget(id codec.LogID) {
	t.firsts = slices.DeleteFunc(t.firsts, func(first codec.LogID) bool { return first == id })
}

// checkTicks checks after a round that a leader with nothing left to do owes no tick.
func (k *checker) checkTicks(n *node) {
	interval := k.s.shape.tick
	if interval == 0 {
		return
	}
	if !n.leads() {
		k.times.nodes[n.id].leader = codec.LeaderID{}
		return
	}
	own := k.times.leadership(n, n.status.Vote.Leader)
	if hasVerdict(n) {
		// It writes no time meanwhile, but its last tick still counts afterwards.
		own.waitsTo = 0
		return
	}
	busy := n.due || n.work.Deadline <= n.now || n.status.Blocked
	knowsTime := own.wrote || n.status.Established && n.appliedTo() == n.out.Commit && n.applier.Time() != 0
	if knowsTime && !busy && own.waitsTo == 0 {
		own.waitsTo = n.now.Add(k.s.shape.timeout)
	}
	mayWait := n.now < own.waitsTo && (!own.wrote || own.timeAt < own.doubtsFrom)
	if knowsTime && !busy && !mayWait && (!own.ticked || n.work.Deadline > own.tickAt.Add(interval)) {
		k.s.violate("node %d leads, and will not write a tick within %v of the last one", n.id, interval)
	}
}
