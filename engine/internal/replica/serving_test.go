package replica

import (
	"context"
	"slices"
	"testing"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/pipeline"
)

// TestWithdrawBehindAWholeBatch: a batch that is queued whole has one number. The next numbers
// may belong to other proposals, which can still leave the queue once the batch is answered.
func TestWithdrawBehindAWholeBatch(t *testing.T) {
	g, leader, follower := led(t, 3)
	receive := func(kind codec.MessageKind, number uint64, payload []byte) {
		leader.inbox.Packets = append(leader.inbox.Packets, codec.Packet{
			Node: follower.id, Message: codec.Message{Kind: kind, Group: 1, Vote: leader.Status().Vote, Stream: number},
			Data: codec.SealData(append(make([]byte, codec.DataHeaderSize), payload...)),
		})
		leader.round()
	}
	leader.slow = true
	entries := codec.AppendEntry(codec.AppendEntry(nil, []byte("a")), []byte("b"))
	receive(codec.MessageForwardBatch, 7, codec.AppendForwardBatch(nil, codec.ForwardBatch{Kind: codec.EntryNormal}, entries))
	g.pass(timeout / 10)
	for range 100 {
		if err := leader.proposed.SubmitAsync(context.Background(), &pipeline.Proposal{Data: make([]byte, 64<<10)}, func(contract.Result, error) {}); err != nil {
			t.Fatal(err)
		}
	}
	leader.slow = false
	receive(codec.MessageForward, 8, codec.AppendForward(nil, &codec.Forward{Kind: codec.EntryNormal, Data: []byte("left")}))
	leader.round() // answers the batch

	leader.receiveFrom(follower.id, control.Withdraw{Proposal: 8})
	g.until("all to be answered", func() bool { return leader.serving.bytes == 0 })
	if batch, left := slices.Contains(leader.applied, "b"), slices.Contains(leader.applied, "left"); !batch || left {
		t.Errorf("the batch was applied: %v, the withdrawn proposal: %v", batch, left)
	}
}

// TestBatchBehindARefusedOneIsRefused, even if the leader has room again by then.
func TestBatchBehindARefusedOneIsRefused(t *testing.T) {
	g, leader, follower := led(t, 3)
	g.pass(2 * timeout)
	leader.cfg.ForwardBytesMax = 1
	taken := map[uint64]bool{}
	g.lost = func(_ codec.NodeID, p *codec.Packet) bool {
		if p.Message.Kind == codec.MessageForwardBatchReply {
			taken[p.Message.Stream] = p.Message.Status == codec.StatusOK
		}
		return false
	}
	send := func(number, follows uint64) {
		body := codec.AppendForwardTerms(make([]byte, codec.DataHeaderSize), codec.ForwardTerms{Follows: follows})
		body = codec.AppendForwardBatch(body, codec.ForwardBatch{Kind: codec.EntryNormal}, codec.AppendEntry(nil, []byte("x")))
		m := codec.Message{Kind: codec.MessageForwardBatch, Group: 1, Vote: leader.Status().Vote, Stream: number}
		leader.inbox.Packets = append(leader.inbox.Packets, codec.Packet{Node: follower.id, Message: m, Data: codec.SealData(body)})
	}
	send(1, 0)
	send(2, 1)
	g.pass(timeout)
	send(3, 2)
	g.pass(timeout)
	send(4, 0) // the follower begins again
	g.pass(timeout)
	if len(taken) != 4 || !taken[1] || taken[2] || taken[3] || !taken[4] {
		t.Errorf("taken are %v, want batches 1 and 4 of four", taken)
	}
}
