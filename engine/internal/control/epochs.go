package control

import (
	"encoding/binary"

	"github.com/millrace/millrace/codec"
)

// DiskEpoch says how far a data directory has got, with all its groups. It advances while a log on
// it changes, so it also exposes a copy that was taken from a running node.
type DiskEpoch struct {
	// Number is 0 before the first advance.
	Number uint32
	// Life is random for each process, since two on copies of one disk count the same numbers.
	Life uint32
}

// Epochs precedes each [HelloAck], and is sent when the sender's [DiskEpoch] has advanced.
type Epochs struct {
	// Own is the sender's durable epoch, and Start the number from which its process has counted.
	Own   DiskEpoch
	Start uint32
	// Yours is the newest epoch of the receiver that the sender remembers.
	Yours DiskEpoch
	// Voters has the voters in the sender's memberships, of which the newest is the entry Membership.
	// Both are set only if the receiver's log ends before that entry.
	Membership codec.LogID
	Voters     []codec.NodeID
}

func (e DiskEpoch) pack() uint64 { return uint64(e.Number)<<32 | uint64(e.Life) }

func unpackEpoch(x uint64) DiskEpoch { return DiskEpoch{Number: uint32(x >> 32), Life: uint32(x)} }

func (e Epochs) encode(group codec.GroupID) (codec.Lane, codec.Packet) {
	p := codec.Packet{Message: codec.Message{
		Kind: codec.MessageEpochs, Group: group, Vote: codec.Vote{Leader: codec.LeaderID{Term: codec.Term(e.Start)}},
		Log: e.Membership, Stream: e.Own.pack(), Stamp: int64(e.Yours.pack()),
	}}
	if len(e.Voters) > 0 {
		body := dataHeader()
		for _, id := range e.Voters {
			body = binary.LittleEndian.AppendUint64(body, uint64(id))
		}
		p.Data = codec.SealData(body)
	}
	return codec.LaneControl, p
}

func decodeEpochs(p *codec.Packet) Message {
	m := &p.Message
	e := Epochs{
		Own: unpackEpoch(m.Stream), Start: uint32(m.Vote.Leader.Term), Yours: unpackEpoch(uint64(m.Stamp)),
		Membership: m.Log,
	}
	ids := p.Data.Payload()
	if len(ids)%8 != 0 || len(ids)/8 > 2*codec.MembershipNodesMax {
		return nil
	}
	for ; len(ids) > 0; ids = ids[8:] {
		e.Voters = append(e.Voters, codec.NodeID(binary.LittleEndian.Uint64(ids)))
	}
	return e
}
