package simulation

import (
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/snapshots"
	"github.com/millrace/millrace/pipeline"
)

// Some runs end with more writes than the cluster can take. Their limits in bytes are high, as
// those of real nodes are, so only admission by time keeps the backlog short.

const (
	overloadEvery = 20 // seeds

	// capacity is the number of entries per second that a slow state machine applies, or a slow
	// link carries.
	capacity      = 200
	overloadBytes = 1000 // of each entry
	linkRate      = capacity * (overloadBytes + 2*codec.MessageHeaderSize)
	// deadline is how long clients wait for an answer.
	deadline = time.Second
	// arrivalGap is the time between two groups of clients.
	arrivalGap = 20 * time.Millisecond
	// logEntriesMax bounds every log beside a slow peer, after a snapshot every
	// overloadSnapshotEvery entries. Without a bound, a log would reach twice as much.
	overloadSnapshotEvery = 100
	logEntriesMax         = 900
)

// prepareForOverload gives the cluster a capacity that only its slow part limits.
func (h *shape) prepareForOverload() {
	h.overloads = true
	h.unappliedBytes, h.forwardBytes, h.receiveBytes = 8<<20, 1<<20, 8<<20
	h.windowBytes, h.windowFrames, h.batch, h.data = 256<<10, 64, 24, 400
	h.segmentBytes, h.compression, h.sendRate = 256<<10, codec.CompressionNone, -1
	h.timeout, h.heartbeat, h.diskStall = 300*time.Millisecond, 50*time.Millisecond, 0
	h.delay, h.flush = min(h.delay, time.Millisecond), min(h.flush, time.Millisecond)
	h.beside, h.snapshotEvery, h.events = h.flush/4, overloadSnapshotEvery, min(h.events, 5000)
}

// crowd is clients that arrive at a fixed rate, whatever happens to the others.
type crowd struct {
	s        *run
	at       *node // it forwards their writes unless it leads
	attempts int
	over     bool
	// answered counts the writes that succeeded before their deadline, and failed the attempts that
	// did not.
	answered, failed int
}

func (s *run) startCrowd(at *node, perSecond, attempts int) *crowd {
	c := &crowd{s: s, at: at, attempts: attempts}
	var arrive func()
	arrive = func() {
		for range perSecond / int(time.Second/arrivalGap) {
			c.write(1)
		}
		s.after(arrivalGap, func() {
			if !c.over {
				arrive()
			}
		})
	}
	arrive()
	return c
}

func (c *crowd) write(attempt int) {
	s, n, w := c.s, c.at, &c.s.workload
	ended := false
	end := func(ok bool) {
		switch {
		case ended:
		case ok:
			c.answered++
		default:
			c.failed++
			if attempt < c.attempts && !c.over {
				s.after(0, func() { c.write(attempt + 1) })
			}
		}
		ended = true
	}
	number := w.add(op{size: overloadBytes, sent: !n.leads()})
	answer := func(r contract.Result, err error) {
		w.answered(n, number, r, err)
		s.tracef("a write at node %d ends with %v", n.id, err)
		end(err == nil)
	}
	p := &pipeline.Proposal{Data: w.data(number)}
	s.after(deadline, func() { end(false) })
	if !n.leads() {
		w.forwardUntil(n, p, deadline, answer)
	} else if err := w.submitUntil(n, p, deadline, answer); err != nil {
		answer(contract.Result{}, err)
	}
	n.wake()
}

// rate returns the answers per second in the next d.
func (c *crowd) rate(d time.Duration) int {
	before := c.answered
	c.s.pass(d)
	return (c.answered - before) * int(time.Second) / int(d)
}

func (s *run) pass(d time.Duration) { s.within(d, func() bool { return false }) }

// overload runs one of the cases in a healthy cluster. Another leader would start with an empty
// window and refuse what waits, so a case counts only if the leader stays.
func (s *run) overload() {
	if !s.shape.overloads || s.over() {
		return
	}
	s.pass(11 * time.Second) // the leader forgets how fast the cluster was
	s.await("equal logs before an overload", s.settled)
	if s.over() {
		return
	}
	l := s.leader()
	var followers []*node
	for _, n := range s.nodes {
		if n != l && s.member(n) && !n.witness {
			followers = append(followers, n)
		}
	}
	vote, problem := l.status.Vote, ""
	// A follower's acknowledgements wait behind what it forwards. If the quorum needs them, less
	// gets through.
	spare := slices.IndexFunc(followers, func(n *node) bool { return s.writesWithout(l, n) })
	switch which := s.seed / overloadEvery % 6; {
	case which == 0:
		problem = s.recoverFromStall(s.entrance(l, followers))
	case which == 5 && spare >= 0:
		s.net.link(followers[spare].id, l.id).rate = linkRate
		problem = s.exceedCapacity(followers[spare])
	case which == 1 || which == 5 || len(followers) == 0:
		s.slowDown(l, followers)
		at := s.entrance(l, followers)
		// Likewise, its entries wait behind the leader's refusals; see "Known limits" in
		// docs/overload.md.
		if s.net.link(l.id, at.id).rate > 0 && !s.writesWithout(l, at) {
			at = l
		}
		problem = s.exceedCapacity(at)
	case which == 2:
		s.slowDown(l, followers)
		problem = s.writeBesideBulk(l)
	default:
		problem = s.outpace(l, followers[s.workload.rng.IntN(len(followers))], which == 3)
	}
	if s.counts[CountOverloads]++; problem != "" && l.leads() && l.status.Vote == vote {
		s.violate("%s", problem)
	}
	for _, n := range s.nodes {
		s.net.link(l.id, n.id).rate, s.net.link(n.id, l.id).rate = 0, 0
		n.free()
	}
	s.await("equal states after an overload", s.settled)
	s.finally()
}

// writesWithout reports whether a leader can commit without a peer. A restored node that waits for
// the report of a lost voter is no help.
func (s *run) writesWithout(l, peer *node) bool {
	return writes(s.check.seen[l.id].member, func(id codec.NodeID) bool {
		n := s.node(id)
		return n != peer && s.member(n) && (!n.up || len(n.member.Unreported()) == 0)
	})
}

// entrance returns the node at which clients write: the leader, or a follower.
func (s *run) entrance(l *node, followers []*node) *node {
	if len(followers) == 0 || s.workload.rng.IntN(3) == 0 {
		return l
	}
	return followers[0]
}

// slowDown limits the cluster to the capacity, by its state machines or by the leader's links.
func (s *run) slowDown(l *node, followers []*node) {
	linksSuffice := !writes(s.check.seen[l.id].member, func(id codec.NodeID) bool { return !slices.Contains(followers, s.node(id)) })
	if !linksSuffice || s.workload.rng.IntN(2) == 0 {
		s.slowMachines()
		return
	}
	for _, n := range followers {
		s.net.link(l.id, n.id).rate = linkRate
	}
}

func (s *run) slowMachines() {
	for _, n := range s.nodes {
		n.load.entry = time.Second / capacity
	}
}

// recoverFromStall pauses all state machines under half of the load that they can take, from
// clients that retry.
func (s *run) recoverFromStall(at *node) (problem string) {
	s.slowMachines()
	c := s.startCrowd(at, capacity/2, 3)
	defer func() { c.over = true }()
	if s.pass(time.Second); c.failed > 0 {
		return "writes fail at half of the capacity"
	}
	for _, n := range s.nodes {
		n.load.hangs = s.now + int64(3*time.Second)
	}
	s.pass(6 * time.Second)
	c.failed = 0
	if s.pass(time.Second); c.failed > 0 {
		return "writes still fail 3 s after a stall, at half of the capacity"
	}
	return ""
}

// exceedCapacity offers three times the capacity.
func (s *run) exceedCapacity(at *node) (problem string) {
	c := s.startCrowd(at, 3*capacity, 1)
	defer func() { c.over = true }()
	s.pass(3 * time.Second)
	// This includes the first time that the leader stops shedding, to see whether it still must.
	if c.rate(5*time.Second) < capacity*7/10 { // answers to forwarded writes take a part of a slow link
		return "under overload, less than 0.7 of the capacity is answered in time"
	}
	return ""
}

// writeBesideBulk proposes four seconds of work as bulk, and then some writes with a deadline.
func (s *run) writeBesideBulk(l *node) (problem string) {
	w, answered := &s.workload, 0
	for range 4 * capacity {
		number := w.add(op{size: overloadBytes})
		err := w.submitAsync(l, &pipeline.Proposal{Data: w.data(number), Bulk: true}, func(r contract.Result, err error) {
			w.answered(l, number, r, err)
			answered++
		})
		if err != nil {
			return "a burst is refused: " + err.Error()
		}
	}
	l.wake()
	s.pass(3 * time.Second / 2) // the first window was a guess
	c, before := s.startCrowd(l, capacity/4, 1), answered
	s.pass(2 * time.Second)
	c.over = true
	switch {
	case c.failed > 0:
		return "writes miss their deadline behind bulk writes"
	case answered-before < capacity:
		return "bulk writes get less than half of the capacity beside a quarter of it in other writes"
	}
	return ""
}

// outpace writes faster than one peer's state machine or link can follow. The others' disks are
// nearly full.
func (s *run) outpace(l, slow *node, byMachine bool) (problem string) {
	if byMachine {
		slow.load.entry = 10 * time.Second / capacity
	} else if s.writesWithout(l, slow) {
		s.net.link(l.id, slow.id).rate = capacity * overloadBytes / 10
	}
	c := s.startCrowd(l, capacity, 1)
	defer func() { c.over = true }()
	for range 20 {
		s.pass(time.Second / 2)
		l.snaps.rounds = append(l.snaps.rounds, func() {
			l.snaps.Shrink(snapshots.Shortage{Keep: 100 * overloadBytes, ForPeers: 200 * overloadBytes})
		})
		for _, n := range s.nodes {
			if n.up && s.member(n) && !n.witness && n.status.LastLog.Index-n.status.Purged.Index > logEntriesMax {
				return "a log keeps growing because of a slow peer"
			}
		}
	}
	if c.failed > 0 {
		return "writes fail because of a slow peer"
	}
	// It catches up by itself while a snapshot is on its way, which must not take its state back.
	s.within(3*time.Second, func() bool { return slow.member.Skips() && slow.snaps.State().Received.ID.Log.Index > slow.fed })
	slow.free()
	s.pass(s.shape.timeout)
	return ""
}
