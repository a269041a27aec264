package testbed

import (
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
)

// Cables connect the nodes of a cluster with their transports, of any kind: each direction can be
// cut, and messages are counted.
type Cables struct {
	Mu      sync.Mutex
	Cut     map[[2]codec.NodeID]bool
	tried   map[codec.NodeID]map[codec.MessageKind]int // by sender, what was cut off included
	changed chan struct{}                              // closed at the next message
	delayed map[[2]codec.NodeID][]func()               // sends that wait; see [Cables.Delay]
	Silent  atomic.Bool                                // nobody is told that what was cut off is lost
	Clogged atomic.Bool                                // snapshots don't get through, and nobody is told
	// Disguised makes witnesses pass for ordinary nodes and the reverse, so that no leader notices
	// a node of the wrong kind.
	Disguised atomic.Bool
	// Rewrite, if it is set, may change each packet that a node sends.
	Rewrite atomic.Pointer[func(from codec.NodeID, p *codec.Packet)]
}

func newCables() *Cables {
	return &Cables{Cut: map[[2]codec.NodeID]bool{}, tried: map[codec.NodeID]map[codec.MessageKind]int{}, changed: make(chan struct{}),
		delayed: map[[2]codec.NodeID][]func(){}}
}

// plug puts the cables in front of a node's transport.
func (c *Cables) plug(id codec.NodeID, t engine.Transport) engine.Transport {
	return withMethodsOf(t, &plug{Transport: t, cables: c, id: id})
}

// Part cuts both directions between two groups of nodes.
func (c *Cables) Part(one, other []codec.NodeID) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	for _, a := range one {
		for _, b := range other {
			c.Cut[[2]codec.NodeID{a, b}], c.Cut[[2]codec.NodeID{b, a}] = true, true
		}
	}
}

// CutOneWay cuts the direction from one node to another.
func (c *Cables) CutOneWay(from, to codec.NodeID) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	c.Cut[[2]codec.NodeID{from, to}] = true
}

// Heal repairs all connections.
func (c *Cables) Heal() {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	clear(c.Cut)
}

// Delay keeps the packets of one append stream on their way until deliver is called. The stream
// must be idle then.
func (c *Cables) Delay(from, to codec.NodeID) (deliver func()) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	way := [2]codec.NodeID{from, to}
	c.delayed[way] = []func(){}
	return func() {
		c.Mu.Lock()
		sends := c.delayed[way]
		delete(c.delayed, way)
		c.Mu.Unlock()
		for _, send := range sends {
			send()
		}
	}
}

// delays reports whether a packet of the append stream is kept for later.
func (p *plug) delays(packet codec.Packet) bool {
	c, way := p.cables, [2]codec.NodeID{p.id, packet.Node}
	c.Mu.Lock()
	defer c.Mu.Unlock()
	sends, delays := c.delayed[way]
	if delays {
		c.delayed[way] = append(sends, func() { p.Transport.Send(codec.LaneAppend, []codec.Packet{packet}) })
	}
	return delays
}

// Count returns how many messages of a kind a node has sent, delivered or not, and a channel that
// is closed at the next one.
func (c *Cables) Count(from codec.NodeID, kind codec.MessageKind) (int, <-chan struct{}) {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	return c.tried[from][kind], c.changed
}

// pass counts a message and reports whether to deliver it.
func (c *Cables) pass(from codec.NodeID, p *codec.Packet) bool {
	c.Mu.Lock()
	defer c.Mu.Unlock()
	if c.tried[from] == nil {
		c.tried[from] = map[codec.MessageKind]int{}
	}
	c.tried[from][p.Message.Kind]++
	close(c.changed)
	c.changed = make(chan struct{})
	return !c.Cut[[2]codec.NodeID{from, p.Node}]
}

// plug is one node's end.
type plug struct {
	engine.Transport
	cables *Cables
	id     codec.NodeID
	link   codec.Link
}

func (p *plug) Start(link codec.Link) error {
	p.link = link
	return p.Transport.Start(link)
}

func (p *plug) Send(lane codec.Lane, packets []codec.Packet) {
	kept := make([]codec.Packet, 0, len(packets))
	for _, packet := range packets {
		if m := &packet.Message; m.Kind == codec.MessageVoteReply && p.cables.Disguised.Load() {
			m.Commit = 3 - m.Commit // 1 is an ordinary member, 2 a witness; see [codec.Message]
		}
		if rewrite := p.cables.Rewrite.Load(); rewrite != nil {
			(*rewrite)(p.id, &packet)
		}
		if packet.Message.Kind == codec.MessageSnapshot && p.cables.Clogged.Load() {
			continue
		}
		if lane == codec.LaneAppend && p.delays(packet) {
			continue
		}
		if p.cables.pass(p.id, &packet) {
			kept = append(kept, packet)
		} else if !p.cables.Silent.Load() {
			p.link.Down(packet.Node, lane)
		}
	}
	p.Transport.Send(lane, kept)
}

// withMethodsOf adds the optional methods of a transport to its wrapper, so that a node behaves as
// it does without the wrapper.
func withMethodsOf(inner, wrapper engine.Transport) engine.Transport {
	if tcp, ok := inner.(tcpMethods); ok {
		return wrappedTCP{wrapper, tcp}
	}
	return wrappedInproc{wrapper, inner.(inprocMethods)}
}

type inprocMethods interface {
	engine.TransportCounter
	Connected(codec.NodeID, codec.Lane) bool
}

type tcpMethods interface {
	inprocMethods
	CheckAddress(string) error
	Where(codec.Node, string) (reached, named string)
	Alive() error
}

type wrappedTCP struct {
	engine.Transport
	tcpMethods
}

// OffersReports lets the engine call Alive.
func (wrappedTCP) OffersReports() {}

type wrappedInproc struct {
	engine.Transport
	inprocMethods
}
