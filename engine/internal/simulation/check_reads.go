package simulation

import (
	"math"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// asking identifies a read at the leader by the asking node, 0 for the leader's own caller, and its
// token.
type asking struct {
	from  codec.NodeID
	token uint64
}

// reads checks that a leader confirms a read only with answers of a write quorum to messages sent
// after the read arrived (thesis 6.4). A wrong confirmation rarely causes a stale result, but this
// detects it at once.
func (k *checker) reads(n *node, have *seen) {
	l, m := &have.lead, &n.in.Message
	// Messages with an instant at which something was sent before may be that older message.
	fresh := max(n.now, l.sent+1)
	switch {
	case n.in.Kind == consensus.InputRead:
		l.reads[asking{0, n.in.Token}] = []consensus.Instant{fresh}
	case n.in.Kind == consensus.InputMessage && m.Kind == codec.MessageRead:
		a := asking{n.in.Peer, m.Stream} // the network may repeat it, and each copy is answered in order
		l.reads[a] = append(l.reads[a], fresh)
	}
	for i := range n.out.Reads {
		a := &n.out.Reads[i]
		k.confirms(n, have, asking{0, a.Token}, a.Reason == nil && !a.Lease)
	}
	for i := range n.out.Now {
		q := &n.out.Now[i]
		switch q.Message.Kind {
		case codec.MessageReadReply:
			k.confirms(n, have, asking{q.To, q.Message.Stream}, q.Message.Status == codec.StatusOK)
		case codec.MessageAppend, codec.MessageHeartbeat:
			l.sent = max(l.sent, consensus.Instant(q.Message.Stamp))
		}
	}
}

// confirms records the answer to a read, and checks it if a quorum confirmed it.
func (k *checker) confirms(n *node, have *seen, a asking, byQuorum bool) {
	asked := have.lead.reads[a]
	if len(asked) == 0 {
		return
	}
	fresh, left := asked[0], asked[1:]
	if !byQuorum { // refused immediately
		left = asked[:len(asked)-1]
	}
	if have.lead.reads[a] = left; len(left) == 0 {
		delete(have.lead.reads, a)
	}
	if !byQuorum {
		return
	}
	answered := k.reached(have.member, func(id codec.NodeID) int64 {
		if id == n.id {
			return math.MaxInt64
		}
		if at, ok := have.lead.stamps[id]; ok {
			return int64(at)
		}
		return math.MinInt64
	})
	if consensus.Instant(answered) < fresh {
		k.s.violate("node %d confirms read %d of node %d, which counts what was sent at %d or later, by answers to what was sent at %d", n.id,
			a.token, a.from, fresh, answered)
	}
}
