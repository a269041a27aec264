package control

import (
	"time"

	"github.com/millrace/millrace/codec"
)

// These messages have a kind of their own in package codec. [codec.Message] documents their fields.

func decodeV2(p *codec.Packet) Message {
	m := &p.Message
	switch m.Kind {
	case codec.MessageLease:
		return LeaseTerms{Leader: m.Vote.Leader, Duration: time.Duration(m.Stamp), Token: m.Stream}
	case codec.MessageLeaseReply:
		return LeaseAck{Leader: m.Vote.Leader, Token: m.Stream, Kept: m.Status == codec.StatusOK}
	case codec.MessageCommitted:
		return Committed{Entry: m.Log}
	case codec.MessageClock:
		return ClockQuery{Token: m.Stream}
	case codec.MessageClockReply:
		return ClockReply{Token: m.Stream, Millis: m.Stamp}
	case codec.MessageWithdraw:
		return Withdraw{Proposal: m.Stream}
	case codec.MessageMemberData:
		return MemberData{Data: string(p.Data.Payload())}
	case codec.MessageGroups:
		return GroupsQuery{Token: m.Stream}
	case codec.MessageGroupsReply:
		return GroupsReply{Token: m.Stream, Highest: codec.GroupID(m.Commit)}
	case codec.MessageEpochs:
		return decodeEpochs(p)
	case codec.MessageForwardQuery:
		return ForwardQuery{Query: Query{Number: m.Stream, SentAt: m.Stamp}, Outcomes: int(m.Commit)}
	}
	return nil
}

func (t LeaseTerms) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	m := codec.Message{Kind: codec.MessageLease, Group: group, Vote: codec.Vote{Leader: t.Leader}, Stream: t.Token, Stamp: int64(t.Duration)}
	return codec.LaneControl, codec.Packet{Message: m}
}

func (a LeaseAck) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	m := codec.Message{Kind: codec.MessageLeaseReply, Status: codec.StatusOK, Group: group, Vote: codec.Vote{Leader: a.Leader}, Stream: a.Token}
	if !a.Kept {
		m.Status = codec.StatusRefused
	}
	return codec.LaneControl, codec.Packet{Message: m}
}

func (c Committed) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	return codec.LaneControl, codec.Packet{Message: codec.Message{Kind: codec.MessageCommitted, Group: group, Log: c.Entry}}
}

func (q ClockQuery) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	return codec.LaneControl, codec.Packet{Message: codec.Message{Kind: codec.MessageClock, Group: group, Stream: q.Token}}
}

func (r ClockReply) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	m := codec.Message{Kind: codec.MessageClockReply, Status: codec.StatusOK, Group: group, Stream: r.Token, Stamp: r.Millis}
	return codec.LaneControl, codec.Packet{Message: m}
}

func (w Withdraw) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	return codec.LaneAppend, codec.Packet{Message: codec.Message{Kind: codec.MessageWithdraw, Group: group, Stream: w.Proposal}}
}

func (d MemberData) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	m := codec.Message{Kind: codec.MessageMemberData, Group: group}
	return codec.LaneAppend, codec.Packet{Message: m, Data: codec.SealData(append(dataHeader(), d.Data...))}
}

func (q GroupsQuery) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	return codec.LaneControl, codec.Packet{Message: codec.Message{Kind: codec.MessageGroups, Group: group, Stream: q.Token}}
}

func (r GroupsReply) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	m := codec.Message{Kind: codec.MessageGroupsReply, Status: codec.StatusOK, Group: group, Stream: r.Token, Commit: codec.Index(r.Highest)}
	return codec.LaneControl, codec.Packet{Message: m}
}
