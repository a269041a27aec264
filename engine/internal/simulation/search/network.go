package search

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// packet is a packet on its way. In a queue, equal packets have the same address.
type packet struct {
	codec.Packet
	lane codec.Lane
	// senderCommit is the sender's commit index. A queue keeps it only if the packet answers a
	// greeting.
	senderCommit codec.Index
}

func (p *packet) answersGreeting() bool {
	if !control.Is(&p.Message) {
		return false
	}
	_, is := control.Decode(&p.Packet).(control.HelloAck)
	return is
}

func (p *packet) String() string {
	m := &p.Message
	if control.Is(m) {
		decoded := control.Decode(&p.Packet)
		return strings.TrimPrefix(fmt.Sprintf("%T%+v", decoded, decoded), "control.")
	}
	text := fmt.Sprintf("%v, vote %v, log %v, commit %d", m.Kind, m.Vote, m.Log, m.Commit)
	if m.PreVote {
		text = "pre-" + text
	}
	if m.Status != 0 {
		text += fmt.Sprintf(", %v", m.Status)
	}
	if !p.Frame.IsZero() {
		text += fmt.Sprintf(", entry %v", p.Frame.Meta().LastID())
	}
	return text
}

// queueID is the number of the packets that are on their way from one node to another. They are
// ordered by lane, and within a lane as they were sent.
type queueID uint32

// network numbers the packets and queues of a search.
type network struct {
	lists[queueID, *packet]
	// keepsStamps is set if the times in messages count; see [memo].
	keepsStamps bool
	packets     map[packetKey]*packet
	joined      map[[2]queueID]queueID
}

type packetKey struct {
	message      codec.Message
	body         string
	lane         codec.Lane
	senderCommit codec.Index
}

func newNetwork(keepsStamps bool) network {
	return network{
		lists: newLists[queueID, *packet](), keepsStamps: keepsStamps,
		packets: map[packetKey]*packet{}, joined: map[[2]queueID]queueID{},
	}
}

// queueFor returns the queue of those packets that are for one node.
func (n *network) queueFor(to codec.NodeID, sent []packet) queueID {
	var queue []*packet
	for _, p := range sent {
		if p.Node == to {
			queue = append(queue, n.canonical(p))
		}
	}
	return n.queueOf(queue)
}

// queueOf sorts its argument.
func (n *network) queueOf(packets []*packet) queueID {
	slices.SortStableFunc(packets, func(a, b *packet) int { return cmp.Compare(a.lane, b.lane) })
	return n.with(0, packets...)
}

// withoutTime returns the same stamp for all times. Other values have a meaning, and stay.
func withoutTime(stamp int64) int64 {
	if at := consensus.Instant(stamp); at >= startedAt && at < startedAt.Add(time.Minute) {
		return int64(startedAt)
	}
	return stamp
}

// canonical removes from a packet what would tell equal states apart.
func (n *network) canonical(p packet) *packet {
	m := &p.Message
	if !p.answersGreeting() {
		p.senderCommit = 0
	}
	if !n.keepsStamps && !control.Is(m) {
		m.Stamp = withoutTime(m.Stamp)
		// No proposals are forwarded, so this only numbers a node's requests to learn whether it
		// was removed.
		if m.Kind == codec.MessageForward || m.Kind == codec.MessageForwardReply {
			m.Stream = 0
		}
	}
	key := packetKey{*m, string(p.Body()), p.lane, p.senderCommit}
	if n.packets[key] == nil {
		kept := p
		n.packets[key] = &kept
	}
	return n.packets[key]
}

// arriving returns a packet as its receiver sees it. An answer whose time was removed counts as
// one that took no time.
func (n *network) arriving(p *packet, from codec.NodeID, now consensus.Instant) codec.Packet {
	arrived := p.Packet
	arrived.Node = from
	if m := &arrived.Message; !n.keepsStamps && !control.Is(m) && m.Stamp == int64(startedAt) {
		switch m.Kind {
		case codec.MessageVoteReply, codec.MessageAppendReply, codec.MessageHeartbeatReply, codec.MessageTransferReply:
			m.Stamp = int64(now)
		}
	}
	return arrived
}

// join returns a queue with the packets of a later one added.
func (n *network) join(queue, later queueID) queueID {
	if queue == 0 || later == 0 {
		return max(queue, later)
	}
	key := [2]queueID{queue, later}
	both, known := n.joined[key]
	if !known {
		both = n.queueOf(slices.Concat(n.items[queue], n.items[later]))
		n.joined[key] = both
	}
	return both
}

// span returns the positions in a queue at which the packets of a lane begin and end.
func (n *network) span(queue queueID, lane codec.Lane) (begin, end int) {
	for _, p := range n.items[queue] {
		if p.lane < lane {
			begin++
		}
		if p.lane <= lane {
			end++
		}
	}
	return begin, end
}

// take removes the packets between two positions from a queue.
func (n *network) take(queue queueID, begin, end int) (taken, rest queueID) {
	all := n.items[queue]
	if end-begin == len(all) {
		return queue, 0
	}
	return n.with(0, all[begin:end]...), n.with(n.prefix(queue, begin), all[end:]...)
}
