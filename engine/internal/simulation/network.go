package simulation

import (
	"bytes"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/replica"
)

// messageBytesMax is the receivers' limit for a message.
const messageBytesMax = 1 << 20

// network carries encoded messages. Like TCP, a connection delivers in order or ends, and its
// sender learns of that later. The control lane may also lose and reorder single messages.
// Duplicates and old messages arrive outside of a connection. No transport of ours does that, but
// the core promises to tolerate it.
//
// Owner: the run.
type network struct {
	s     *run       // the first group, whose faults and shape apply to connections
	rng   *rand.Rand // latencies
	disk  *rand.Rand // of disks
	links map[[2]codec.NodeID]*link
	mute  codec.NodeID // a node whose messages about its lives are lost, or 0
	// starved is a node that receives no entries and no snapshots, or 0.
	starved codec.NodeID
	stall   stall
}

// link is one direction between two nodes.
type link struct {
	cuts    int   // active partitions that cut it
	clogged int64 // delivers nothing until then
	slow    int64 // slow until then
	// rate limits its streams, in bytes per second, if above 0. They have sent everything at free.
	rate, free int64
	lanes      [codec.LaneEnd]connection
	// Old messages and requests to campaign to deliver again; see [network.keep].
	old, requests []*envelope
	// life is the sender's newest life from which a message was delivered.
	life int
}

type connection struct {
	number  uint64 // number of the connection; messages of older ones are dropped
	arrives int64  // arrival time of its newest message
	newest  *envelope
	broken  bool // the sender does not know yet
	// refused has the groups whose packets are dropped since their part of the sender's queue was
	// full, until they are told.
	refused map[codec.GroupID]bool
}

func (w *network) init(s *run) {
	w.s, w.rng, w.disk = s, stream(s.opts.Seed, streamNetwork), stream(s.opts.Seed, streamDisk)
	w.links = map[[2]codec.NodeID]*link{}
}

func (w *network) link(from, to codec.NodeID) *link {
	l := w.links[[2]codec.NodeID{from, to}]
	if l == nil {
		l = &link{}
		w.links[[2]codec.NodeID{from, to}] = l
	}
	return l
}

// lanes is the transport that a node uses.
type lanes node

// Start, SetPeers, Addr and Close implement [contract.Transport]; the run does their work.
func (t *lanes) Start(codec.Link) error { return nil }

// SetPeers implements [contract.Transport].
func (t *lanes) SetPeers([]codec.Node) {}

// Addr implements [contract.Transport].
func (t *lanes) Addr() string { return "" }

// Close implements [contract.Transport].
func (t *lanes) Close() error { return nil }

// Send implements [contract.Transport].
func (t *lanes) Send(lane codec.Lane, packets []codec.Packet) {
	for i := range packets {
		n := (*node)(t)
		n.s.check.leaves(n, &packets[i])
		n.s.net.send(n, lane, &packets[i])
	}
}

// Connected reports whether the control stream has a connection, as a transport may. It can't tell
// that of the others.
func (t *lanes) Connected(id codec.NodeID, lane codec.Lane) bool {
	to := t.s.host(id)
	if lane != codec.LaneControl {
		return true
	}
	if to == nil || !to.up || t.s.net.link(t.id, id).cuts > 0 {
		return false
	}
	known := to.known[t.id]
	return known.IsZero() || known == t.incarnation // otherwise the peer refuses the handshake
}

// envelope is a message in flight, with the sender's data from the connection's handshake and the
// dialed address.
type envelope struct {
	from, to    codec.NodeID
	lane        codec.Lane
	number      uint64 // of the connection
	life        int    // of the sender's host
	incarnation codec.Incarnation
	address     string
	dialed      string
	meant       codec.Incarnation // intended receiver
	bytes       []byte
	bad         bool // damaged, so it must not be accepted
	kind        codec.MessageKind
	// before is the previous message of the connection, until that has arrived.
	before  *envelope
	arrived bool
}

func (w *network) send(n *node, lane codec.Lane, p *codec.Packet) {
	body := p.Body()
	b := codec.AppendMessage(make([]byte, 0, codec.MessageHeaderSize+len(body)), &p.Message, len(body))
	b = append(b, body...)
	to := w.s.host(p.Node)
	if to == nil {
		return // an entry that only an earlier cluster had
	}
	w.s.note(12, uint64(n.id), uint64(p.Node), uint64(lane), hashBytes(b))
	if w.s.opts.Trace != nil {
		m := &p.Message
		n.s.tracef("%d -> %d %v%s %v vote %v log %v commit %d stream %d stamp %d frame %d+%d", n.id, p.Node, m.Kind, flagsOf(m), m.Status,
			m.Vote, m.Log, m.Commit, m.Stream, m.Stamp, p.Frame.Meta().First, p.Frame.Meta().Count)
	}
	l, f := w.link(n.id, p.Node), &w.s.faults
	c := &l.lanes[lane]
	if c.broken || c.refused[n.s.id] || (n.id == w.mute && tellsEpoch(p)) {
		return
	}
	if p.Node == w.starved && len(body) > 0 {
		return
	}
	e := &envelope{from: n.id, to: p.Node, lane: lane, number: c.number, life: n.host.life, incarnation: n.incarnation, address: n.address,
		dialed: to.address, meant: to.incarnation, bytes: b, kind: p.Message.Kind}
	if known := n.known[p.Node]; e.meant.IsZero() || (!to.up && !known.IsZero()) {
		e.meant = known // it is down, and may return with a disk that the sender refuses
	}
	if l.cuts > 0 || f.loses(lane) || !n.finds(p.Node) || w.stall.drops(n, lane, p) {
		w.sever(n.id, p.Node, lane)
		return
	}
	if n.queueLimits != nil && lane != codec.LaneControl && f.on[ClassLoss] && !w.s.healing && n.rng.IntN(100) == 0 {
		w.refuse(n, p.Node, lane)
		return
	}
	at := max(w.s.now+int64(exponential(w.rng, w.s.shape.delay)+f.delay(w.s.now < l.slow)), l.clogged)
	if lane != codec.LaneControl && l.rate > 0 {
		l.free = max(l.free, w.s.now) + int64(len(b))*int64(time.Second)/l.rate
		at += l.free - w.s.now
	}
	if lane != codec.LaneControl {
		at = max(at, c.arrives)
		c.arrives, c.newest, e.before = at, e, c.newest
	} else if e.kind == codec.MessageTransfer {
		at += int64(f.campaignDelay())
	}
	w.s.noteDelay(n.host, to, time.Duration(at-w.s.now))
	bad := f.corrupts(b)
	if bad == nil {
		bad = f.forges(b, p.Frame.Meta())
	}
	if bad != nil {
		e.bytes, e.bad = bad, true
		w.s.at(at, func() { w.arrive(e) })
		return
	}
	w.s.at(at, func() { w.arrive(e) })
	if e.kind == codec.MessageForward || e.kind == codec.MessageForwardBatch {
		return // which no transport may deliver twice
	}
	if late, again := f.repeats(); again {
		w.s.at(at+int64(late), func() { w.again(e) })
	}
	w.keep(l, e)
}

func flagsOf(m *codec.Message) string {
	switch {
	case m.PreVote:
		return " (pre)"
	case m.Transfer:
		return " (transfer)"
	}
	return ""
}

func (w *network) arrive(e *envelope) {
	l := w.link(e.from, e.to)
	c := &l.lanes[e.lane]
	if e.arrived {
		return
	}
	if e.before != nil && l.clogged <= w.s.now {
		w.arrive(e.before) // a clog may have put it off until after this one
		e.before = nil
	}
	e.arrived = true
	if e.lane != codec.LaneControl && (c.number != e.number || c.broken) {
		return
	}
	h := w.s.host(e.to)
	if l.cuts > 0 || !h.up || h.address != e.dialed {
		w.sever(e.from, e.to, e.lane)
		return
	}
	if l.clogged > w.s.now {
		e.arrived = false
		w.s.at(l.clogged, func() { w.arrive(e) })
		return
	}
	if !w.deliver(e) {
		w.sever(e.from, e.to, e.lane)
	}
}

// again delivers a copy of a message outside of its connection.
func (w *network) again(e *envelope) {
	if e.meant != w.s.host(e.to).incarnation {
		return // no connection to this disk existed
	}
	if e.kind == codec.MessageAppend {
		w.s.check.times.awaited = false // a follower takes a time from before an outage for a recent one
	}
	again := *e
	again.bytes = bytes.Clone(e.bytes)
	w.deliver(&again)
}

// deliver decodes a message and passes it to the receiver. It returns false for bytes that no
// sender wrote.
func (w *network) deliver(e *envelope) bool {
	h := w.s.host(e.to)
	if !h.up || h.incarnation != e.meant && !e.meant.IsZero() {
		return true // a connection ends with the disk at its other end
	}
	p, _, err := codec.ReadMessage(e.bytes, messageBytesMax)
	m, l := &p.Message, w.link(e.from, e.to)
	switch {
	case err != nil && e.bad:
		return false
	case err != nil:
		w.s.violate("message of %d bytes from node %d to %d can't be read: %v", len(e.bytes), e.from, e.to, err)
	case e.bad:
		w.s.violate("a damaged %v message from node %d was accepted by node %d", m.Kind, e.from, e.to)
	case !slices.ContainsFunc(w.s.groups, func(s *run) bool { return s.id == control.GroupOf(m) }):
		w.s.violate("message of group %d from node %d to %d", m.Group, e.from, e.to)
	case e.life < l.life && announcesLevel(&p):
		// This is the one old message that the engine can't recognize; see [contract.Transport].
	default:
		p.Node, l.life = e.from, max(l.life, e.life)
		h.receive(&p, e)
	}
	return true
}

func announcesLevel(p *codec.Packet) bool {
	if !control.Is(&p.Message) {
		return false
	}
	_, is := control.Decode(p).(control.Announce)
	return is
}

// tellsEpoch reports whether a packet is about the epoch of a node.
func tellsEpoch(p *codec.Packet) bool {
	if !control.Is(&p.Message) {
		return false
	}
	switch control.Decode(p).(type) {
	case control.Hello, control.HelloAck, control.StaleDisk, control.RolledBack, control.Diverged, control.Epochs:
		return true
	}
	return false
}

// wire is a host's transport, of which package engine/internal/host gives each node a part. The
// nodes send by [lanes].
type wire struct{ h *host }

// Start implements [contract.Transport].
func (t *wire) Start(link codec.Link) error {
	t.h.link = link
	return nil
}

// Send implements [contract.Transport], for the host's own answers about groups that are not open.
func (t *wire) Send(lane codec.Lane, packets []codec.Packet) {
	i := slices.IndexFunc(t.h.members, func(n *node) bool { return n.up })
	if i < 0 {
		return // the connections are those of a member
	}
	for k := range packets {
		t.h.s.net.send(t.h.members[i], lane, &packets[k])
	}
}

// SetPeers, Addr and Close implement [contract.Transport]; the run does their work.
func (t *wire) SetPeers([]codec.Node) {}

// Addr implements [contract.Transport].
func (t *wire) Addr() string { return "" }

// Close implements [contract.Transport].
func (t *wire) Close() error { return nil }

// connect connects a node to its host's transport.
func (n *node) connect() error {
	return n.transport.Start(codec.Link{
		Deliver: func(packets []codec.Packet) {
			before := n.inboxBytes
			n.s.counts[CountCrowded] += n.inbox.Deliver(packets, &n.inboxBytes, n.parts.Receive.Max(n.s.shape.receiveBytes))
			n.parts.Receive.Add(n.inboxBytes - before)
			if replica.Wakes(&n.work.Idle, packets) {
				n.wake()
			}
		},
		Down: func(codec.NodeID, codec.Lane) { n.toldOfLoss = true },
	})
}

func (h *host) receive(p *codec.Packet, e *envelope) {
	if h.admits(e.from, e.incarnation) {
		h.heard[e.from] = e.address
		h.link.Deliver([]codec.Packet{*p})
	}
}

// reportLoss reports to the transport that packets to a peer may have been lost: those of one
// group, or of all if that is 0. The nodes that it tells get input in ascending order, so that runs
// are reproducible.
func (h *host) reportLoss(lane codec.Lane, peer codec.NodeID, group codec.GroupID) {
	if !h.up {
		return
	}
	if group == 0 {
		h.link.Down(peer, lane)
	} else {
		h.link.GroupDown(peer, lane, group)
	}
	for _, n := range h.members {
		lost := group == 0 || group == n.s.id
		if p := n.pipes[peer]; lost && n.up && p != nil && len(p.frames) > 0 && lane == codec.LaneAppend {
			n.brokenStreams = append(n.brokenStreams, brokenStream{peer, p.stream})
		}
		if !n.toldOfLoss {
			continue
		}
		n.toldOfLoss = false
		n.post(func(m *replica.Inbox) {
			if lane == codec.LaneAppend {
				m.Downs = append(m.Downs, peer)
			} else {
				m.Broken = append(m.Broken, peer)
			}
		})
	}
}

func (h *host) noteEnded(peer codec.NodeID) {
	for _, n := range h.members {
		if h.up && n.up {
			n.post(func(m *replica.Inbox) { m.Ended = append(m.Ended, peer) })
		}
	}
}

// sever ends a connection. Its sender learns it later and sends into the void until then. Losses on
// the control lane are not reported.
func (w *network) sever(from, to codec.NodeID, lane codec.Lane) {
	if lane == codec.LaneControl {
		return
	}
	c := &w.link(from, to).lanes[lane]
	if c.broken {
		return
	}
	c.broken, c.refused = true, nil
	c.number++
	w.s.note(13, uint64(from), uint64(to))
	w.s.after(time.Millisecond+exponential(w.rng, 30*time.Millisecond), func() {
		c.broken, c.arrives = false, w.s.now
		w.s.host(from).reportLoss(lane, to, 0)
	})
}

// refuse drops the packets of a node's group, as a full queue does that the groups of a host share,
// until the group is told.
func (w *network) refuse(n *node, to codec.NodeID, lane codec.Lane) {
	c, group := &w.link(n.id, to).lanes[lane], n.s.id
	if c.refused == nil {
		c.refused = map[codec.GroupID]bool{}
	}
	c.refused[group] = true
	number := c.number
	w.s.after(time.Millisecond+exponential(w.rng, 30*time.Millisecond), func() {
		if c.number == number { // otherwise the end of the connection is reported
			delete(c.refused, group)
			w.s.host(n.id).reportLoss(lane, to, group)
		}
	})
}

func (w *network) moves(h *host, address string) {
	w.s.tracef("node %d moves from %s to %s", h.id, h.address, address)
	h.address = address
	w.died(h.id)
}

// died ends all connections of a host that crashed or has another address. Some of the others find
// out that nobody listens there any more.
func (w *network) died(id codec.NodeID) {
	for _, h := range w.s.hosts {
		if h.id == id {
			continue
		}
		if after := mix(uint64(w.s.now), uint64(h.id)<<32^uint64(id)); after%4 != 0 {
			w.s.after(time.Duration(after%uint64(60*time.Millisecond)), func() { h.noteEnded(id) })
		}
		for _, lane := range []codec.Lane{codec.LaneAppend, codec.LaneSnapshot} {
			w.sever(h.id, id, lane)
			w.sever(id, h.id, lane)
		}
	}
}
