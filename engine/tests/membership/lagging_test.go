package membership

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine"
	"github.com/millrace/millrace/engine/internal/identity"
	"github.com/millrace/millrace/engine/internal/testbed"
)

// TestLaggingMemberHearsALeaderItDoesNotKnow, however many other unknown nodes connected before.
func TestLaggingMemberHearsALeaderItDoesNotKnow(t *testing.T) {
	t.Parallel()
	testbed.Watched(t, testLaggingMemberHearsALeaderItDoesNotKnow)
}

func testLaggingMemberHearsALeaderItDoesNotKnow(t *testing.T) {
	c := testbed.Start(t, testbed.Options{Nodes: 3, Memory: true})
	c.Propose("before")
	c.Agree(1)
	c.Net.Partition([]codec.NodeID{3}, []codec.NodeID{1, 2, 4, 5})
	added := []codec.Node{c.Add(4), c.Add(5)}
	c.Change(engine.AddVoter(added[0]), engine.AddVoter(added[1]))
	for leader := c.Leader(); leader.NodeID() <= 3; leader = c.Leader() {
		_ = leader.TransferLeadership(t.Context(), 4) // it is tried again where it was refused
	}
	c.Change(engine.Remove(1), engine.Remove(2))
	c.Propose("by members that node 3 has never met")
	c.Close(1)
	c.Close(2)
	for id := codec.NodeID(1000); id < 1000+2*identity.UnknownPeersMax; id++ {
		stranger := c.Net.Transport(id, "test", codec.Incarnation{1})
		err := stranger.Start(codec.Link{
			Verify: func(codec.NodeID, codec.Incarnation) error { return nil }, Deliver: func([]codec.Packet) {}, Down: func(codec.NodeID, codec.Lane) {},
		})
		if err != nil {
			t.Fatal(err)
		}
		stranger.SetPeers([]codec.Node{{ID: 3}})
		if n := stranger.Stats().Dialed; n != 1 {
			t.Fatalf("stranger %d was refused", id)
		}
		stranger.Send(codec.LaneControl, []codec.Packet{{Node: 3, Message: codec.Message{Kind: codec.MessageVote, Group: 1, Stream: uint64(id)}}})
		if err := stranger.Close(); err != nil {
			t.Fatal(err)
		}
	}
	c.Net.HealAll()
	c.Agree(2)
	c.AwaitMembership(3, "the members of today", func(m engine.EffectiveMembership) bool { return len(m.Nodes) == 3 && m.IsVoter(4) })
}
