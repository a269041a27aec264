package session

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/codec"
	"github.com/millrace/millrace/codec/contract"
)

// The first byte of an encoded table is TableVersion below [DigestLevel], and else TableVersion2.
const (
	TableVersion  = 1
	TableVersion2 = 2
)

// flagDigest is added to the state of an encoded record if a digest follows.
const flagDigest = 4

// ReadTable decodes src, which must be exactly one table. The result shares no memory with it.
// Errors wrap [codec.ErrVersion] or [codec.ErrCorrupt].
func ReadTable(src []byte) (*Table, error) {
	if len(src) > 0 && src[0] != TableVersion && src[0] != TableVersion2 {
		return nil, fmt.Errorf("session table of version %d, want %d or %d: %w",
			src[0], TableVersion, TableVersion2, codec.ErrVersion)
	}
	r := reader{src: src}
	t := NewTable()
	t.storesDigests = r.byte() == TableVersion2
	for n := r.uvarint(); n > 0 && !r.failed; n-- {
		s := t.readSession(&r)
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
func (t *Table) readSession(r *reader) *session {
	s := &session{id: contract.SessionID(r.uvarint()), bytesMax: r.uvarint(), answered: r.uvarint()}
	count := r.uvarint()
	r.require(s.id != 0 && count <= WindowMax)
	last := s.answered
	for ; count > 0 && !r.failed; count-- {
		c := record{serial: r.uvarint()}
		c.at.Leader = codec.LeaderID{Term: codec.Term(r.uvarint()), Node: codec.NodeID(r.uvarint())}
		c.at.Index = codec.Index(r.uvarint())
		c.state = answerState(r.byte())
		if t.storesDigests && c.state&flagDigest != 0 {
			c.state &^= flagDigest
			if digest := r.bytes(8); digest != nil {
				c.digest, c.digestState = binary.LittleEndian.Uint64(digest), digestStored
			}
		}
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
