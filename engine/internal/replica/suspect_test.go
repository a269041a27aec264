package replica

import (
	"fmt"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
	"github.com/millrace/millrace/engine/internal/control"
)

// hearNewEpoch gives a member the Hello that a peer sends after a start, or after its log was
// replaced.
func (m *member) hearNewEpoch(peer *member) {
	epoch := m.metadata.Epoch(peer.id)
	epoch.Number++
	m.receiveFrom(peer.id, control.Hello{Epoch: epoch, LastLog: peer.Status().LastLog})
}

// TestHelloDoesNotProveEqualLogs: a Hello arrives between a digest that differs and a message that
// would commit the entry. That must wait until the digests match.
func TestHelloDoesNotProveEqualLogs(t *testing.T) {
	for _, kind := range []codec.MessageKind{codec.MessageAppend, codec.MessageHeartbeat, codec.MessageAppendReply} {
		t.Run(fmt.Sprint(kind), func(t *testing.T) {
			g, leader, follower := led(t, 3)
			g.pass(2 * timeout)
			entry := leader.Status().LastLog
			entry.Index++
			receiver, sender := leader, follower
			if kind == codec.MessageAppend || kind == codec.MessageHeartbeat {
				receiver, sender = follower, leader
			}

			// Both get the entry, but the receiver hears nothing that would commit it.
			var withheld codec.Packet
			g.lost = func(from codec.NodeID, p *codec.Packet) bool {
				m := &p.Message
				commits := p.Node == receiver.id && max(m.Log.Index, m.Commit) >= entry.Index
				if commits && from == sender.id && m.Kind == kind && m.Log == entry && !control.Is(m) {
					withheld = *p
				}
				return commits
			}
			leader.inbox.Requests = []Request{Barrier{&answers{}}}
			g.pass(timeout / 5)
			if kind == codec.MessageAppend {
				g.submit(leader, "y")
			}
			g.until("the message is sent", func() bool { return withheld.Message.Kind == kind })
			withheld.Node = sender.id
			commitsIt := func() bool {
				receiver.inbox.Packets = append(receiver.inbox.Packets, withheld)
				receiver.round()
				return receiver.Status().Commit >= entry.Index
			}

			g.lost = func(codec.NodeID, *codec.Packet) bool { return true }
			receiver.tell(sender, entry, true)
			receiver.hearNewEpoch(sender)
			if commitsIt() {
				t.Fatalf("%v is committed, although its digests differ", entry)
			}
			receiver.tell(sender, codec.LogID{Leader: entry.Leader, Index: entry.Index - 1}, false)
			if commitsIt() {
				t.Fatalf("%v is committed, although only the entry before it matches", entry)
			}

			// The receiver asks for the digest by itself.
			g.lost = func(_ codec.NodeID, p *codec.Packet) bool { return !control.Is(&p.Message) }
			commitsIt()
			g.pass(timeout / 10)
			if !commitsIt() {
				t.Errorf("%v is not committed, although the logs match now", entry)
			}
		})
	}
}

// TestSuspectPeerGetsNoReadIndex: it would answer the read from another state.
func TestSuspectPeerGetsNoReadIndex(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.pass(2 * timeout)
	granted, digestsPass := false, false
	g.lost = func(from codec.NodeID, p *codec.Packet) bool {
		if control.Is(&p.Message) {
			return from == follower.id && !digestsPass
		}
		granted = granted || (p.Message.Kind == codec.MessageReadReply && p.Message.Status == codec.StatusOK)
		return false
	}
	read := func() {
		leader.inbox.Packets = append(leader.inbox.Packets, codec.Packet{Node: follower.id, Message: codec.Message{
			Kind: codec.MessageRead, Group: 1, Mode: codec.SeveralLeadersPerTerm, Vote: leader.Status().Vote, Stream: 7, Stamp: int64(g.now),
		}})
		g.pass(timeout / 5)
	}
	leader.tell(follower, leader.Status().LastLog, true)
	leader.hearNewEpoch(follower)
	if read(); granted {
		t.Fatal("the read is granted, although the digests differ")
	}
	digestsPass = true
	read() // asks for the digest
	if read(); !granted {
		t.Error("the read is refused, although the logs match now")
	}
}

// TestRestartedWitnessElectsNoDivergedNode: the witness has lost the digest, but the candidate has
// seen it.
func TestRestartedWitnessElectsNoDivergedNode(t *testing.T) {
	g, leader, other, witness := ledWithWitness(t)
	g.lost = func(from codec.NodeID, p *codec.Packet) bool { return from == leader.id || p.Node == leader.id }
	other.restart(func(state *codec.LogState) { state.Checksums[len(state.Checksums)-1]++ })
	g.until("the difference is found", func() bool { return other.divergedFrom(witness) })
	witness.restart(func(*codec.LogState) {})
	if g.pass(20 * timeout); other.Status().Role == consensus.Leader {
		t.Error("a node whose log diverged was elected by a witness")
	}
}

// TestSuspectAcknowledgementWaitsForItsDigest: the peer sends it only once, so it must count as
// soon as the digests match, unless it may be about other entries.
func TestSuspectAcknowledgementWaitsForItsDigest(t *testing.T) {
	for _, meanwhile := range []string{"nothing", "a difference", "a new epoch"} {
		t.Run(meanwhile, func(t *testing.T) {
			g, leader, follower := led(t, 3)
			g.pass(2 * timeout)
			var ack codec.Packet
			g.lost = func(from codec.NodeID, p *codec.Packet) bool {
				if from == follower.id && p.Message.Kind == codec.MessageAppendReply {
					ack = codec.Packet{Node: from, Message: p.Message}
				}
				return p.Node == leader.id
			}
			leader.inbox.Requests = []Request{Barrier{&answers{}}}
			g.pass(timeout / 5)
			entry := leader.Status().LastLog
			leader.tell(follower, entry, true)
			leader.hearNewEpoch(follower)
			leader.inbox.Packets = append(leader.inbox.Packets, ack)
			leader.round()

			switch meanwhile {
			case "a difference":
				leader.tell(follower, entry, true)
			case "a new epoch":
				leader.hearNewEpoch(follower)
			}
			leader.tell(follower, entry, false)
			leader.round()
			if got, want := leader.Status().Commit == entry.Index, meanwhile == "nothing"; got != want {
				t.Errorf("committed: %v, want %v", got, want)
			}
		})
	}
}
