package replica

import (
	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
	"github.com/millrace/millrace/engine/internal/control"
	"github.com/millrace/millrace/engine/internal/event"
)

// SendControl queues a message that is not part of Raft.
func (r *common) SendControl(to codec.NodeID, m control.Message) {
	stream, p := control.Encode(r.cfg.Group, to, m)
	r.streams.Send(stream, &p, nil)
}

// receiveControl dispatches a control message. Those of newer versions, and malformed ones, decode
// as nil and are ignored. Removal queries and their answers don't pass here: they travel as
// forwarded proposals and replies; see [removal].
func (r *Replica) receiveControl(p *codec.Packet) {
	switch m := control.Decode(p).(type) {
	case nil:
	case control.StateCheck:
		r.compare.handleStateCheck(p.Node, m)
	case control.AddressHint:
		r.members.moves.handleAddressHint(p.Node, m)
	case control.MemberData:
		r.members.data.handleMemberData(p.Node, m)
	case control.TraceContext:
		r.serving.handleTraceContext(p.Node, m)
	case control.Withdraw:
		r.serving.handleWithdraw(p.Node, m)
	case control.ForwardQuery:
		r.serving.handleQuery(p.Node, m)
	case control.ClockQuery:
		r.times.handleClockQuery(p.Node, m)
	case control.ClockReply:
		r.times.handleClockReply(p.Node, m)
	default:
		r.table.HandleControl(p.Node, m)
	}
}

// peering adapts the replica to the interface that its [peers.Table] calls.
type peering struct{ *Replica }

func (p peering) Notice(n event.Notice) {
	// A peer that has returned needs a recent time in the log to check its clock against.
	if heard, ok := n.Event.(contract.PeerConnected); ok {
		p.times.noteReturned(heard.Peer)
		p.records.noteReturned()
	}
	p.notice(n)
}

func (p peering) Refused(id codec.NodeID, cause error) { p.operations.refused(id, cause) }

// Connected implements [peers.Member].
func (p peering) Connected(id codec.NodeID) bool { return p.streams.ConnectedOn(id, codec.LaneControl) }

func (p peering) Send(stream codec.Lane, packet codec.Packet) {
	p.streams.Send(stream, &packet, nil)
}

// AwaitsVoters reports whether this member has just started, and still waits for the other voters.
func (r *Replica) AwaitsVoters() bool { return r.table.AwaitsVoters() }

// Unreported returns the voters that this member, which was restored, has yet to hear.
func (r *Replica) Unreported() []codec.NodeID { return r.table.Unreported() }

// AdmitSnapshot reports whether a leader's snapshot may continue this member's log, and rejects the
// leader if not.
func (r *Replica) AdmitSnapshot(leader codec.NodeID, base *codec.LogBase) bool {
	return r.table.AdmitSnapshot(leader, base)
}

// DigestAt returns the digest of this member's entry at an index, zero if unknown.
func (r *Replica) DigestAt(index codec.Index) control.LogDigest { return r.table.DigestAt(index) }

// SendSnapshotDigest sends a peer the digest of a snapshot that it is about to get.
func (r *Replica) SendSnapshotDigest(to codec.NodeID, last codec.LogID, sum control.LogDigest) {
	r.table.SendSnapshotDigest(to, last, sum)
}
