package codec

import (
	"encoding/binary"
	"math"
)

// reader decodes formats of variable length. After a value that does not fit, it returns zeros and
// sets failed. Frames and messages do not use it: they have fixed offsets, which are faster.
type reader struct {
	src    []byte
	pos    int
	failed bool
}

// require fails the reader unless ok. Decoders use it to reject a value that has a shorter
// encoding, such as an empty field whose flag is set: each value must have exactly one.
func (r *reader) require(ok bool) {
	if !ok {
		r.failed = true
	}
}

func (r *reader) bytes(n int) []byte {
	if r.failed || n > len(r.src)-r.pos {
		r.failed = true
		return nil
	}
	b := r.src[r.pos : r.pos+n]
	r.pos += n
	return b
}

func (r *reader) byte() byte {
	if b := r.bytes(1); b != nil {
		return b[0]
	}
	return 0
}

func (r *reader) uvarint() uint64 {
	if r.failed {
		return 0
	}
	v, n := readUvarint(r.src[r.pos:])
	if n <= 0 {
		r.failed = true
		return 0
	}
	r.pos += n
	return v
}

// count reads the number of elements that follow, each at least one byte long. It fails if that
// exceeds limit or the remaining bytes, so that callers can allocate memory for the elements.
func (r *reader) count(limit uint64) int {
	v := r.uvarint()
	if v > min(limit, uint64(len(r.src)-r.pos)) {
		r.failed = true
		return 0
	}
	return int(v)
}

func (r *reader) uvarint32() uint32 {
	v := r.uvarint()
	if v > math.MaxUint32 {
		r.failed = true
		return 0
	}
	return uint32(v)
}

// flags reads a byte and fails if it has unknown bits.
func (r *reader) flags(known byte) byte {
	b := r.byte()
	if b&^known != 0 {
		r.failed = true
	}
	return b & known
}

func (r *reader) logID() LogID {
	b := r.bytes(logIDSize)
	if b == nil {
		return LogID{}
	}
	return LogID{readLeaderID(b), Index(binary.LittleEndian.Uint64(b[16:]))}
}
