package codec

import (
	"encoding/binary"
	"fmt"
)

// LogBaseVersion is the format version of an encoded [LogBase].
const LogBaseVersion = 1

// LogBaseBytesMax is the maximum size of an encoded [LogBase] in bytes. Every valid membership
// fits.
const LogBaseBytesMax = 1 << 20

const (
	flagBaseMembership = 1 << 0 // a membership follows

	logIDSize = 24
)

// Validate returns an error if the base names a leader without an index, or if its membership is
// invalid or newer than the base. The zero base is valid: the log then starts with its first entry.
func (b *LogBase) Validate() error {
	m := b.Membership.ID
	afterBase := m.Index > b.ID.Index || m.Leader.Compare(b.ID.Leader) > 0
	conflictsWithBase := m.Index == b.ID.Index && m != b.ID
	switch {
	case b.ID.Index == 0 && !b.ID.IsZero():
		return fmt.Errorf("log base %v has index 0, want the zero log ID or an index above 0", b.ID)
	case m.IsZero() && len(b.Membership.Membership.Configs) > 0:
		return fmt.Errorf("log base %v has a membership without a log ID", b.ID)
	case m.IsZero():
		return nil
	case m.Index == 0 || afterBase || conflictsWithBase:
		return fmt.Errorf("log base %v has a membership at %v, want one at an index from 1 up to the base", b.ID, m)
	}
	return b.Membership.Membership.Validate()
}

// AppendLogBase appends the encoding of a base: version, flags, log ID (term, node and index, 8
// bytes each) and, if there is one, the log ID of the membership and the membership. It has no
// checksum, because it is always part of a record, a snapshot header or a frame. An invalid base
// panics.
func AppendLogBase(dst []byte, b *LogBase) []byte {
	if err := b.Validate(); err != nil {
		panic("BUG: " + err.Error())
	}
	held := !b.Membership.ID.IsZero()
	dst = append(dst, LogBaseVersion, bit(held, flagBaseMembership))
	dst = appendLogID(dst, b.ID)
	if held {
		dst = appendLogID(dst, b.Membership.ID)
		dst = AppendMembership(dst, &b.Membership.Membership)
	}
	return dst
}

// ReadLogBase decodes the base that src starts with, and returns its size. The result is valid and
// does not alias src. Errors wrap [ErrVersion] or [ErrCorrupt].
func ReadLogBase(src []byte) (LogBase, int, error) {
	if len(src) > 0 && src[0] != LogBaseVersion {
		return LogBase{}, 0, fmt.Errorf("log base version %d, want %d: %w", src[0], LogBaseVersion, ErrVersion)
	}
	r := reader{src: src}
	r.byte() // the version
	held := r.flags(flagBaseMembership) != 0
	b := LogBase{ID: r.logID()}
	if held {
		b.Membership.ID = r.logID()
		r.require(!b.Membership.ID.IsZero())
	}
	if r.failed {
		return LogBase{}, 0, fmt.Errorf("log base is cut short or has an unknown flag, at byte %d of %d: %w", r.pos,
			len(src), ErrCorrupt)
	}
	n := r.pos
	if held {
		m, size, err := ReadMembership(src[n:])
		if err != nil {
			return LogBase{}, 0, fmt.Errorf("log base %v: %w", b.ID, err)
		}
		b.Membership.Membership = m
		n += size
	}
	if err := b.Validate(); err != nil {
		return LogBase{}, 0, fmt.Errorf("%w: %w", err, ErrCorrupt)
	}
	return b, n, nil
}

func appendLogID(dst []byte, id LogID) []byte {
	le := binary.LittleEndian
	dst = le.AppendUint64(dst, uint64(id.Leader.Term))
	dst = le.AppendUint64(dst, uint64(id.Leader.Node))
	return le.AppendUint64(dst, uint64(id.Index))
}
