package snapshot

import (
	"encoding/binary"
	"fmt"

	"github.com/millrace/millrace/codec"
)

// The .initial file, next to the store's directory, has the state of a state machine before its
// first entry.
//
// Layout, little endian: magic "MLRI", version (2), CRC32C of the cluster's name (4), the state;
// CRC32C of all before.
const (
	initialMagic      = "MLRI"
	initialVersion    = 1
	initialHeaderSize = 10
)

// AppendInitial appends the content of such a file to dst.
func AppendInitial(dst []byte, cluster string, state []byte) []byte {
	le := binary.LittleEndian
	start := len(dst)
	dst = append(dst, initialMagic...)
	dst = le.AppendUint16(dst, initialVersion)
	dst = le.AppendUint32(dst, codec.Checksum([]byte(cluster)))
	dst = append(dst, state...)
	return le.AppendUint32(dst, codec.Checksum(dst[start:]))
}

// ParseInitial returns the state in such a file. Errors wrap [codec.ErrCorrupt], [codec.ErrVersion]
// or [ErrForeign].
func ParseInitial(b []byte, cluster string) ([]byte, error) {
	le := binary.LittleEndian
	end := len(b) - 4
	switch {
	case end < initialHeaderSize || string(b[:4]) != initialMagic || codec.Checksum(b[:end]) != le.Uint32(b[end:]):
		return nil, fmt.Errorf("an initial state of %d bytes does not match its checksum: %w", len(b), codec.ErrCorrupt)
	case le.Uint16(b[4:]) != initialVersion:
		return nil, fmt.Errorf("an initial state of version %d, want %d: %w", le.Uint16(b[4:]), initialVersion, codec.ErrVersion)
	case le.Uint32(b[6:]) != codec.Checksum([]byte(cluster)):
		return nil, fmt.Errorf("an initial state, want one of cluster %q: %w", cluster, ErrForeign)
	}
	return b[initialHeaderSize:end], nil
}
