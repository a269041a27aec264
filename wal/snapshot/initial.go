package snapshot

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/codec"
)

// Initial is the state of a state machine before its first entry. Its file, which ends in .initial, is
// next to the store's directory.
//
// Layout, little endian: magic "MLRI", version (2), ReadBack (1), the state; CRC32C of all before.
type Initial struct {
	State []byte
	// ReadBack says that the state machine restored it before its first entry.
	ReadBack bool
}

const (
	initialMagic      = "MLRI"
	initialVersion    = 1
	initialHeaderSize = 7
)

// Append appends the content of the file to dst.
func (i Initial) Append(dst []byte) []byte {
	le := binary.LittleEndian
	start := len(dst)
	dst = append(le.AppendUint16(append(dst, initialMagic...), initialVersion), 0)
	if i.ReadBack {
		dst[len(dst)-1] = 1
	}
	dst = append(dst, i.State...)
	return le.AppendUint32(dst, codec.Checksum(dst[start:]))
}

// ParseInitial decodes the file. Errors wrap [codec.ErrCorrupt] or [codec.ErrVersion].
func ParseInitial(b []byte) (Initial, error) {
	le := binary.LittleEndian
	end := len(b) - 4
	switch {
	case end < initialHeaderSize || string(b[:4]) != initialMagic || codec.Checksum(b[:end]) != le.Uint32(b[end:]):
		return Initial{}, fmt.Errorf("an initial state of %d bytes does not match its checksum: %w", len(b), codec.ErrCorrupt)
	case le.Uint16(b[4:]) != initialVersion:
		return Initial{}, fmt.Errorf("an initial state of version %d, want %d: %w", le.Uint16(b[4:]), initialVersion, codec.ErrVersion)
	}
	return Initial{State: b[initialHeaderSize:end], ReadBack: b[6] == 1}, nil
}
