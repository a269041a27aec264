package host

import (
	"container/list"
	"errors"
	"fmt"
	"maps"
	"slices"
	"sync"
	"sync/atomic"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/identity"
)

// Network is a transport that several groups share. [Network.Group] returns the transport of one of
// them.
type Network struct {
	shared  contract.Transport
	members sync.Map // from codec.GroupID to *Transport
	strays  atomic.Uint64
	// Stray receives a packet for a group that is not open here, unless the network has answered
	// it. It may be nil. Set it before Start.
	Stray func(*codec.Packet)

	// mu guards told. There is no owner: groups are given new peers independently of each other.
	mu sync.Mutex
	// told has a list for each peer, with one [codec.Node] for each group that has this peer. The
	// most recent one is last.
	//
	// Invariant: no list is empty.
	told map[codec.NodeID]*list.List
}

// NewNetwork returns a network on a transport that has not been started.
func NewNetwork(shared contract.Transport) *Network {
	return &Network{shared: shared, told: map[codec.NodeID]*list.List{}}
}

// Start starts the shared transport. link decides which peers are accepted. The network sets
// Deliver, Down, GroupDown and Ended, and passes Refused and Untrusted on to all groups too.
func (n *Network) Start(link codec.Link) error {
	refused, untrusted := link.Refused, link.Untrusted
	link.Deliver = n.deliver
	link.Down = n.down
	link.GroupDown = n.groupDown
	link.Ended = n.ended
	link.Refused = func(peer codec.NodeID, answer codec.Handshake) {
		if refused != nil {
			refused(peer, answer)
		}
		n.each(func(l *codec.Link) {
			if l.Refused != nil {
				l.Refused(peer, answer)
			}
		})
	}
	link.Untrusted = func(peer codec.NodeID, cause error) {
		if untrusted != nil {
			untrusted(peer, cause)
		}
		n.each(func(l *codec.Link) {
			if l.Untrusted != nil {
				l.Untrusted(peer, cause)
			}
		})
	}
	return n.shared.Start(link)
}

func (n *Network) each(call func(*codec.Link)) {
	for _, t := range n.members.Range {
		t.(*Transport).tell(call)
	}
}

// member returns the transport of a group, nil if the group is not open.
func (n *Network) member(group codec.GroupID) *Transport {
	found, _ := n.members.Load(group)
	t, _ := found.(*Transport)
	return t
}

// deliver passes packets on to their groups. Those of one group keep their order.
func (n *Network) deliver(packets []codec.Packet) {
	for len(packets) > 0 {
		group, same := control.GroupOf(&packets[0].Message), 1
		for same < len(packets) && control.GroupOf(&packets[same].Message) == group {
			same++
		}
		if t := n.member(group); t != nil {
			t.tell(func(l *codec.Link) { l.Deliver(packets[:same]) })
		} else {
			n.drop(packets[:same])
		}
		packets = packets[same:]
	}
}

// drop handles packets for a group that is not open. The connection works, so only an answer can
// tell the sender of a forwarded proposal that it is gone.
func (n *Network) drop(packets []codec.Packet) {
	n.strays.Add(uint64(len(packets)))
	var answers []codec.Packet
	for i := range packets {
		if answer, answered := control.AnswerStray(&packets[i]); answered {
			answers = append(answers, answer)
		} else if n.Stray != nil {
			n.Stray(&packets[i])
		}
	}
	if len(answers) > 0 {
		n.shared.Send(codec.LaneAppend, answers)
	}
}

// down reports lost packets to all groups, since packets of any of them may be among those.
func (n *Network) down(peer codec.NodeID, lane codec.Lane) {
	n.each(func(l *codec.Link) { l.Down(peer, lane) })
}

func (n *Network) ended(peer codec.NodeID) {
	n.each(func(l *codec.Link) {
		if l.Ended != nil {
			l.Ended(peer)
		}
	})
}

// groupDown reports lost packets to the only group that lost any.
func (n *Network) groupDown(peer codec.NodeID, lane codec.Lane, group codec.GroupID) {
	if t := n.member(control.GroupOf(&codec.Message{Group: group})); t != nil {
		t.tell(func(l *codec.Link) { l.Down(peer, lane) })
	}
}

// Strays returns how many packets were dropped because their group is not open here.
func (n *Network) Strays() uint64 { return n.strays.Load() }

// Close closes the shared transport. All groups must have closed theirs.
func (n *Network) Close() error { return n.shared.Close() }

// Transport is one group's part of a [Network].
type Transport struct {
	contract.Transport // the shared one
	network            *Network
	group              codec.GroupID
	// link is set before the group becomes one of the network's members.
	link codec.Link
	// told holds the group's elements in the network's lists. The network's lock guards it.
	told []*list.Element

	// gate is held for reading while a function of link runs, so that none does after Close. A
	// lock, because connections call them on goroutines of their own.
	gate   sync.RWMutex
	closed bool
}

// tell calls a function of the link unless the transport is closed.
func (t *Transport) tell(call func(*codec.Link)) {
	t.gate.RLock()
	defer t.gate.RUnlock()
	if !t.closed {
		call(&t.link)
	}
}

// Group returns the transport of a group.
func (n *Network) Group(group codec.GroupID) *Transport {
	return &Transport{Transport: n.shared, network: n, group: group}
}

// Start implements [contract.Transport]. Of the link, only Deliver, Down, Ended, Refused and
// Untrusted are used. It fails if the group already has a transport that was started and not
// closed.
func (t *Transport) Start(link codec.Link) error {
	if link.Deliver == nil || link.Down == nil {
		panic("BUG: a link needs Deliver and Down")
	}
	// Set the link first: connections may use it as soon as the group is among the members.
	t.link = link
	if _, open := t.network.members.LoadOrStore(t.group, t); open {
		return fmt.Errorf("group %d: %w", t.group, ErrOpen)
	}
	return nil
}

// ErrOpen is returned for a group that is already open.
var ErrOpen = errors.New("already open")

// SetPeers implements [contract.Transport]. The shared transport is connected to the peers of all
// groups.
func (t *Transport) SetPeers(peers []codec.Node) {
	t.network.connect(t, peers)
}

// connect replaces the peers of t, and gives the shared transport the peers of all groups. If the
// groups have different addresses for a peer, the most recent one counts.
func (n *Network) connect(t *Transport, peers []codec.Node) {
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, e := range t.told {
		id := e.Value.(codec.Node).ID
		n.told[id].Remove(e)
		if n.told[id].Len() == 0 {
			delete(n.told, id)
		}
	}
	t.told = nil
	for _, p := range peers {
		if n.told[p.ID] == nil {
			n.told[p.ID] = list.New()
		}
		t.told = append(t.told, n.told[p.ID].PushBack(p))
	}
	nodes := make([]codec.Node, 0, len(n.told))
	for _, id := range slices.Sorted(maps.Keys(n.told)) {
		nodes = append(nodes, n.told[id].Back().Value.(codec.Node))
	}
	// The lock is still held, or an older list of another group could overwrite this one.
	n.shared.SetPeers(nodes)
}

// Close implements [contract.Transport]. The connections stay, except to peers that no other group
// has.
func (t *Transport) Close() error {
	// If Start failed with ErrOpen, the entry belongs to another transport and must stay.
	t.network.members.CompareAndDelete(t.group, t)
	// A delivery may have found the group just before. The gate waits for one that is running, and
	// closed stops one that has not begun.
	t.gate.Lock()
	t.closed = true
	t.gate.Unlock()
	t.network.connect(t, nil)
	return nil
}

// NoteEpochs passes a packet for a group that is not open to the registry, if it is about the epochs
// of disks. Its sender tells each host only once, in any of its groups.
func NoteEpochs(registry *identity.Registry, p *codec.Packet) {
	if p.Message.Kind != codec.MessageEpochs {
		return
	}
	if epochs, ok := control.Decode(p).(control.Epochs); ok {
		registry.NoteEpochs(p.Node, &epochs)
	}
}
