package control

import "github.com/millrace/millrace/codec"

// ForwardQuery asks the receiver of a message with forwarded proposals whether an answer is still
// to come. It follows that message on the append stream.
type ForwardQuery struct {
	// Query identifies the message.
	Query
	// Outcomes is how many outcomes of a batch have arrived.
	Outcomes int
}

func (q ForwardQuery) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	return codec.LaneAppend, codec.Packet{Message: codec.Message{
		Kind: codec.MessageForwardQuery, Group: group,
		Stream: q.Number, Stamp: q.SentAt, Commit: codec.Index(q.Outcomes),
	}}
}

// ForwardLost answers a [ForwardQuery] for which no answer is to come. The receiver reads it as the
// answer to the proposals. Their outcome is unknown, since it may be their real answer that was
// lost.
type ForwardLost struct{ ForwardQuery }

// TextLost is the text of the refusal in a [ForwardLost]. Don't reword it: peers recognize it.
const TextLost = "the proposal or its answer was lost on the way"

func (l ForwardLost) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	p := refuseForward(group, l.Query, &codec.Refusal{Reason: codec.RefusalUnknown, Text: TextLost})
	p.Message.Commit = codec.Index(l.Outcomes)
	return codec.LaneAppend, p
}

// AnswerStray returns the answer of a host on which the packet's group is not open, and false if
// the sender waits for none. Forwarded proposals are refused as by a member that does not lead, in
// a form that every version reads.
func AnswerStray(p *codec.Packet) (answer codec.Packet, answers bool) {
	m := &p.Message
	switch m.Kind {
	case codec.MessageForwardQuery:
		_, answer = Encode(m.Group, p.Node, ForwardLost{decodeV2(p).(ForwardQuery)})
		return answer, true
	case codec.MessageForward, codec.MessageForwardBatch:
		if _, isQuery := DecodeRemovalQuery(p); isQuery || Is(m) {
			return answer, false
		}
		q := Query{Number: m.Stream, SentAt: m.Stamp}
		answer = refuseForward(m.Group, q, &codec.Refusal{Reason: codec.RefusalNotLeader})
		answer.Node = p.Node
		if m.Kind == codec.MessageForwardBatch {
			answer.Message.Kind = codec.MessageForwardBatchReply
		}
		return answer, true
	}
	return answer, false
}

func refuseForward(group codec.GroupID, q Query, why *codec.Refusal) codec.Packet {
	return codec.Packet{
		Message: codec.Message{
			Kind: codec.MessageForwardReply, Status: codec.StatusRefused, Group: group,
			Stream: q.Number, Stamp: q.SentAt,
		},
		Data: codec.SealData(codec.AppendRefusal(dataHeader(), why)),
	}
}
