package sealing

import (
	"encoding/binary"
	"hash/crc32"
	"slices"
	"sync"
)

// HeaderSize is the size in bytes of a frame's header. codec.Frame documents its layout.
const HeaderSize = 56

// Offsets of the header's fields that depend on the stored body.
const (
	algorithmAt  = 2
	storedSizeAt = 4
	checksumAt   = 48
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// scratchBuffers holds buffers for compression. The result is copied to a buffer of its exact size,
// because logs keep frames in memory for a long time and count only their length.
var scratchBuffers = sync.Pool{New: func() any { return new([]byte) }}

// CompressBody returns a new buffer with room for a header and the compressed body of buf, or nil
// if that is not smaller. It reads only the body. compress is [Compress] or [CompressUnbounded].
func CompressBody(buf []byte, a Algorithm, compress func(dst, src []byte, a Algorithm) []byte) []byte {
	scratch := getShared[[]byte](&scratchBuffers)
	defer putShared(&scratchBuffers, scratch)
	var header [HeaderSize]byte
	*scratch = compress(append((*scratch)[:0], header[:]...), buf[HeaderSize:], a)
	if len(*scratch) >= len(buf) {
		return nil
	}
	// Unlike make and copy, Clone doesn't clear the memory first.
	return slices.Clone(*scratch)
}

// Finish writes the algorithm, the size of the stored body and the checksum into a frame's header.
// The other fields must be there already, since the checksum covers them.
func Finish(frame []byte, a Algorithm) {
	frame[algorithmAt] = byte(a)
	binary.LittleEndian.PutUint32(frame[storedSizeAt:], uint32(len(frame)-HeaderSize))
	binary.LittleEndian.PutUint32(frame[checksumAt:], Checksum(frame))
}

// Checksum computes the CRC32C of a frame: of its header up to the checksum, and of its body.
func Checksum(frame []byte) uint32 {
	return crc32.Update(crc32.Checksum(frame[:checksumAt], castagnoli), castagnoli, frame[HeaderSize:])
}
