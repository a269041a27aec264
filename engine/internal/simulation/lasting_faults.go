package simulation

import (
	"math/rand/v2"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// lasting causes the faults that go on outside a core.
//
// Owner: the run.
type lasting struct {
	s     *cluster
	r     *rand.Rand
	ended bool
}

// fate is what ends or hinders each life of a host outside the core. The zero value is nothing.
type fate struct {
	// steps is the number of steps of its cores after which the host dies, 0 for no limit.
	steps int
	// asLeader makes it die soon after it has become a leader.
	asLeader bool
	// unheard loses all that it sends from then on.
	unheard bool
	// inOpen lets the power fail while it opens its log.
	inOpen bool
	// neverLoads hangs its state machines from their start.
	neverLoads bool
	// flaps says that its links come and go.
	flaps bool
	// born is called when a life begins. die ends one, if it still goes on, and begins the next later.
	born func()
	die  func(life int)
}

func (l *lasting) timeout() time.Duration { return l.s.groups[0].shape.timeout }

// after runs a function later, unless the faults have ended by then.
func (l *lasting) after(d time.Duration, do func()) {
	l.s.after(d, func() {
		if !l.ended {
			do()
		}
	})
}

// alternate calls begin and end in turn for ever. Each period varies a little.
func (l *lasting) alternate(on, off time.Duration, begin, end func()) {
	vary := func(d time.Duration) time.Duration { return d*3/4 + time.Duration(l.r.Int64N(int64(d)/2+1)) }
	begin()
	l.after(vary(on), func() {
		end()
		l.after(vary(off), func() { l.alternate(on, off, begin, end) })
	})
}

func (l *lasting) end() {
	l.ended = true
	for _, h := range l.s.hosts {
		h.fate = fate{}
	}
}

// strike gives a host a fault of its process, of its links, or both.
func (l *lasting) strike(h *host) {
	for _, n := range h.members {
		// The godoc of NoPreVote says that such a node deposes the leader after each of its pauses.
		n.switches = consensus.Switches{}
		n.s.admin.put(n, consensus.Input{Kind: consensus.InputSwitch}, func(bool, error) {})
	}
	kind := l.r.IntN(4)
	if kind > 0 {
		l.strikeProcess(h)
	}
	if kind < 2 {
		l.strikeLinks(h)
	}
}

func (l *lasting) strikeProcess(h *host) {
	timeout, first := l.timeout(), l.s.groups[0]
	// Without DiskStallTimeout, the manual lets a leader that hangs keep its leadership.
	mayHang := first.shape.diskStall > 0
	switch kind := l.r.IntN(8); {
	case kind == 0 && mayHang:
		l.s.tracef("the disk of node %d hangs for ever", h.id)
		first.counts[CountLastingHangs]++
		l.alternate(timeout, 0, func() { h.disk.until = l.s.now + int64(2*timeout) }, func() {})
	case kind == 1 && mayHang:
		l.s.tracef("node %d never loads its state", h.id)
		first.counts[CountLastingHangs]++
		h.fate.neverLoads = true
		h.crash(l.r, true)
		h.start()
	case kind == 2:
		frozen, runs := logDuration(l.r, timeout/10, 100*timeout), logDuration(l.r, time.Millisecond, 6*timeout)
		l.s.tracef("node %d is frozen for %v, and runs for %v", h.id, frozen, runs)
		first.counts[CountLastingHangs]++
		l.alternate(frozen, runs, func() { l.freeze(h, l.s.now+int64(frozen)*3/4) }, func() {})
	default:
		h.fate.neverLoads = mayHang && l.r.IntN(3) == 0
		l.crashLoop(h)
	}
}

// freeze pauses a host in short pieces, so that none outlasts the faults by much.
func (l *lasting) freeze(h *host, until int64) {
	if h.paused = min(until, l.s.now+int64(2*l.timeout())); h.paused < until {
		l.after(l.timeout(), func() { l.freeze(h, until) })
	}
}

// crashLoop ends each life of a host: after some time, after some steps, or once it leads.
func (l *lasting) crashLoop(h *host) {
	timeout, r := l.timeout(), l.r
	lives, down := logDuration(r, time.Millisecond, 20*timeout), logDuration(r, timeout/20, 6*timeout)
	ends, power := r.IntN(3), r.IntN(2) == 0
	steps, stride := 1+r.IntN(40), r.IntN(2)
	l.s.tracef("node %d is in a crash loop of kind %d: it lives for %v or %d steps, and is down for %v", h.id, ends, lives, steps, down)
	h.fate.inOpen, h.fate.asLeader = r.IntN(4) == 0, ends == 2
	h.fate.unheard = h.fate.asLeader && power
	h.fate.born = func() {
		switch life := h.life; ends {
		case 0:
			l.after(lives/2+exponential(r, lives/2), func() { h.fate.die(life) })
		case 1:
			steps = 1 + (steps+stride-1)%80
			h.fate.steps = steps
		}
	}
	h.fate.die = func(life int) {
		if h.up && h.life == life {
			l.s.groups[0].counts[CountLastingDeaths]++
			h.crash(r, power)
			l.after(down/2+exponential(r, down/2), h.start)
		}
	}
	h.fate.born()
}

// meetFate is called after each step of a node's core.
func (n *node) meetFate(elected bool) {
	f, s := &n.host.fate, n.s
	if f.die == nil {
		return
	}
	f.steps--
	life := n.host.life
	die := func() { f.die(life) }
	switch {
	case f.steps == 0:
		s.lasting.after(0, die)
	case f.unheard && elected:
		s.lasting.cutOff(n.host, 1)
		s.lasting.after(2*s.shape.flush, func() {
			die()
			s.lasting.cutOff(n.host, -1)
		})
	case f.asLeader && elected:
		s.lasting.after(exponential(s.lasting.r, 2*(s.shape.delay+s.shape.flush)), die)
	}
}

// cutOff adds to the cuts of all links from a host.
func (l *lasting) cutOff(h *host, by int) {
	for _, o := range l.s.hosts {
		if o != h {
			x := l.s.net.link(h.id, o.id)
			x.cuts = max(0, x.cuts+by)
		}
	}
}

// strikeLinks lets the links between a host and some or all others work one way, flap or reset.
func (l *lasting) strikeLinks(h *host) {
	r, timeout := l.r, l.timeout()
	kind, all := r.IntN(5), r.IntN(2) == 0
	var links []*link
	var peers []codec.NodeID
	for _, o := range l.s.hosts {
		if o == h || (!all && r.IntN(2) == 0) {
			continue
		}
		peers = append(peers, o.id)
		if kind != 0 {
			links = append(links, l.s.net.link(h.id, o.id))
		}
		if kind != 1 {
			links = append(links, l.s.net.link(o.id, h.id))
		}
	}
	cut := func(by int) func() {
		return func() {
			for _, x := range links {
				x.cuts = max(0, x.cuts+by)
			}
		}
	}
	off, on := logDuration(r, timeout/10, 6*timeout), logDuration(r, timeout/10, 6*timeout)
	l.s.tracef("the links of node %d to %v have a fault of kind %d, off for %v and on for %v", h.id, peers, kind, off, on)
	l.s.groups[0].counts[CountLastingLinks]++
	switch kind {
	case 0, 1:
		cut(1)()
	case 2:
		// The transport replaces a leader whose streams never work; see stalled.go.
		l.alternate(max(on, timeout), 0, func() { l.reset(h, peers) }, func() {})
	default:
		h.fate.flaps = true
		l.alternate(off, on, cut(1), cut(-1))
	}
}

func (l *lasting) reset(h *host, peers []codec.NodeID) {
	for _, id := range peers {
		for _, lane := range []codec.Lane{codec.LaneAppend, codec.LaneSnapshot} {
			l.s.net.sever(h.id, id, lane)
			l.s.net.sever(id, h.id, lane)
		}
	}
}
