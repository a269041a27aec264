package session

import (
	"fmt"

	"github.com/millrace/millrace/codec"
)

// TableVersion is the first byte of an encoded table.
const TableVersion = 1

// ReadTable decodes src, which must be exactly one table. The result shares no memory with it.
// Errors wrap [codec.ErrVersion] or [codec.ErrCorrupt].
func ReadTable(src []byte) (*Table, error) {
	if len(src) > 0 && src[0] != TableVersion {
		return nil, fmt.Errorf("session table of version %d, want %d: %w",
			src[0], TableVersion, codec.ErrVersion)
	}
	r := reader{src: src}
	r.byte() // the version
	t := NewTable()
	for n := r.uvarint(); n > 0 && !r.failed; n-- {
		s := readSession(&r)
		r.require(t.sessions[s.id] == nil)
		if !r.failed {
			t.add(s)
		}
	}
	if r.failed || len(r.src) > 0 {
		return nil, fmt.Errorf("session table of %d bytes is damaged after session %d, at byte %d: %w",
			len(src), t.root.prev.id, len(src)-len(r.src), codec.ErrCorrupt)
	}
	return t, nil
}

// readSession rejects a session that breaks an invariant, since the table relies on them.
func readSession(r *reader) *session {
	s := &session{id: ID(r.uvarint()), bytesMax: r.uvarint(), answered: r.uvarint()}
	count := r.uvarint()
	r.require(s.id != 0 && count <= WindowMax)
	last := s.answered
	for ; count > 0 && !r.failed; count-- {
		c := record{serial: r.uvarint()}
		c.at.Leader = codec.LeaderID{Term: codec.Term(r.uvarint()), Node: codec.NodeID(r.uvarint())}
		c.at.Index = codec.Index(r.uvarint())
		c.state = answerState(r.byte())
		if c.state == answerKept {
			c.data = append(c.data, r.bytes(r.uvarint())...)
			s.bytes += uint64(len(c.data))
		}
		r.require(c.serial > last && c.serial-s.answered <= WindowMax)
		r.require(c.state == answerLost || c.state == answerKept)
		r.require(s.bytes <= s.bytesMax)
		last = c.serial
		s.records = append(s.records, c)
	}
	return s
}
