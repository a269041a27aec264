package search

import (
	"encoding/binary"
	"io"
	"strings"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/engine/consensus"
)

// snapshots implements [replica.Snapshots] without files. A snapshot is durable at once, and
// travels as one packet: four bytes for its state, one that is 1 if a witness gets only the base,
// and the base.
//
// Owner: the [node] it is part of.
type snapshots struct {
	n *node
	// These wait for [snapshots.Round], since the core must not be stepped from within a step.
	requested bool
	wanted    []consensus.SnapshotSend
	arrived   []codec.Packet
}

func (s *snapshots) Chunk(p *codec.Packet)              { s.arrived = append(s.arrived, *p) }
func (s *snapshots) Wanted(send consensus.SnapshotSend) { s.wanted = append(s.wanted, send) }

func (s *snapshots) Round() {
	arrived, wanted := s.arrived, s.wanted
	s.arrived, s.wanted = nil, nil
	for i := range arrived {
		s.offer(&arrived[i])
	}
	if s.requested {
		s.requested = false
		s.take()
	}
	for _, send := range wanted {
		s.send(send)
	}
}

// take takes a snapshot of the committed entries, unless there is nothing new.
func (s *snapshots) take() {
	member, store := s.n.member, &s.n.storage
	base, ok := member.Core().BaseAt(member.Commit())
	isNew := ok && base.ID.Index > store.logs.length(store.snapshot.state)
	if !isNew || s.n.id == s.n.cluster.witness {
		return
	}
	store.snapshot = snapshotFile{
		base:  encodeBase(base),
		state: store.logs.upTo(store.written.log, base.ID.Index),
		past:  member.DigestAt(base.ID.Index),
	}
	member.Step(consensus.Input{Kind: consensus.InputSnapshot, Log: base.ID})
}

func (s *snapshots) send(to consensus.SnapshotSend) {
	member, store := s.n.member, &s.n.storage
	if !member.Core().Leads() {
		return
	}
	if !to.MetadataOnly && store.logs.length(store.snapshot.state) < to.AtLeast {
		s.take()
	}
	file, onlyBase := store.snapshot, byte(0)
	if to.MetadataOnly {
		file = snapshotFile{base: encodeBase(to.Base), state: store.logs.upTo(store.written.log, to.Base.ID.Index)}
		onlyBase = 1
	}
	last := store.logs.last(file.state)
	if last.Index < to.AtLeast {
		return // the core asks again
	}
	if file.past.Origin == 0 {
		file.past = member.DigestAt(last.Index)
	}
	member.SendSnapshotDigest(to.To, last, file.past)
	data := binary.LittleEndian.AppendUint32(make([]byte, codec.DataHeaderSize), uint32(file.state))
	data = append(append(data, onlyBase), file.base...)
	s.n.Send(codec.LaneSnapshot, []codec.Packet{{
		Node: to.To,
		Message: codec.Message{
			Kind: codec.MessageSnapshot, Group: 1, Mode: s.n.cluster.mode(),
			Vote: member.Status().Vote, Log: last, Stream: to.Stream,
		},
		Data: codec.SealData(data),
	}})
}

// offer passes a snapshot that has arrived to the core, which decides whether to install it.
func (s *snapshots) offer(p *codec.Packet) {
	member, store := s.n.member, &s.n.storage
	data := p.Data.Payload()
	base := store.decodeBase(string(data[5:]))
	if !member.AdmitSnapshot(p.Node, &base) {
		return
	}
	store.arriving = logID(binary.LittleEndian.Uint32(data))
	member.Step(consensus.Input{
		Kind: consensus.InputInstall, Peer: p.Node, Message: p.Message, Base: &base, MetadataOnly: data[4] == 1,
	})
	store.arriving = 0
}

func (s *snapshots) Install(base *codec.LogBase) {
	n := s.n
	n.storage.snapshot = snapshotFile{
		base: encodeBase(base), state: n.storage.arriving, past: n.member.DigestAt(base.ID.Index),
	}
	empty := func() (io.ReadCloser, error) { return io.NopCloser(strings.NewReader("")), nil }
	n.applier.Restore(*base, nil, empty, n.fail)
}

func (s *snapshots) Purged(last codec.LogID) {
	n := s.n
	if n.id != n.cluster.witness && last.Index > n.storage.logs.length(n.storage.snapshot.state) {
		n.violate("purges the entries up to %v, which no snapshot covers", last)
	}
}

// The rest concerns transfers of several packets, damaged logs, and the timing of snapshots.

func (s *snapshots) Replied(*codec.Packet)        {}
func (s *snapshots) Broken(codec.NodeID)          {}
func (s *snapshots) Applied(codec.FrameMeta)      {}
func (s *snapshots) Heal(codec.Index, error) bool { return false }
func (s *snapshots) Deadline() consensus.Instant  { return consensus.Never }
