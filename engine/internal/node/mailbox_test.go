package node

import (
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// TestPacketsBeyondTheBound are dropped, beginning with the first one without room. A single packet
// always has room.
func TestPacketsBeyondTheBound(t *testing.T) {
	t.Parallel()
	b := NewMailbox(func() {}, 3*codec.MessageHeaderSize, nil)
	packets := make([]codec.Packet, 5)
	b.Deliver(packets[:2])
	b.Deliver(packets)
	got := b.Take(&Mail{})
	if _, dropped := b.Packets(); len(got.Packets) != 3 || dropped != 4 {
		t.Errorf("%d packets wait, %d were dropped; want 3 and 4", len(got.Packets), dropped)
	}
	b.bytesMax = 1
	b.Deliver(packets[:1])
	got = b.Take(got)
	if _, dropped := b.Packets(); len(got.Packets) != 1 || dropped != 4 {
		t.Errorf("%d packets wait, %d were dropped; want the one, and 4 as before", len(got.Packets), dropped)
	}
}

// TestIdleMemberIsNotCalled for what it can leave to its next round, but gets it then. Nothing is
// missed when that changes.
func TestIdleMemberIsNotCalled(t *testing.T) {
	t.Parallel()
	calls := 0
	b := NewMailbox(func() { calls++ }, 1<<20, nil)
	ack := func(index codec.Index) []codec.Packet {
		return []codec.Packet{{Message: codec.Message{Kind: codec.MessageAppendReply, Status: codec.StatusOK, Log: codec.LogID{Index: index}}}}
	}
	if !b.Sleep(0, consensus.Idle{AcksUpTo: 5, Flush: true}) {
		t.Fatal("a member without mail may not sleep")
	}
	b.Deliver(ack(5))
	b.NoteFlushed(1)
	if calls != 0 {
		t.Errorf("%d calls for an old acknowledgement and a flush, want none", calls)
	}
	b.Deliver(ack(6))
	if inbox := b.Take(&Mail{}); calls != 1 || len(inbox.Packets) != 2 {
		t.Errorf("%d calls and %d packets after a new acknowledgement, want 1 and both", calls, len(inbox.Packets))
	}
	b.Deliver(ack(5)) // during the round, after which the member waits for everything
	if b.Sleep(1, consensus.Idle{}) {
		t.Error("the member sleeps although nobody calls it for its mail")
	}
}

// A round must see a loss that was reported after it took its mail, or the next round would blame
// that loss on the proposals that this one forwards.
func TestDownIsVisibleUntilItIsTaken(t *testing.T) {
	mb := NewMailbox(func() {}, 1, nil)
	mb.NoteDown(2)
	if !mb.HasDown(2) || mb.HasDown(3) {
		t.Errorf("node 2 is down: %v, node 3: %v; want only node 2", mb.HasDown(2), mb.HasDown(3))
	}
	if mail := mb.Take(&Mail{}); len(mail.Downs) != 1 || mb.HasDown(2) {
		t.Errorf("took %v, and node 2 is still down: %v", mail.Downs, mb.HasDown(2))
	}
}
