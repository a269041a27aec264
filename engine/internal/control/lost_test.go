package control

import (
	"testing"

	"github.com/millrace/millrace/codec"
)

// TestAnswerStray: only a write that the host itself has dropped is refused. One that it is asked
// about may have reached the group before that was closed.
func TestAnswerStray(t *testing.T) {
	about := Query{Number: 7, SentAt: 9}
	_, query := Encode(3, 2, ForwardQuery{Query: about, Outcomes: 5})
	_, removal := Encode(3, 2, RemovalQuery{Query: about, Sender: 2})
	of := func(kind codec.MessageKind) codec.Packet {
		data := codec.SealData(codec.AppendForward(dataHeader(), &codec.Forward{Kind: codec.EntryNormal}))
		return codec.Packet{Node: 2, Message: codec.Message{Kind: kind, Group: 3, Stream: 7, Stamp: 9}, Data: data}
	}
	for _, c := range []struct {
		stray  codec.Packet
		kind   codec.MessageKind // 0 for no answer
		reason codec.RefusalReason
	}{
		{of(codec.MessageForward), codec.MessageForwardReply, codec.RefusalNotLeader},
		{of(codec.MessageForwardBatch), codec.MessageForwardBatchReply, codec.RefusalNotLeader},
		{query, codec.MessageForwardReply, codec.RefusalUnknown},
		{stray: removal},
		{stray: of(codec.MessageForwardReply)},
	} {
		answer, answers := AnswerStray(&c.stray)
		if answers != (c.kind != 0) {
			t.Errorf("%v is answered: %v", c.stray.Message.Kind, answers)
		}
		if !answers {
			continue
		}
		want := codec.Message{
			Kind: c.kind, Status: codec.StatusRefused, Group: 3, Stream: 7, Stamp: 9, Commit: c.stray.Message.Commit,
		}
		refusal, err := codec.ReadRefusal(answer.Data.Payload())
		if answer.Node != 2 || answer.Message != want || err != nil || refusal.Reason != c.reason {
			t.Errorf("%v: answer %+v with %+v, error %v", c.stray.Message.Kind, answer.Message, refusal, err)
		}
	}
}
